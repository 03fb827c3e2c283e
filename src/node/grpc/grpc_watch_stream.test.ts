import { create, toBinary } from '@bufbuild/protobuf';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { FakeClient, FakeUpstream } from '../../../test/support/node/fake_upstream.ts';
import type { CallContext } from '../../shared/api/call.ts';
import { EtcdError } from '../../shared/api/errors/error.ts';
import { WatchRequestSchema } from '../../shared/api/gen/rpc_pb.ts';
import { grpcProxyLimits } from '../../shared/config/node/bridge.ts';
import { limits } from '../../shared/config.ts';
import { utf8 } from '../../shared/lib/bytes.ts';
import { WatchStream } from './grpc_watch_stream.ts';
import { NamedClusters } from './named_clusters.ts';
import { WatchBroadcasts } from './watch_broadcasts.ts';

const NOBODY: CallContext = { token: null, timeoutMs: null, requireLeader: false };

interface Fields {
  readonly startRevision?: bigint;
  readonly watchId?: bigint;
  readonly fragment?: boolean;
}

let upstream: FakeUpstream;
let broadcasts: WatchBroadcasts;
beforeEach(() => {
  vi.useFakeTimers();
  upstream = new FakeUpstream();
  broadcasts = new WatchBroadcasts(upstream);
});
afterEach(() => vi.useRealTimers());

function connect(context = NOBODY) {
  const client = new FakeClient();
  const stream = new WatchStream(broadcasts, context, client);
  const send = (requestUnion: Parameters<typeof request>[0]) =>
    stream.receive(request(requestUnion));
  return {
    received: client.received,
    client,
    close: () => stream.close(),
    watch: (key: string, fields: Fields = {}) =>
      send({ case: 'createRequest', value: { key: utf8(key), ...fields } }),
    cancel: (watchId: bigint) => send({ case: 'cancelRequest', value: { watchId } }),
    progress: () => send({ case: 'progressRequest', value: {} }),
  };
}

function request(
  requestUnion:
    | {
        case: 'createRequest';
        value: Fields & { key: Uint8Array };
      }
    | { case: 'cancelRequest'; value: { watchId: bigint } }
    | { case: 'progressRequest'; value: object },
): Uint8Array {
  return toBinary(WatchRequestSchema, create(WatchRequestSchema, { requestUnion }));
}

