import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import {
  ANYBODY,
  StreamingMember,
  schedule,
} from '../../../../test/support/member/fake_service.ts';
import { FakeOutlet } from '../../../../test/support/member/fake_sink.ts';
import { suspend } from '../../../../test/support/member/tasks.ts';
import type { CallContext } from '../../../shared/api/call.ts';
import { Code, ERRORS, EtcdError } from '../../../shared/api/errors/error.ts';
import { methodOf } from '../../../shared/api/methods.ts';
import { limits } from '../../../shared/config.ts';
import { must } from '../../../shared/lib/assert.ts';
import { StreamRegistry } from './stream_registry.ts';

const WATCH = must(methodOf('/v3/watch'), 'a method');
const OBSERVE = must(methodOf('/v3/election/observe'), 'a method');
const SNAPSHOT = must(methodOf('/v3/maintenance/snapshot'), 'a method');
const CREATE = '{"create_request":{"key":"YQ=="}}';

function setUp(streamsMax = 10, requestsPerSecondMax = Number.POSITIVE_INFINITY) {
  const member = new StreamingMember({ streamsMax, requestsPerSecondMax });
  const streams = new StreamRegistry(member.dispatcher, schedule);
  const open = (context: CallContext = ANYBODY, method = WATCH) => {
    const sink = new FakeOutlet();
    const stream = streams.open(method, context, sink);
    sink.onCutOff = () => stream.gone();
    return { stream, sink };
  };
  return { member, service: member.service, streams, open };
}

describe('a stream', () => {
  it('counts towards the limit of the cluster before it has sent a request', () => {
    const { open } = setUp(10, 1);
    expect([open().stream.over, open().stream.over]).toEqual([false, true]);
  });

  it.each([
    [WATCH, (key: string) => `{"create_request":{"key":"${key}"}}`],
    [OBSERVE, (name: string) => `{"name":"${name}"}`],
  ])('refuses a request above the size of a message', (method, request) => {
    const { member, open } = setUp();
    open(ANYBODY, method).stream.receive(request(btoa('x'.repeat(limits.messageBytesMax))));
    open(ANYBODY, method).stream.receiveBinary(new Uint8Array(limits.messageBytesMax + 1));
    const refused = `handled ${method.path} ${Code.resourceExhausted}`;
    expect(member.calls.filter((call) => call === refused)).toHaveLength(2);
  });

  it('passes on a create request without a key, which etcd accepts', () => {
    const { service, open } = setUp();
    open().stream.receive('{"create_request":{}}');
    expect(service.record).toEqual(['open null', 'receive createRequest']);
  });

  it('passes requests to its service one by one, and sends responses as they arrive', () => {
    const { service, open, member } = setUp();
    const { stream, sink } = open({ ...ANYBODY, token: 'abc' });
    service.onReceive = () => service.send(7n);
    stream.receive(`${CREATE}\n ${CREATE}{"progress_request":{}}\n`);
    stream.halfClosed();
    expect(service.record).toEqual([
      'open abc',
      'receive createRequest',
      'receive createRequest',
      'receive progressRequest',
      'halfClosed',
    ]);
    expect(sink.record).toEqual(Array(3).fill('{"watch_id":"7"}'));
    service.sink.end();
    expect(sink.record.at(-1)).toBe('end');
    expect(service.record.at(-1)).toBe('closed');
    expect(member.calls).toEqual(['started /v3/watch', 'handled /v3/watch 0']);
  });

  it('accepts one request if the method takes one, and treats an empty text as an empty request', () => {
    const { service, open } = setUp();
    const { stream, sink } = open(ANYBODY, OBSERVE);
    stream.receive('{"name":"YWI="}{"name":"YQ=="}');
    expect(service.record).toEqual(['receive 2']);
    expect(sink.record).toEqual(['{}']);
    open(ANYBODY, OBSERVE).stream.receive('');
    expect(service.record.at(-1)).toBe('receive 0');
  });

  it('is closed once, without further callbacks', () => {
    const { service, streams, open } = setUp();
    const { stream, sink } = open();
    service.sink.drained(() => service.record.push('drained'));
    service.onReceive = () => service.sink.end(EtcdError.of('permissionDenied'));
    stream.receive(CREATE + CREATE);
    stream.halfClosed();
    stream.gone();
    service.send(1n);
    service.sink.end();
    sink.drain();
    expect(service.record).toEqual(['open null', 'receive createRequest', 'closed']);
    expect(sink.record).toEqual(['end 7 etcdserver: permission denied']);
    expect(streams.count).toBe(0);
  });

  it('counts as cancelled if its client disconnects', () => {
    const { service, member, open } = setUp();
    open().stream.gone();
    expect(service.record).toEqual(['open null', 'closed']);
    expect(member.calls.at(-1)).toBe('handled /v3/watch 1');
  });

  it('ends with the error that its service throws', () => {
    const { service, open } = setUp();
    const { stream, sink } = open();
    service.onReceive = () => {
      throw EtcdError.of('compacted');
    };
    stream.receive(CREATE);
    expect(sink.record).toEqual(['end 11 etcdserver: mvcc: required revision has been compacted']);
    expect(service.record.at(-1)).toBe('closed');
  });

  it('is closed even if its service ends it while opening', () => {
    const { service, open } = setUp();
    service.onOpen = (sink) => sink.end(EtcdError.of('noLeader'));
    expect(open().sink.record).toEqual(['end 14 etcdserver: no leader']);
    expect(service.record).toEqual(['open null', 'closed']);
  });

  it('limits the number of requests in one message', () => {
    const { open, service } = setUp();
    const { stream, sink } = open();
    stream.receive('{"cancel_request":{}}'.repeat(limits.streamRequestsMax + 1));
    expect(sink.record).toEqual(['end 3 etcdserver: too many requests in one message']);
    expect(service.record).toHaveLength(limits.streamRequestsMax + 2);
  });

  it('ends with the request that exceeds the limit of the cluster', () => {
    const { open, service, member } = setUp(10, 3);
    const { stream, sink } = open();
    stream.receive(CREATE.repeat(4));
    const error = 'edgetcd: too many requests for this cluster: its limit is 3 per second';
    expect(sink.record).toEqual([`end 8 ${error}`]);
    expect(service.record.filter((each) => each.startsWith('receive'))).toHaveLength(3);
    member.environment.advance(1_000);
    const other = open();
    other.stream.receive(CREATE);
    expect(other.stream.over).toBe(false);
  });
});

