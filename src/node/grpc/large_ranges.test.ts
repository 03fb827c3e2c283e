import { create, fromBinary, type MessageInitShape, toBinary } from '@bufbuild/protobuf';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { type FakeCall, FakeCluster } from '../../../test/support/node/fake_cluster.ts';
import { tooLarge } from '../../server/state/mvcc/response_room.ts';
import { ANONYMOUS, type CallContext } from '../../shared/api/call.ts';
import { Code, EtcdError } from '../../shared/api/errors/error.ts';
import { freshnessOf } from '../../shared/api/freshness_headers.ts';
import {
  RangeRequestSchema,
  RangeResponseSchema,
  RangeStreamResponseSchema,
} from '../../shared/api/gen/rpc_pb.ts';
import { methodOf } from '../../shared/api/methods.ts';
import { unreadLimits } from '../../shared/config/memory.ts';
import { grpcProxyLimits } from '../../shared/config/node/bridge.ts';
import { must } from '../../shared/lib/assert.ts';
import { concatBytes, textOf, utf8 } from '../../shared/lib/bytes.ts';
import { isLargeRange, LargeRanges } from './large_ranges.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const REFUSAL = tooLarge('25 vs. 24', false);
const MIB = 1024 * 1024;

function chunk(rangeResponse: MessageInitShape<typeof RangeResponseSchema>): Uint8Array {
  return toBinary(RangeStreamResponseSchema, create(RangeStreamResponseSchema, { rangeResponse }));
}
const keys = (...names: string[]) => names.map((name) => ({ key: utf8(name) }));
const LAST = chunk({ kvs: keys('z'), header: { revision: 7n }, more: true, count: 9n });
const LARGE = chunk({ kvs: [{ value: new Uint8Array(MIB) }] });

function complete(stream: FakeCall | undefined): void {
  stream?.message(LAST);
  stream?.end(null);
}

function setUp() {
  const [ranges, cluster] = [new LargeRanges(), new FakeCluster()];
  const ask = async (
    fields: MessageInitShape<typeof RangeRequestSchema> = {},
    context: CallContext = ANONYMOUS,
  ) => {
    const client = {
      chunks: [] as readonly Uint8Array[],
      status: undefined as EtcdError | null | undefined,
      codes: [] as Code[],
      readSome: () => {},
      readAll: () => {},
      cancel: () => {},
    };
    const end = (error: EtcdError | null) => {
      client.status = error;
    };
    client.cancel = ranges.serve({
      upstream: cluster,
      call: {
        send: (chunks, readAll, readSome) =>
          void Object.assign(client, { chunks, readAll, readSome }),
        end,
        abort: end,
      },
      context,
      request: toBinary(RangeRequestSchema, create(RangeRequestSchema, fields)),
      refusal: REFUSAL,
      ended: (code) => client.codes.push(code),
    });
    await vi.advanceTimersByTimeAsync(1);
    return client;
  };
  return { cluster, ask };
}

it('only a range that is too large goes to a stream, and none that overload has refused', () => {
  const range = must(methodOf('/v3/kv/range'), 'a method');
  expect(isLargeRange(range, REFUSAL)).toBe(true);
  for (const name of ['tooManyLargeReads', 'tooManyOperations', 'noLeader'] as const) {
    expect(isLargeRange(range, EtcdError.of(name))).toBe(false);
  }
  expect(isLargeRange(must(methodOf('/v3/kv/txn'), 'a method'), REFUSAL)).toBe(false);
});

