import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { FakeCluster } from '../../../test/support/node/fake_cluster.ts';
import { ANONYMOUS } from '../../shared/api/call.ts';
import { Code } from '../../shared/api/errors/error.ts';
import { methodOf } from '../../shared/api/methods.ts';
import { must } from '../../shared/lib/assert.ts';
import { PacedUpstream } from './paced_upstream.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** A first write has taken all the room. */
function setUp() {
  const cluster = new FakeCluster();
  const upstream = new PacedUpstream(cluster, 10);
  const codes: Code[] = [];
  const send = (path: string, timeoutMs = 60_000) => {
    const call = upstream.open(
      must(methodOf(`/v3/${path}`), 'a method'),
      { ...ANONYMOUS, timeoutMs },
      { message() {}, end: (error) => codes.push(error?.code ?? Code.ok) },
    );
    call.send(new Uint8Array(10));
    call.finish();
    return call;
  };
  const sent = () => cluster.calls.filter(({ requests }) => requests.length > 0);
  return { cluster, sent, codes, send, first: send('kv/put') };
}

it('a write waits for room, and the member gets the rest of its time', async () => {
  const { cluster, sent, codes, send } = setUp();
  send('kv/txn', 3_000);
  send('kv/txn');
  await vi.advanceTimersByTimeAsync(10_000);
  expect([sent().length, codes]).toEqual([1, [Code.resourceExhausted]]);
  sent()[0]?.end(null);
  await vi.advanceTimersByTimeAsync(0);
  expect(cluster.last).toMatchObject({ context: { timeoutMs: 50_000 }, finished: true });
});

it('reads, releases and waiters pass', () => {
  const { sent, send } = setUp();
  for (const path of ['kv/range', 'lease/revoke', 'lock/unlock', 'lock/lock']) send(path);
  expect(sent()).toHaveLength(5);
});

it('a canceled write gives up its room or its place', async () => {
  const { sent, codes, send, first } = setUp();
  send('kv/put').cancel();
  await vi.advanceTimersByTimeAsync(1);
  first.cancel();
  send('kv/put');
  await vi.advanceTimersByTimeAsync(0);
  expect([sent().length, codes, vi.getTimerCount()]).toEqual([2, [], 0]);
});