describe('current watches', () => {
  it('share one upstream watch', () => {
    const [a, b] = [connect(), connect()];
    a.watch('k');
    b.watch('k');
    const call = upstream.call(0);
    expect(call.requested).toEqual(['create 1']);
    call.answer(5, { watchId: 1n, created: true });
    call.event(6, 1n);
    expect(a.received).toEqual(['0@5 created', '0@6 event 6']);
    expect(b.received).toEqual(a.received);
    expect(broadcasts.sharedCount).toBe(1);
  });

  it('start at the revision that the shared watch has reached', () => {
    const [a, b] = [connect(), connect()];
    a.watch('k');
    const call = upstream.call(0);
    call.answer(5, { watchId: 1n, created: true });
    b.watch('k');
    expect(call.requested).toEqual(['create 1', 'progress']);
    // This event was in flight when the second client joined, but precedes the start of its watch.
    call.event(7, 1n);
    call.answer(8, { watchId: -1n });
    call.event(9, 1n);
    expect(a.received).toEqual(['0@5 created', '0@7 event 7', '0@9 event 9']);
    expect(b.received).toEqual(['0@8 created', '0@9 event 9']);
  });

  it('wait for a progress response that was requested after they joined', () => {
    const [a, b, c] = [connect(), connect(), connect()];
    a.watch('k');
    const call = upstream.call(0);
    call.answer(5, { watchId: 1n, created: true });
    b.watch('k');
    c.watch('k');
    expect(call.requested).toEqual(['create 1', 'progress']);
    call.answer(6, { watchId: -1n });
    expect(b.received).toEqual(['0@6 created']);
    expect(c.received).toEqual([]);
    call.event(7, 1n);
    call.answer(7, { watchId: -1n });
    expect(c.received).toEqual(['0@7 created']);
  });

  it('are shared only with the same token and parameters', () => {
    const [a, b, c] = [connect(), connect({ ...NOBODY, token: 'alice' }), connect()];
    a.watch('k');
    b.watch('k');
    c.watch('other');
    expect(upstream.calls.map(({ requested }) => requested)).toEqual([
      ['create 1', 'create 2'],
      ['create 1'],
    ]);
    expect(upstream.call(1).context.token).toBe('alice');
  });

  it('are cancelled upstream when the last client leaves', () => {
    const [a, b, c] = [connect(), connect(), connect()];
    a.watch('k');
    b.watch('k');
    c.watch('other');
    const call = upstream.call(0);
    call.answer(5, { watchId: 1n, created: true });
    call.answer(5, { watchId: 2n, created: true });
    a.cancel(0n);
    expect(a.received.at(-1)).toBe('0@5 canceled');
    expect(call.requested).toHaveLength(2);
    b.close();
    expect(call.requested.at(-1)).toBe('cancel 1');
    c.close();
    expect(call.cancelled).toBe(true);
    expect(broadcasts.sharedCount).toBe(0);
    connect().watch('k');
    expect(upstream.call(1).requested).toEqual(['create 1']);
  });

  it('are all rejected if the upstream watch is', () => {
    const [a, b] = [connect(), connect()];
    a.watch('secret');
    b.watch('secret');
    const cancelReason = 'rpc error: code = PermissionDenied desc = etcdserver: permission denied';
    upstream.call(0).answer(5, { watchId: -1n, created: true, canceled: true, cancelReason });
    expect(a.received).toEqual([`-1@5 created canceled ${cancelReason}`]);
    expect(b.received).toEqual(a.received);
  });

  it('get a separate upstream watch if joining the shared one takes too long', () => {
    const [a, b] = [connect(), connect()];
    a.watch('k');
    upstream.call(0).answer(5, { watchId: 1n, created: true });
    b.watch('k');
    vi.advanceTimersByTime(grpcProxyLimits.joinMs);
    const own = upstream.call(1);
    expect(own.requested).toEqual(['create 0']);
    own.answer(9, { watchId: 0n, created: true });
    own.event(10, 0n);
    upstream.call(0).event(10, 1n);
    expect(b.received).toEqual(['0@9 created', '0@10 event 10']);
  });

  it('are joined only with a token that is still valid', () => {
    const [a, b, c] = [0, 1, 2].map(() => connect({ ...NOBODY, token: 'ann' }));
    a?.watch('k');
    const call = upstream.call(0);
    call.answer(5, { watchId: 1n, created: true });
    b?.watch('k');
    expect(call.requested).toEqual(['create 1', 'create 2', 'cancel 2', 'progress']);
    call.answer(5, { watchId: 2n, created: true });
    call.answer(5, { watchId: 2n, canceled: true });
    call.answer(5, { watchId: -1n });
    c?.watch('k');
    call.answer(5, { watchId: -1n, created: true, canceled: true, cancelReason: 'ended' });
    call.answer(5, { watchId: -1n });
    call.event(6, 1n);
    expect(b?.received).toEqual(['0@5 created', '0@6 event 6']);
    expect(c?.received).toEqual(['-1@5 created canceled ended']);
  });

  it('take a stream of their own if the shared one refuses their password', () => {
    const context = { ...NOBODY, token: 'Basic YTpi' };
    const [a, b] = [connect(context), connect(context)];
    a.watch('k');
    const shared = upstream.call(0);
    shared.answer(5, { watchId: 1n, created: true });
    // The owner has set the same password again.
    const refusal = { watchId: -1n, created: true, canceled: true, cancelReason: 'invalid' };
    b.watch('k');
    shared.answer(6, refusal);
    upstream.call(1).answer(6, { watchId: 0n, created: true });
    expect(b.received).toEqual(['0@6 created']);
    // A password that is wrong gets the refusal of its own stream.
    b.watch('other');
    shared.answer(7, refusal);
    upstream.call(1).answer(7, refusal);
    expect(b.received).toEqual(['0@6 created', expect.stringContaining('canceled')]);
  });

  it('take another upstream stream when one is full', () => {
    const [a, b] = [connect(), connect()];
    for (let i = 0; i <= limits.watchesPerStreamMax; i++) a.watch(`k${i}`);
    b.watch('k0');
    b.watch(`k${limits.watchesPerStreamMax}`);
    const counts = upstream.calls.map(({ requests }) => requests.length);
    expect(counts).toEqual([limits.watchesPerStreamMax - 1, 2]);
  });

  it('all end with the upstream connection', () => {
    const [a, b] = [connect(), connect()];
    a.watch('k');
    b.watch('k');
    upstream.call(0).end(EtcdError.of('timeoutDueToConnectionLost'));
    const end = 'end etcdserver: request timed out, possibly due to connection lost';
    expect([a.received, b.received]).toEqual([[end], [end]]);
  });
});

