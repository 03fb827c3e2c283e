import { randomUUID } from 'node:crypto';
import { WebSocket } from 'ws';
import { EtcdError, type EtcdOptions, type SocketLike } from '../../client/index.ts';
import { dialer } from '../../node/front/endpoints.ts';
import { firstSignal } from '../client/child.ts';
import { counted } from '../client/go_text.ts';
import { asFailure, Exit, Failure, reasonOf } from '../failure.ts';
import type { Task } from '../task.ts';
import type { Report } from './report.ts';
import type { Trial } from './store_checks.ts';

export type Checks = Readonly<Record<string, (trial: Trial) => Promise<void>>>;

/** Deleting the keys may follow an election. */
const CLEANUP_MS = 15_000;

/**
 * Uses the cluster as an app would, under a prefix of its own, and removes what it wrote.
 * @param prefix of the prefix: a user may have permissions for some keys only
 */
export async function runTrial(
  task: Task,
  report: Report,
  prefix: string,
  checks: Checks,
): Promise<void> {
  const { target } = task;
  const own = `${prefix}${randomUUID().slice(0, 8)}/`;
  const stopped = new AbortController();
  const webSocket: EtcdOptions['webSocket'] = (url, protocols) => {
    const createConnection = () => dialer(target.tls)(new URL(url.replace(/^ws/, 'http')));
    return new WebSocket(url, protocols, { createConnection }) as unknown as SocketLike;
  };
  const clients = {
    etcd: await target.clientOf(target.endpoints),
    session: await target.clientOf(target.endpoints, { transport: 'session', webSocket }),
  };
  const close = () => {
    for (const client of Object.values(clients)) client.close();
  };
  const [keys, socket] = [clients.etcd.namespace(own), clients.session.namespace(own)];
  const trial: Trial = {
    report,
    prefix: own,
    keys,
    socket,
    signal: stopped.signal,
    leases: [],
    ...clients,
  };
  void firstSignal().then(() => stopped.abort(new Failure('interrupted')));
  let isRefused = false;
  const mayWrite = await passes(report, 'the first put', () =>
    keys.put('first', '').then(null, (error: unknown) => {
      isRefused = error instanceof EtcdError && error.outcome === 'none';
      throw error;
    }),
  );
  if (isRefused) return close();
  for (const [name, check] of Object.entries(checks)) {
    if (mayWrite && !stopped.signal.aborted) await passes(report, name, () => check(trial));
  }
  if (stopped.signal.aborted) report.line('FAIL', 'the check was interrupted');
  await passes(report, `removing the keys under ${own}`, () => cleanUp(trial));
  close();
}

async function cleanUp({ report, keys, leases, prefix }: Trial): Promise<void> {
  const limits = { timeoutMs: CLEANUP_MS };
  for (const lease of leases) await lease.revoke(limits);
  const { deleted } = await keys.delete().all().options(limits);
  report.line('ok', `removed ${counted(deleted, 'key')} under ${prefix}`);
}

/** Runs a check, and reports the cause if it fails. */
async function passes(
  report: Report,
  name: string,
  check: () => PromiseLike<unknown>,
): Promise<boolean> {
  try {
    await check();
    return true;
  } catch (error) {
    const failure = asFailure(error);
    if (failure === null) throw error;
    const isDenied = failure.exit === Exit.denied;
    const advice = isDenied ? ': name keys that you may read and write by --prefix' : '';
    const reason = error instanceof EtcdError && !isDenied ? reasonOf(error) : failure.message;
    report.line('FAIL', `${name}: ${reason}${advice}`);
    return false;
  }
}
