import { setTimeout as sleep } from 'node:timers/promises';
import { OPERATIONS_MAX } from '../../src/browse/writer.ts';
import { assert } from '../../src/shared/lib/assert.ts';
import type { Server } from './server.ts';

/** Work on many keys by plain requests, which etcd can do too. */

const VALUE_BYTES = 100;
const LOADERS = 4;
const RENEWERS = 64;
/** A sweep leaves fewer keys than this for later. */
const LEFT_MAX = 256;

export interface Pair {
  readonly key: string;
  readonly value: string;
}

export function pairsOf(folder: string, count: number): Pair[] {
  return Array.from({ length: count }, (_, i) => ({
    key: `${folder}/${`${i}`.padStart(10, '0')}`,
    value: `${i} `.padEnd(VALUE_BYTES, 'v'),
  }));
}

export function rangeOf(folder: string) {
  return { key: btoa(`${folder}/`), range_end: btoa(`${folder}0`) };
}

export async function expectKeys(server: Server, folder: string, keys: number): Promise<void> {
  const { count = 0 } = await server.call('/v3/kv/range', { ...rangeOf(folder), count_only: true });
  assert(Number(count) === keys, `${folder} has ${count} keys instead of ${keys}`);
}

async function byCallers(callers: number, count: number, work: (at: number) => Promise<unknown>) {
  let next = 0;
  const caller = async () => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: callers }, caller));
}

/** @param endOf gives the further fields of the puts of a transaction */
export function load(server: Server, pairs: readonly Pair[], endOf = async () => ({})) {
  return byCallers(LOADERS, Math.ceil(pairs.length / OPERATIONS_MAX), async (at) => {
    const end = await endOf();
    const success = pairs
      .slice(at * OPERATIONS_MAX, (at + 1) * OPERATIONS_MAX)
      .map(({ key, value }) => ({ request_put: { key: btoa(key), value: btoa(value), ...end } }));
    await server.call('/v3/kv/txn', { success });
  });
}

/** The server's CPU time in µs for a key or a lease. */
export async function measureCalls(server: Server, keys: number) {
  const startMs = Date.now();
  const loading = await server.cpuOf(keys, () => load(server, pairsOf('orders', keys)));
  const loadMs = Date.now() - startMs;
  await expectKeys(server, 'orders', keys);
  const expiry = await measureExpiry(server, keys, Date.now() + 2 * loadMs + 2_000);
  return { loading, expiry, renewal: await measureRenewal(server, Math.ceil(keys / 10)) };
}

/** etcd has no deadlines, so there the keys of a transaction share a lease. */
async function measureExpiry(server: Server, keys: number, endMs: number): Promise<number> {
  const isEtcd = server.checkout === null;
  await load(server, pairsOf('logins', keys), async () => {
    if (!isEtcd) return { deadline_ms: endMs };
    const TTL = Math.ceil((endMs - Date.now()) / 1_000);
    return { lease: (await server.call('/v3/lease/grant', { TTL })).ID };
  });
  assert(Date.now() < endMs, 'the keys have expired before all were written');
  // A read of the keys would delete them itself. One of another key keeps the member awake.
  const poll = async () => {
    await server.call('/v3/kv/range', { key: btoa('other') });
    await sleep(200);
  };
  const isOver = async () =>
    isEtcd
      ? (await server.metric('etcd_mvcc_delete_total')) >= keys
      : (await server.metric('edgetcd_deadlines')) < LEFT_MAX;
  while (Date.now() < endMs - 600) await poll();
  const cpu = await server.cpuOf(keys, async () => {
    do await poll();
    while (!(await isOver()));
  });
  await expectKeys(server, 'logins', 0);
  return cpu;
}

async function measureRenewal(server: Server, leases: number): Promise<number> {
  const grant = (at: number) => server.call('/v3/lease/grant', { ID: at + 1, TTL: 300 });
  const renew = async (at: number) => {
    const { result } = await server.call('/v3/lease/keepalive', { ID: at + 1 });
    assert(Number(result?.TTL) > 0, 'a lease is not renewed');
  };
  await byCallers(RENEWERS, leases, grant);
  return server.cpuOf(leases, () => byCallers(RENEWERS, leases, renew));
}