describe('a malformed request', () => {
  it.each([
    ['{}', 'the request has no "create_request", '],
    [
      '{"request_union":{"create_request":{"key":"YQ=="}}}',
      'the request has no "create_request", ',
    ],
    ['{"create_request":null}', 'the request has no "create_request", '],
    [
      '{"create_request":{"key":"YQ=="},"cancel_request":{}}',
      '"create_request" and "cancel_request"',
    ],
  ])('is rejected if it contains no request or two: %s', (text, complaint) => {
    const { service, open } = setUp();
    const { stream, sink } = open();
    stream.receive(text);
    expect(sink.record).toEqual([expect.stringContaining(`malformed 3 ${complaint}`)]);
    expect(service.record).toEqual(['open null', 'closed']);
  });

  it('gets the error of etcd if it is the first', () => {
    const { open } = setUp();
    const { stream, sink } = open();
    stream.receive('hello');
    expect(sink.record).toEqual([
      "malformed 2 invalid character 'h' looking for beginning of value",
    ]);
    expect(stream.over).toBe(true);
  });

  it('keeps its code if the method takes one request', () => {
    const { open } = setUp();
    const { stream, sink } = open(ANYBODY, OBSERVE);
    stream.receive('{');
    expect(sink.record).toEqual(['malformed 3 unexpected EOF']);
  });

  it('ends the stream if it is not the first', () => {
    const { open, service } = setUp();
    const { stream, sink } = open();
    stream.receive(`${CREATE}{`);
    expect(sink.record).toEqual(['end 2 unexpected EOF']);
    expect(service.record.at(-1)).toBe('closed');
  });
});

describe('a stream is rejected', () => {
  it('if the method is unknown', () => {
    const { sink } = setUp().open(ANYBODY, SNAPSHOT);
    expect(sink.record).toEqual(['end 12 /v3/maintenance/snapshot is not served yet']);
  });

  it('if there are too many', () => {
    const { open, streams } = setUp(10);
    for (let i = 0; i < 10; i++) open();
    expect(open().sink.record).toEqual([`end 8 ${ERRORS.tooManyStreams[1]}`]);
    expect(streams.count).toBe(10);
  });

  it('but not with 5,000 streams, which a member must support', () => {
    const { open, streams } = setUp(limits.streamsMax);
    for (let i = 0; i < 5_000; i++) open();
    expect(streams.count).toBe(5_000);
  });

  it('if its caller is', () => {
    const { member, open, service } = setUp();
    member.authentication.access.authenticate = () => {
      throw EtcdError.of('invalidAuthToken');
    };
    expect(open().sink.record).toEqual(['end 16 etcdserver: invalid auth token']);
    expect(service.record).toEqual([]);
  });
});