describe('a large range', () => {
  it('is one response, which begins only when the stream is complete', async () => {
    const { cluster, ask } = setUp();
    const client = await ask({ key: utf8('a'), limit: 3n });
    expect(cluster.last).toMatchObject({ method: { name: 'RangeStream' }, finished: true });
    cluster.last.message(chunk({ kvs: keys('a', 'b') }));
    expect(client.chunks).toEqual([]);
    complete(cluster.last);
    const { kvs, ...rest } = fromBinary(RangeResponseSchema, concatBytes(client.chunks));
    expect(kvs.map(({ key }) => textOf(key))).toEqual(['a', 'b', 'z']);
    expect(rest).toMatchObject({ header: { revision: 7n }, more: true, count: 9n });
    client.readAll();
    await vi.advanceTimersByTimeAsync(0);
    expect(client).toMatchObject({ status: null, codes: [Code.ok] });
  });

  it.for([
    ['timeoutDueToConnectionLost', EtcdError.of('timeoutDueToConnectionLost')],
    ['compacted', EtcdError.of('compacted')],
    ['streamSortOrder', REFUSAL],
    ['learnerUnsupported', REFUSAL],
  ] as const)('is no short page if its stream ends with %s', async ([name, status]) => {
    const { cluster, ask } = setUp();
    const client = await ask({ revision: 5n });
    cluster.last.message(chunk({ kvs: keys('a') }));
    cluster.last.end(EtcdError.of(name));
    expect(client).toMatchObject({ chunks: [], status, codes: [status.code] });
  });

  it('of the latest revision begins again after a compaction, a few times', async () => {
    const { cluster, ask } = setUp();
    const served = await ask();
    cluster.last.message(chunk({ kvs: keys('old') }));
    cluster.last.end(EtcdError.of('compacted'));
    complete(cluster.last);
    expect(served.chunks).toHaveLength(1);
    const refused = await ask();
    for (let i = 0; i < grpcProxyLimits.largeRangeAttemptsMax; i++) {
      cluster.last.end(EtcdError.of('compacted'));
    }
    expect(refused.status).toBe(REFUSAL);
  });

  it('is linearizable if its client has bounded its staleness', async () => {
    const { cluster, ask } = setUp();
    const freshness = freshnessOf(new Headers({ 'x-edgetcd-max-staleness': '100' }));
    await ask({ serializable: true }, { ...ANONYMOUS, freshness });
    await ask({ serializable: true });
    const sent = cluster.calls.flatMap(({ requests }) => requests);
    const isSerializable = sent.map((each) => fromBinary(RangeRequestSchema, each).serializable);
    expect(isSerializable).toEqual([false, true]);
  });

  it('has a limit, whose error names the way out', async () => {
    const { cluster, ask } = setUp();
    const client = await ask();
    while (!cluster.last.cancelled) cluster.last.message(LARGE);
    expect(client.chunks).toEqual([]);
    expect(client.status?.message).toContain('268435456 bytes): use a limit, or RangeStream');
  });
});

describe('large ranges together', () => {
  it('wait for memory, which a response keeps until its client has read it', async () => {
    const { cluster, ask } = setUp();
    const [first] = [await ask(), await ask(), await ask()];
    complete(cluster.calls[0]);
    await vi.advanceTimersByTimeAsync(1_000);
    expect(cluster.calls).toHaveLength(2);
    first.readAll();
    await vi.advanceTimersByTimeAsync(1);
    expect(cluster.calls).toHaveLength(3);
  });

  it('give back the memory that a response does not need', async () => {
    const { cluster, ask } = setUp();
    for (let i = 1; i <= 10; i++) {
      await ask();
      expect(cluster.calls).toHaveLength(i);
      complete(cluster.last);
    }
  });

  it('lose no memory to clients that leave, while they wait or later', async () => {
    const { cluster, ask } = setUp();
    const clients = [await ask(), await ask(), await ask()];
    complete(cluster.calls[0]);
    for (const client of clients.reverse()) client.cancel();
    await vi.advanceTimersByTimeAsync(1_000);
    expect([cluster.calls.length, cluster.last.cancelled]).toEqual([2, true]);
    await Promise.all([ask(), ask()]);
    expect([cluster.calls.length, vi.getTimerCount()]).toEqual([4, 0]);
  });

  it('end a response that nobody reads, but only if another one needs its memory', async () => {
    const { cluster, ask } = setUp();
    const [stalled, slow] = [await ask(), await ask()];
    for (const stream of cluster.calls) complete(stream);
    for (let i = 0; i < 4; i++) {
      await vi.advanceTimersByTimeAsync(unreadLimits.stallMs / 2);
      slow.readSome();
    }
    expect(stalled.status).toBeUndefined();
    await Promise.all([ask(), ask()]);
    expect([stalled.status, slow.status]).toEqual([EtcdError.of('slowClient'), undefined]);
  });

  it('do not wait for ever behind the streams of a silent member', async () => {
    const { cluster, ask } = setUp();
    const [first] = [await ask(), await ask(), await ask()];
    await vi.advanceTimersByTimeAsync(unreadLimits.stallMs + 1_000);
    expect([cluster.calls.length, first.status?.code]).toEqual([3, Code.unavailable]);
  });
});