describe('a new watch on a shared stream of a named cluster', () => {
  const ANN = { ...NOBODY, token: 'Basic YTpi' };
  const REFUSAL =
    /^-1@- created canceled .* Unauthenticated desc = etcdserver: invalid auth token$/;

  /** The first client opens the stream, which is the check of its credential. */
  function shared(context: CallContext = ANN) {
    ({ broadcasts } = new NamedClusters(() => upstream).of('room'));
    const [a, b] = [connect(context), connect(context)];
    a.watch('k');
    const call = upstream.call(0);
    call.answer(5, { watchId: 1n, created: true });
    expect(upstream.calls).toHaveLength(1);
    return { a, b, call };
  }

  it('gets nothing until the cluster has confirmed its credential, and then misses nothing', () => {
    const { a, b, call } = shared();
    b.watch('other');
    call.answer(5, { watchId: 2n, created: true });
    call.event(6, 2n);
    call.event(7, 1n);
    expect([a.received, b.received]).toEqual([['0@5 created', '0@7 event 7'], []]);
    expect(upstream.call(1).context.token).toBe(ANN.token);
    upstream.call(1).end(null);
    call.event(8, 2n);
    expect(b.received).toEqual(['0@5 created', '0@6 event 6', '0@8 event 8']);
  });

  it.each([
    ['the same key', 'k', 1n],
    ['another key', 'other', 2n],
  ])('of %s is refused after its credential has ended, and no other watch', (_, key, id) => {
    const { a, b, call } = shared();
    b.watch(key);
    call.answer(5, { watchId: 2n, created: true });
    call.answer(5, { watchId: -1n });
    call.event(6, id);
    upstream.call(1).end(EtcdError.of('invalidAuthToken'));
    call.event(7, id);
    a.watch('third');
    upstream.call(2).end(EtcdError.of('invalidAuthToken'));
    call.event(8, 1n);
    expect(b.received).toEqual([expect.stringMatching(REFUSAL)]);
    expect(a.received.slice(-2)).toEqual([expect.stringMatching(REFUSAL), '0@8 event 8']);
    expect(broadcasts.sharedCount).toBe(1);
  });

  it('shares a check that is in flight, and relies on no earlier one', () => {
    const { b } = shared();
    for (const key of ['x', 'y', 'z']) b.watch(key);
    expect(upstream.calls).toHaveLength(2);
    upstream.call(1).end(null);
    b.watch('later');
    expect(upstream.calls).toHaveLength(3);
  });

  it.each([
    ['fails', () => upstream.call(1).end(EtcdError.of('noLeader'))],
    ['gets no answer', () => vi.advanceTimersByTime(grpcProxyLimits.joinMs)],
  ])('takes a stream of its own if the check %s', (_, fail) => {
    const { b, call } = shared();
    b.watch('other');
    call.answer(5, { watchId: 2n, created: true });
    call.event(6, 2n);
    fail();
    expect([upstream.calls.length, b.received]).toEqual([3, []]);
    upstream.call(2).answer(7, { watchId: 0n, created: true });
    expect(b.received).toEqual(['0@7 created']);
  });

  it('needs no check without a credential', () => {
    shared(NOBODY).b.watch('other');
    expect(upstream.calls).toHaveLength(1);
  });
});