describe('during authentication', () => {
  it('requests are queued', async () => {
    const { member, open, service } = setUp();
    member.authentication.access.authenticate = async (_rule, context) => ({
      ...context,
      token: 'known',
    });
    const { stream } = open();
    stream.receive(CREATE);
    stream.halfClosed();
    expect(service.record).toEqual([]);
    await Promise.resolve();
    expect(service.record).toEqual(['open known', 'receive createRequest', 'halfClosed']);
  });

  it('the client can disconnect', async () => {
    const { member, open, service } = setUp();
    member.authentication.access.authenticate = async (_rule, context) => context;
    open().stream.gone();
    await Promise.resolve();
    expect(service.record).toEqual([]);
  });

  it('the caller can be rejected', async () => {
    const { member, open } = setUp();
    member.authentication.access.authenticate = () =>
      Promise.reject(EtcdError.of('invalidAuthToken'));
    const { sink } = open();
    await Promise.resolve();
    await Promise.resolve();
    expect(sink.record).toEqual(['end 16 etcdserver: invalid auth token']);
  });
});

describe('slow clients', () => {
  it('are disconnected if they are too far behind', () => {
    const { open, service } = setUp();
    const { sink } = open();
    sink.bufferedBytes = limits.streamBufferBytesMax;
    service.send(1n);
    expect(sink.record.at(-1)).not.toBe('cut off');
    sink.bufferedBytes++;
    service.send(2n);
    expect(sink.record.at(-1)).toBe('cut off');
    expect(service.record.at(-1)).toBe('closed');
  });

  it('are disconnected, the largest buffer first, if the total buffer is too large', () => {
    const { open, service } = setUp();
    const sinks = [0.4, 0.2, 0.2, 0.1, 0.1, 0.1].map((share) => {
      const { sink } = open();
      sink.bufferedBytes = share * limits.streamsBufferBytesMax;
      service.send(1n);
      return sink;
    });
    expect(sinks.map(({ record }) => record.at(-1) === 'cut off')).toEqual([
      ...[true, false, false, false, false, false],
    ]);
  });

  it('do not count after they have caught up', () => {
    const { open, service } = setUp();
    const sinks = Array.from({ length: 10 }, () => {
      const { sink } = open();
      sink.bufferedBytes = 0.3 * limits.streamsBufferBytesMax;
      service.send(1n);
      sink.bufferedBytes = 0;
      return sink;
    });
    expect(sinks.flatMap(({ record }) => record)).not.toContain('cut off');
  });

  it('keep one message that exceeds the limits', () => {
    const { open, service } = setUp();
    const { sink } = open();
    sink.bufferedBytes = 2 * limits.streamsBufferBytesMax;
    vi.spyOn(sink, 'send').mockReturnValueOnce(sink.bufferedBytes);
    service.send(1n);
    service.send(2n);
    expect(sink.record).not.toContain('cut off');
  });

  it('hold up large revisions while they crowd the buffers, but not for long', () => {
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    const { open, service, streams } = setUp();
    const sinks = [0.3, 0.35, 0.3].map((share) => {
      const { sink } = open();
      sink.bufferedBytes = share * limits.streamsBufferBytesMax;
      service.send(1n);
      return sink;
    });
    const onRoom = vi.fn();
    expect(streams.isCrowded(onRoom)).toBe(true);
    vi.advanceTimersByTime(limits.watchCrowdedMs);
    expect(onRoom).not.toHaveBeenCalled();
    vi.advanceTimersByTime(100);
    expect(sinks.map(({ record }) => record.includes('cut off'))).toEqual([false, true, false]);
    expect(onRoom).toHaveBeenCalledOnce();
    expect(streams.isCrowded(onRoom)).toBe(false);
  });

  it('can be awaited by a service', () => {
    const { open, service } = setUp();
    const { sink } = open();
    service.sink.drained(() => service.record.push('drained'));
    sink.drain();
    expect(service.record).toEqual(['open null', 'drained']);
  });
});

