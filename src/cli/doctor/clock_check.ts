import { setTimeout as sleep } from 'node:timers/promises';
import { CLOCKS_HEADER, CLOCKS_QUERY, type Clocks } from '../../shared/api/clocks.ts';
import { readLeaseLimits, readLeaseWaitMs } from '../../shared/config/reads/read_lease.ts';
import type { Task } from '../task.ts';
import { clockError, type Reading } from './clock_error.ts';
import { msText, type Report } from './report.ts';

const PAUSE_MS = 50;

/** One request for the clocks of a member, and of the gateway before it. */
type Sample = Omit<Reading, 'clockMs'> & { readonly clocks: Clocks };

/** The URL of a gateway, and the member behind it that is to respond. */
type Source = readonly [url: string, member: string];

/**
 * Compares the clocks of gateways and members with this machine's, for as long as a write under a
 * read lease waits. It prints nothing for a server that states no clocks.
 */
export async function checkClocks(task: Task, report: Report, leaseMs: number): Promise<void> {
  const windowMs = readLeaseWaitMs(leaseMs);
  const members = await (await task.etcd()).cluster.memberList();
  const sources = task.target.urls.flatMap((url) => members.map(({ name }): Source => [url, name]));
  const series = await Promise.all(sources.map((source) => sample(task, source, windowMs)));
  const samples = series.flat();
  if (samples.length === 0) return;
  const errors = series.flatMap((own) =>
    (['gateway', 'object', 'database'] as const).map((name) =>
      clockError(readingsOf(own, name), windowMs),
    ),
  );
  const lostMs = Math.max(...errors.map((error) => error.lostMs));
  const gainedMs = Math.max(...errors.map((error) => error.gainedMs));
  const slowestMs = Math.max(...samples.map(({ sentMs, receivedMs }) => receivedMs - sentMs));
  const { clockMarginMs } = readLeaseLimits;
  const found = `within ${msText(windowMs)} the largest proven loss is ${msText(lostMs)}, the largest gain ${msText(gainedMs)}`;
  const method = `${samples.length} readings, the slowest took ${msText(slowestMs)}`;
  const text = `clocks: ${found} (${method}); read leases assume at most ${clockMarginMs} ms together`;
  if (lostMs + gainedMs <= clockMarginMs) report.line('ok', text);
  else report.line('FAIL', `${text}: use default or bounded reads instead of leased ones`);
}

function readingsOf(samples: readonly Sample[], name: keyof Clocks): Reading[] {
  return samples.flatMap(({ clocks, ...times }) => {
    const clockMs = clocks[name];
    return typeof clockMs === 'number' ? { ...times, clockMs } : [];
  });
}

/** Ends early if the gateway does not reach that member, as in a federation. */
async function sample(task: Task, [url, member]: Source, windowMs: number): Promise<Sample[]> {
  const samples: Sample[] = [];
  const headers = { 'x-etcd-endpoint': member, ...task.target.tokenHeader };
  for (const endMs = performance.now() + windowMs; performance.now() < endMs; ) {
    const sentMs = performance.now();
    const init = { headers, signal: AbortSignal.timeout(task.timeoutMs) };
    const response = await task.target
      .fetch(`${url}/version?${CLOCKS_QUERY}`, init)
      .catch(() => null);
    const receivedMs = performance.now();
    await response?.text().catch(() => '');
    const stated = response?.headers.get(CLOCKS_HEADER.toLowerCase());
    if (!stated) break;
    samples.push({ sentMs, receivedMs, clocks: JSON.parse(stated) as Clocks });
    await sleep(PAUSE_MS);
  }
  return samples;
}