describe('historical watches', () => {
  it('are forwarded unchanged in a separate stream', () => {
    const a = connect();
    a.watch('k', { startRevision: 3n });
    a.watch('k');
    const own = upstream.call(0);
    expect(own.requested).toEqual(['create 0']);
    own.answer(9, { watchId: 0n, created: true });
    own.event(9, 0n);
    upstream.call(1).answer(9, { watchId: 1n, created: true });
    expect(a.received).toEqual(['0@9 created', '0@9 event 9', '1@9 created']);
    a.close();
    expect(own.cancelled).toBe(true);
  });

  it('pause while their client does not read', () => {
    const a = connect();
    a.watch('k', { startRevision: 3n });
    const own = upstream.call(0);
    a.client.pendingBytes = grpcProxyLimits.highWaterBytes + 1;
    own.event(4, 0n);
    expect(own.paused).toBe(true);
    a.client.read();
    expect(own.paused).toBe(false);
  });
});

describe('create requests', () => {
  it('get their responses in order, each before the events of its watch', () => {
    const a = connect();
    a.watch('past', { startRevision: 3n });
    a.watch('now');
    upstream.call(1).answer(9, { watchId: 1n, created: true });
    upstream.call(1).event(10, 1n);
    expect(a.received).toEqual([]);
    upstream.call(0).answer(9, { watchId: 0n, created: true });
    expect(a.received).toEqual(['0@9 created', '1@9 created', '1@10 event 10']);
  });

  it('get their response although a cancel request follows at once', () => {
    const a = connect();
    a.watch('k');
    a.cancel(0n);
    upstream.call(0).answer(9, { watchId: 1n, created: true });
    expect(a.received).toEqual(['0@9 created', '0@9 canceled']);
  });
});

describe('fragments', () => {
  it.each([0n, 3n])(
    'are joined for a client that wants none, from revision %d',
    (startRevision) => {
      const a = connect();
      a.watch('k', { watchId: 1n, startRevision });
      const call = upstream.call(0);
      expect(call.requests[0]?.requestUnion.value).toMatchObject({ fragment: true });
      call.answer(5, { watchId: 1n, created: true });
      for (const fragment of [true, true, false]) call.event(6, 1n, fragment);
      call.event(7, 1n, true);
      call.answer(7, { watchId: 1n, canceled: true });
      expect(a.received.slice(1)).toEqual(['1@6 event 6 event 6 event 6', '1@7 canceled']);
    },
  );

  it('reach a client that wants them with no other response in between', () => {
    const a = connect();
    a.watch('large', { fragment: true });
    a.watch('small');
    const [own, shared] = [upstream.call(0), upstream.call(1)];
    own.answer(5, { watchId: 0n, created: true });
    shared.answer(5, { watchId: 1n, created: true });
    own.event(6, 0n, true);
    shared.event(7, 1n);
    own.event(6, 0n);
    expect(a.received.slice(2)).toEqual(['0@6 event 6 ...', '0@6 event 6', '1@7 event 7']);
  });
});

describe('watch ids', () => {
  it('match etcd: from 0, skipping ids chosen by clients, and unique', () => {
    const a = connect();
    a.watch('one', { watchId: 1n });
    a.watch('zero');
    a.watch('two');
    a.watch('again', { watchId: 2n });
    for (const id of [1n, 2n, 3n]) upstream.call(0).answer(5, { watchId: id, created: true });
    expect(a.received).toEqual([
      '1@5 created',
      '0@5 created',
      '2@5 created',
      '-1@- created canceled mvcc: duplicate watch ID provided on the WatchStream',
    ]);
  });

  it('can be used again right after a cancel request', () => {
    const a = connect();
    a.watch('k', { watchId: 7n, startRevision: 2n });
    a.cancel(7n);
    a.watch('k', { watchId: 7n, startRevision: 3n });
    const own = upstream.call(0);
    own.answer(5, { watchId: 7n, created: true });
    own.answer(5, { watchId: 7n, canceled: true });
    own.answer(5, { watchId: 7n, created: true });
    expect(own.requested).toEqual(['create 7', 'cancel 7', 'create 7']);
    expect(a.received).toEqual(['7@5 created', '7@5 canceled', '7@5 created']);
  });
});