describe('over time', () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());

  const needy: CallContext = { ...ANYBODY, requireLeader: true };

  it("a stream ends at the client's deadline, or at once if that has passed", () => {
    const { open, service } = setUp();
    const { sink } = open({ ...ANYBODY, timeoutMs: 100 });
    vi.advanceTimersByTime(99);
    expect(sink.record).toEqual([]);
    vi.advanceTimersByTime(1);
    expect(sink.record).toEqual(['end 4 context deadline exceeded']);
    expect(open({ ...ANYBODY, timeoutMs: -1 }).sink.record).toHaveLength(1);
    expect(service.record).toEqual(['open null', 'closed']);
    expect(vi.getTimerCount()).toBe(0);
  });

  it('a stream that requires a leader is rejected without one', () => {
    const { member, open } = setUp();
    member.fakeNode.leader = null;
    expect(open(needy).sink.record).toEqual(['end 14 etcdserver: no leader']);
    expect(open().sink.record).toEqual([]);
  });

  it('such a stream wakes a sleeping cluster, and again later while it is open', () => {
    const { member, open } = setUp();
    Object.assign(member.fakeNode, { peers: ['2', '3'], isQuiescent: true });
    const barrier = vi.spyOn(member.fakeNode, 'barrier');
    open();
    expect([barrier.mock.calls.length, suspend(member.quorumCheck)]).toEqual([0, null]);
    const { stream } = open(needy);
    expect(barrier).toHaveBeenCalledOnce();
    expect(suspend(member.quorumCheck)).toBe(limits.quorumCheckMs);
    stream.gone();
    expect(suspend(member.quorumCheck)).toBeNull();
  });

  it('the clients that ask for a check of a sleeping quorum share one read', () => {
    const { member } = setUp();
    Object.assign(member.fakeNode, { peers: ['2', '3'], isQuiescent: true });
    const barrier = vi.spyOn(member.fakeNode, 'barrier');
    for (let i = 0; i < 40; i++) member.quorumCheck.checkAsleep();
    expect(barrier).toHaveBeenCalledExactlyOnceWith(expect.any(Number), expect.anything(), true);
  });

  it('such a stream ends three election timeouts after the loss of the leader, others continue', () => {
    const { member, streams, open } = setUp();
    const [needs, does] = [open(needy).sink, open().sink];
    member.fakeNode.leader = null;
    streams.leaderChanged();
    vi.advanceTimersByTime(2_000);
    streams.leaderChanged();
    vi.advanceTimersByTime(999);
    expect(needs.record).toEqual([]);
    vi.advanceTimersByTime(1);
    expect(needs.record).toEqual(['end 14 etcdserver: no leader']);
    expect(does.record).toEqual([]);
  });

  it('such a stream continues if there is a leader again in time', () => {
    const { member, streams, open } = setUp();
    const { sink } = open(needy);
    member.fakeNode.leader = null;
    streams.leaderChanged();
    vi.advanceTimersByTime(2_999);
    member.fakeNode.leader = '1';
    streams.leaderChanged();
    vi.advanceTimersByTime(10_000);
    expect(sink.record).toEqual([]);
    expect(vi.getTimerCount()).toBe(0);
  });

  it('a member that stops ends all streams and leaves no timer', () => {
    const { streams, open, service } = setUp();
    const { sink } = open({ ...ANYBODY, timeoutMs: 100 });
    streams.stop();
    expect(sink.record).toEqual(['end 14 etcdserver: server stopped']);
    expect(service.record.at(-1)).toBe('closed');
    expect(vi.getTimerCount()).toBe(0);
  });
});

describe('a resumed stream', () => {
  it('continues from its saved state', () => {
    const { streams, service } = setUp();
    const sink = new FakeOutlet();
    const stream = streams.resume(WATCH, ANYBODY, sink, { revision: 3 });
    stream.receive(CREATE);
    expect(service.record).toEqual(['resume {"revision":3}', 'receive createRequest']);
  });

  it('ends if its service cannot resume', () => {
    const { streams } = setUp();
    const sink = new FakeOutlet();
    streams.resume(OBSERVE, ANYBODY, sink, {});
    expect(sink.record).toEqual(['end 14 etcdserver: server stopped']);
  });

  it('reports changes', () => {
    const { streams, service } = setUp();
    let changes = 0;
    const stream = streams.resume(WATCH, ANYBODY, new FakeOutlet(), {}, () => changes++);
    stream.receive(CREATE);
    service.send(1n);
    service.sink.changed();
    expect(changes).toBe(3);
    service.saved = { revision: 4 };
    expect(stream.save()).toEqual({ revision: 4 });
    stream.gone();
    service.sink.changed();
    expect(stream.save()).toBeNull();
    expect(changes).toBe(3);
  });
});
