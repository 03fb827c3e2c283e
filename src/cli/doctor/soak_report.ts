import { setTimeout as sleep } from 'node:timers/promises';
import { readCost } from '../../browse/cost.ts';
import { type Etcd, EtcdError } from '../../client/index.ts';
import { soakLimits } from '../../shared/config/soak.ts';
import { counted } from '../client/go_text.ts';
import { reasonOf } from '../failure.ts';
import { msText, type Report } from './report.ts';

/** The outcomes and times of one kind of call. */
export class Tally {
  lastError = '';
  readonly #times: number[] = [];
  readonly #errors = { failed: 0, unknown: 0 };
  #open = 0;
  /** Since when calls have waited or failed without any success. */
  #silentSinceMs: number | undefined;
  #silenceMs = 0;

  async count<T>(call: PromiseLike<T>): Promise<T | EtcdError> {
    const startMs = performance.now();
    this.#silentSinceMs ??= startMs;
    this.#open++;
    const result = await call.then(null, (error: unknown) => {
      if (error instanceof EtcdError) return error;
      throw error;
    });
    const endMs = performance.now();
    this.#open--;
    this.#silenceMs = Math.max(this.#silenceMs, endMs - this.#silentSinceMs);
    if (result instanceof EtcdError) {
      this.#errors[result.outcome === 'none' ? 'failed' : 'unknown']++;
      this.lastError = reasonOf(result);
    } else {
      this.#times.push(endMs - startMs);
      this.#silentSinceMs = this.#open > 0 ? endMs : undefined;
    }
    return result;
  }

  toJSON() {
    const sorted = this.#times.toSorted((a, b) => a - b);
    const at = (share: number) => +(sorted[Math.ceil(share * sorted.length) - 1] ?? 0).toFixed(1);
    const times = { medianMs: at(0.5), p99Ms: at(0.99), slowestMs: at(1) };
    const longestSilenceMs = Math.round(this.#silenceMs);
    return { succeeded: sorted.length, ...this.#errors, ...times, longestSilenceMs };
  }
}

/** The growth of the cluster's meter. A restart sets that back, so this adds up short steps. */
export class Usage {
  /** By the meter's kinds. Null if the server has no meter, or the user may not read it. */
  total: Record<string, number> | null = null;
  readonly #last = new Map<string, number>();
  readonly #etcd: Etcd;

  constructor(etcd: Etcd) {
    this.#etcd = etcd;
  }

  async read(): Promise<void> {
    const { kinds, members } = readCost(await this.#etcd.maintenance.metrics().catch(() => ''));
    for (const { kind, used } of kinds) {
      if (used === null || !['worker', 'requests', 'rows_written', 'rows_read'].includes(kind))
        continue;
      // Each self-hosted member has a meter of its own, and any of them may respond.
      const meter = [kind, ...members.map(({ name }) => name).sort()].join();
      const step = Math.max(0, Math.round(used - (this.#last.get(meter) ?? used)));
      this.total = { ...this.total, [kind]: (this.total?.[kind] ?? 0) + step };
      this.#last.set(meter, used);
    }
  }

  async follow(signal: AbortSignal): Promise<void> {
    while (await sleep(soakLimits.meterMs, true, { signal }).catch(() => false)) await this.read();
  }
}

interface Result {
  readonly durationMs: number;
  readonly calls: Readonly<Record<string, Tally>>;
  readonly events: number;
  readonly terms: readonly number[];
  readonly faults: readonly string[];
  readonly usage: Usage['total'];
}

const FAULTS_SHOWN = 10;

export function reportSoak(report: Report, result: Result): void {
  const { calls, events, terms, faults, usage } = result;
  for (const [name, tally] of Object.entries(calls)) {
    const { succeeded, failed, unknown, medianMs, p99Ms, slowestMs } = tally.toJSON();
    const counts = `${succeeded} succeeded, ${failed} failed, ${unknown} with an unknown outcome`;
    const times = `median ${msText(medianMs)}, p99 ${msText(p99Ms)}, slowest ${msText(slowestMs)}`;
    report.line(succeeded > 0 ? 'ok' : 'FAIL', `${name}: ${counts}; ${times}`);
    if (tally.lastError) report.line('note', `the last error of the ${name}: ${tally.lastError}`);
  }
  const silences = Object.entries(calls).map(
    ([name, tally]) => `${msText(tally.toJSON().longestSilenceMs)} for ${name}`,
  );
  report.line('ok', `the longest silence: ${silences.join(', ')}`);
  const elections = Math.max(0, terms.length - 1);
  if (elections === 0) report.line('note', 'the soak saw no election, so it has tried no failover');
  else
    report.line(
      'ok',
      `the soak saw ${counted(elections, 'election')}: terms ${terms[0]} to ${terms.at(-1)}`,
    );
  report.line(...describeUsage(usage));
  for (const fault of faults.slice(0, FAULTS_SHOWN)) report.line('FAIL', fault);
  if (faults.length > FAULTS_SHOWN) report.line('FAIL', `${faults.length} faults in all`);
  if (faults.length === 0) {
    report.line(
      'ok',
      `each write took effect once, each read was current, the watch got all ${events} events, and the lock had one holder`,
    );
  }
  const durationMs = Math.round(result.durationMs);
  report.soak = { durationMs, ...calls, events, elections, terms, usage, faults };
}

function describeUsage(usage: Usage['total']): Parameters<Report['line']> {
  if (!usage) return ['note', "rows and requests are unknown: they need edgetcd's /metrics"];
  const { worker, requests, rows_written: written, rows_read: read } = usage;
  const calls = `${worker} requests of the Worker and ${requests} of objects`;
  return ['ok', `the meter counted about ${calls}, ${written} rows written and ${read} read`];
}