describe('a progress request', () => {
  it('gets no response without a watch', () => {
    const a = connect();
    a.progress();
    expect(upstream.calls).toEqual([]);
  });

  it('is repeated if a watch was created before its response', () => {
    const a = connect();
    a.watch('k');
    const shared = upstream.call(0);
    shared.answer(9, { watchId: 1n, created: true });
    a.progress();
    a.watch('k', { startRevision: 3n });
    upstream.call(1).answer(9, { watchId: 1n, created: true });
    shared.answer(9, { watchId: -1n });
    expect(a.received).toEqual(['0@9 created', '1@9 created']);
    expect(upstream.call(1).requested.at(-1)).toBe('progress');
  });

  /** A client with a watch of its own, 0, and a shared one, 1, at revision 9. */
  function mixed(fields: Fields = { startRevision: 3n }) {
    const a = connect();
    a.watch('k', fields);
    a.watch('k');
    const [own, shared] = [upstream.call(0), upstream.call(1)];
    own.answer(9, { watchId: 0n, created: true });
    shared.answer(9, { watchId: 1n, created: true });
    a.received.length = 0;
    return { a, own, shared };
  }
  const eventsAt = (...revisions: number[]) =>
    revisions.map((revision) => ({ kv: { modRevision: BigInt(revision) } }));

  it('waits until all watches of the client have reached its revision', () => {
    const { a, own, shared } = mixed();
    a.progress();
    own.answer(12, { watchId: -1n });
    shared.event(10, 1n);
    shared.answer(11, { watchId: -1n });
    expect(shared.requested).toEqual(['create 1', 'progress', 'progress']);
    shared.answer(12, { watchId: -1n });
    expect(a.received).toEqual(['1@10 event 10', '-1@12']);
  });

  it('never names a revision below an event that the client has', () => {
    const { a, own, shared } = mixed();
    a.progress();
    shared.event(11, 1n);
    own.answer(10, { watchId: -1n });
    shared.answer(11, { watchId: -1n });
    own.event(11, 0n);
    own.answer(11, { watchId: -1n });
    expect(a.received).toEqual(['1@11 event 11', '0@11 event 11', '-1@11']);
  });

  it('divides the events that arrive meanwhile at its revision', () => {
    const { a, own, shared } = mixed();
    a.progress();
    own.answer(10, { watchId: -1n });
    own.event(11, 0n);
    shared.answer(12, { watchId: 1n, events: eventsAt(10, 11, 12) });
    shared.answer(12, { watchId: -1n });
    const after = ['0@11 event 11', '1@12 event 11 event 12'];
    expect(a.received).toEqual(['1@10 event 10', '-1@10', ...after]);
  });

  it('ends a response in fragments before the notice', () => {
    const { a, own, shared } = mixed({ fragment: true });
    a.progress();
    shared.event(10, 1n);
    own.answer(9, { watchId: -1n });
    own.answer(11, { watchId: 0n, events: eventsAt(10), fragment: true });
    own.answer(11, { watchId: 0n, events: eventsAt(11) });
    for (const call of [own, shared]) call.answer(11, { watchId: -1n });
    expect(a.received.slice(1)).toEqual(['0@10 event 10 ...', '0@10', '-1@10', '0@11 event 11']);
  });

  it('is dropped if a watch lags for long, so that the others go on', () => {
    const { a, own } = mixed();
    a.progress();
    own.answer(10, { watchId: -1n });
    own.event(11, 0n);
    expect(a.received).toEqual([]);
    vi.advanceTimersByTime(grpcProxyLimits.progressMs);
    expect(a.received).toEqual(['0@11 event 11']);
  });

  it.each([0n, 1n])('is answered although watch %d ends meanwhile', (watchId) => {
    const { a, own, shared } = mixed();
    a.progress();
    if (watchId === 1n) own.answer(9, { watchId: -1n });
    a.cancel(watchId);
    if (watchId === 0n) own.answer(9, { watchId, canceled: true });
    (watchId === 0n ? shared : own).answer(10, { watchId: -1n });
    expect(a.received).toEqual([`${watchId}@9 canceled`, '-1@10']);
  });

  it('gets a notice of its own, by a request that follows it', () => {
    const a = connect();
    a.watch('k');
    const shared = upstream.call(0);
    shared.answer(9, { watchId: 1n, created: true });
    for (let i = 0; i < 3; i++) a.progress();
    for (const revision of [9, 10]) shared.answer(revision, { watchId: -1n });
    expect(a.received.slice(1)).toEqual(['-1@9', '-1@10', '-1@10']);
  });
});
