import { afterEach, describe, expect, it, vi } from 'vitest';
import {
  FakeMembers,
  OK,
  platformError,
  REFUSED,
} from '../../../../test/support/gateway/fake_members.ts';
import { ANONYMOUS, type CallReply, type MemberRpc } from '../../../shared/api/call.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { encodeError } from '../../../shared/api/errors/error_body.ts';
import { batchLimits } from '../../../shared/config/batches.ts';
import { pause } from '../../../shared/lib/timers.ts';
import { traitsOf } from '../members/body_traits.ts';
import { Cluster } from '../members/cluster_members.ts';
import { ANYWHERE } from '../members/member_call.ts';
import { settingsOf } from '../options/gateway_config.ts';
import { callMethod } from './method_call.ts';

const KEYED = { 'idempotency-key': '"k"' };
const failed = (code: number) => ({ ...OK, status: 400, body: JSON.stringify({ code }) });

describe('a write with an idempotency key', () => {
  it('is repeated at another member, by a path that earlier releases reject', async () => {
    const members = new FakeMembers();
    members.behave('m1', () => new Error('reset'));
    expect((await members.post('/v3/kv/put', '{}', KEYED)).status).toBe(200);
    expect(members.seen).toMatchObject([
      {
        object: 'edgetcd/m1',
        path: '/v3/kv/put',
        context: { idempotency: { key: 'k', since: 0 } },
      },
      { object: 'edgetcd/m2', path: 'repeat:/v3/kv/put', context: { idempotency: { since: 1 } } },
    ]);
  });

  it.each([
    ['a refusal', REFUSED, 14],
    ['the error of an earlier release', failed(12), 14],
    ['a lost permission', failed(7), 14],
    ['a bound', failed(11), 11],
  ])('after %s of the repeat claims no more than is known', async (_, reply, code) => {
    const members = new FakeMembers();
    members.behave('m1', () => new Error('reset'));
    for (const member of ['m2', 'm3']) members.behave(member, () => reply);
    const response = await members.post('/v3/kv/increment', '{}', KEYED);
    expect(await response.json()).toMatchObject({ code });
    expect(response.headers.has('x-edgetcd-retry')).toBe(false);
  });

  it('is not repeated for a method that ignores the key', async () => {
    const members = new FakeMembers();
    members.behave('m1', () => new Error('reset'));
    await members.post('/v3/lease/revoke', '{}', KEYED);
    expect(members.asked).toEqual(['m1']);
  });

  it.each([
    [{ ...KEYED, 'idempotency-since': '3' }, 200],
    [KEYED, 200],
    [{}, 405],
    [{ 'idempotency-since': '3' }, 405],
    [{ ...KEYED, 'idempotency-since': '0' }, 400],
  ])('by PUT with %j gets %i', async (headers, status) => {
    const response = await new FakeMembers().fetch('/v3/kv/put', { method: 'PUT', headers });
    expect(response.status).toBe(status);
  });

  it('may come from a page of another origin', async () => {
    const headers = { 'access-control-request-headers': 'grpc-timeout,idempotency-key' };
    const response = await new FakeMembers().fetch('/v3/kv/put', { method: 'OPTIONS', headers });
    const allowed = response.headers.get('access-control-allow-headers');
    expect(allowed).toMatch(/grpc-timeout.*idempotency-key, idempotency-since/);
  });

  it('does not pass its key to the calls of a WebSocket', async () => {
    const members = new FakeMembers();
    await members.fetch('/v3/session', { headers: { ...KEYED, upgrade: 'websocket' } });
    expect(members.seen.map(({ context }) => context?.idempotency)).toEqual([undefined]);
  });
});

describe('a write in a slow batch, which a member refuses while its repeat is on the way', () => {
  afterEach(() => vi.useRealTimers());

  const busy = { ...OK, ...encodeError(EtcdError.of('tooManyRequests')) };
  const dropped = platformError('Durable Object is overloaded. Requests queued for too long.', {
    overloaded: true,
  });
  const late = async (ms: number, reply: CallReply | Error): Promise<CallReply> => {
    await pause(ms);
    if (reply instanceof Error) throw reply;
    return reply;
  };

  it.each([
    ['is done if the repeat is', busy, OK, 200],
    ['is also done if the platform drops the batch', dropped, OK, 200],
    ['is not done if the repeat is refused too', busy, busy, 429],
    ['is unknown if the repeat is lost', busy, new Error('reset'), 'connection lost'],
    ['is unknown if the repeat times out', busy, failed(14), 'connection lost'],
  ])('%s', async (_, first, repeat, expected) => {
    vi.useFakeTimers();
    const batch = first instanceof Error ? first : { ...OK, results: [first, first] };
    const member: Partial<MemberRpc> = {
      batch: () => late(batchLimits.checkMs + 100, batch),
      call: () => late(500, repeat),
    };
    const settings = settingsOf({ ETCD_INITIAL_CLUSTER: 'm1=do://m1' });
    const cluster = new Cluster({ getByName: () => member as MemberRpc }, settings);
    const put = (key: string) =>
      callMethod(cluster, { ...ANYWHERE, read: false, isKeptAlive: true }, '/v3/kv/put', '{}', {
        ...ANONYMOUS,
        idempotency: { key, since: 0 },
      }).then(
        ({ status }) => status,
        ({ message }: Error) => /connection lost/.exec(message)?.[0] ?? message,
      );
    // Without the sender's beats, the batch looks lost.
    using _beats = vi.spyOn(globalThis, 'setInterval').mockReturnValue(0 as never);
    const [, joined] = [put('sender'), put('joined')];
    await vi.advanceTimersByTimeAsync(batchLimits.lostMs);
    expect(await joined).toBe(expected);
  });
});

// So it is for an object in blockConcurrencyWhile, which no other request can wake.
describe('requests in a burst that never get the reply to a shared batch', () => {
  afterEach(() => vi.useRealTimers());

  it.each([
    ['a write with a key', '/v3/kv/increment', '{}', { key: 'k', since: 0 }],
    ["a client's repeat", '/v3/kv/increment', '{}', { key: 'k', since: 5 }],
    ['a transaction that only reads', '/v3/kv/txn', '{"request_range":{}}', undefined],
    ['a write that asks for a value', '/v3/kv/put', '{"prev_kv":true}', undefined],
    ['the release of a lock', '/v3/lock/unlock', '{}', undefined],
  ])('still complete %s', async (_, path, body, idempotency) => {
    vi.useFakeTimers();
    using _beats = vi.spyOn(globalThis, 'setInterval').mockReturnValue(0 as never);
    const member: Partial<MemberRpc> = {
      batch: async (calls, isShared) =>
        isShared ? new Promise(() => {}) : { ...OK, results: calls.map(() => OK) },
      call: async () => OK,
    };
    const settings = settingsOf({ ETCD_INITIAL_CLUSTER: 'm1=do://m1' });
    const cluster = new Cluster({ getByName: () => member as MemberRpc }, settings);
    const to = { ...ANYWHERE, isKeptAlive: true, traits: traitsOf(body) };
    const served = vi.fn();
    for (let i = 0; i < 20; i++) {
      void callMethod(cluster, to, path, body, { ...ANONYMOUS, idempotency }).then(served);
    }
    await vi.advanceTimersByTimeAsync(2 * batchLimits.checkMs);
    // One of them may be the sender.
    expect(served.mock.calls.length).toBeGreaterThanOrEqual(19);
  });
});
