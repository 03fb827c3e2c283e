import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import {
  ANONYMOUS,
  type BatchedCall,
  type CallReply,
  type MemberRpc,
} from '../../../shared/api/call.ts';
import { NOTHING_DONE } from '../../../shared/api/stream_call.ts';
import { batchLimits } from '../../../shared/config/batches.ts';
import { limits } from '../../../shared/config.ts';
import { pause } from '../../../shared/lib/timers.ts';
import { createGateway } from '../app.ts';
import { SubrequestsSpent } from '../invocation/subrequests.ts';
import type { GatewayEnv } from '../options/gateway_config.ts';
import { CallBatches, type Repeat, type Send } from './call_batches.ts';

const ok = (body: string): CallReply => ({ status: 200, body, leader: 'm1', retry: false });
const echo = async (batch: readonly BatchedCall[]) => ({
  ...ok(''),
  results: batch.map(([, body, { token }]) => ok(`${body}${token ?? ''}`)),
});

/** @returns in `paths` the path of each call, or else the name of the member's method */
function deployment(methods: Partial<MemberRpc> = {}) {
  const paths: string[] = [];
  const { call = async (_: string, body: string) => ok(body), batch = echo, late } = methods;
  const seen = <T>(path: string, reply: () => T): T => {
    paths.push(path);
    return reply();
  };
  const member = {
    call: (...args) => seen(args[0], () => call(...args)),
    batch: (...args) => seen('batch', () => batch(...args)),
    late: (ticket) => seen('late', () => late?.(ticket)),
  } as MemberRpc;
  const env: GatewayEnv = {
    ALLOW_NONE_AUTHENTICATION: 'yes',
    EDGETCD_ACCESS_LOG: 'off',
    ETCD_INITIAL_CLUSTER: 'm1=do://m1,m2=do://m2,m3=do://m3',
    MEMBER: { getByName: () => member },
  };
  const binding = createGateway().binding(env);
  const post = (path: string, body: string, headers = {}) =>
    binding.fetch(`http://etcd/v3/kv/${path}`, { method: 'POST', body, headers });
  const all = async (path: string, bodies: readonly string[]) => {
    const responses = await Promise.all(bodies.map((body) => post(path, body)));
    return Promise.all(responses.map((response) => response.text()));
  };
  return { paths, post, all };
}

const numbers = (count: number) => Array.from({ length: count }, (_, i) => `${i}`);

afterEach(() => vi.useRealTimers());

describe('concurrent calls of one request', () => {
  it.each([
    ['range', numbers(1), ['/v3/kv/range']],
    ['range', numbers(10), ['batch']],
    ['put', numbers(batchLimits.callsMax + 2), ['batch', 'batch']],
    ['put', ['{"prev_kv":true}', '{"\\u0070revKv":true}'], ['/v3/kv/put', '/v3/kv/put']],
    ['txn', numbers(2), ['/v3/kv/txn', '/v3/kv/txn']],
    ['txn', numbers(5), ['/v3/kv/txn', '/v3/kv/txn', 'batch']],
  ])('of the method %s get their own responses (%#)', async (path, bodies, expected) => {
    vi.useFakeTimers();
    const { paths, all } = deployment();
    expect(await all(path, bodies)).toEqual(bodies);
    expect(paths).toEqual(expected);
  });

  it('keep their own tokens', async () => {
    const { post } = deployment();
    const get = async (authorization: string) =>
      (await post('range', '', { authorization })).text();
    expect(await Promise.all([get('ann'), get('bob')])).toEqual(['ann', 'bob']);
  });

  it('do not fail because one of them names an unknown member', async () => {
    const { post } = deployment();
    const calls = [post('put', 'a', { 'x-etcd-endpoint': 'null' }), post('put', 'b')];
    expect((await Promise.all(calls)).map(({ status }) => status)).toEqual([404, 200]);
  });

  it('go alone to a member of an earlier release', async () => {
    const { paths, all } = deployment({
      batch: () => Promise.reject(new TypeError('The RPC receiver does not implement "batch".')),
    });
    expect([await all('put', ['a', 'b']), await all('put', ['c', 'd'])].join()).toBe('a,b,c,d');
    expect(paths).toEqual(['batch', ...Array(4).fill('/v3/kv/put')]);
  });

  it('go in pairs to a member that cannot check the room for their values', async () => {
    vi.useFakeTimers();
    const sizes: number[] = [];
    const { all } = deployment({
      batch: async (calls) => {
        sizes.push(calls.length);
        const results = calls.map(([path, body]) =>
          path === '/v3/kv/put' ? ok(body) : { ...ok(''), status: 501 },
        );
        return { ...ok(''), results };
      },
    });
    const bodies = numbers(8).map((key) => `{"key":"${key}","prev_kv":true}`);
    expect([await all('put', bodies), sizes]).toEqual([bodies, [6, 2, 2, 2]]);
  });

  it.each([
    ['range', 200, 2],
    ['put', 503, 1],
  ])('of the method %s get %i after a lost batch', async (path, status, calls) => {
    const { paths, post } = deployment({
      batch: (calls) => (paths.length === 1 ? Promise.reject(new Error('lost')) : echo(calls)),
    });
    for (const response of await Promise.all([post(path, 'a'), post(path, 'b')])) {
      expect([response.status, response.headers.get(NOTHING_DONE[0])]).toEqual([status, null]);
    }
    expect(paths).toHaveLength(calls);
  });

  it.each([
    ['its reply', { ...ok(''), results: [ok('late')] }, 200],
    ['no ticket', { ...ok(''), results: [null] }, 503],
    ['no service', { ...ok(''), status: 503, retry: true }, 503],
  ])('never call a late write undone, if its member has %s', async (_, late, status) => {
    const results = [ok('a'), { member: 'm2', ticket: 't' }];
    const { paths, post } = deployment({
      batch: async () => ({ ...ok(''), results }),
      late: async () => late,
    });
    const [, response] = await Promise.all([post('put', 'a'), post('put', 'b')]);
    expect([response.status, response.headers.get(NOTHING_DONE[0])]).toEqual([status, null]);
    expect(paths).toEqual(['batch', 'late']);
  });
});

describe('a call in the batch of another request', () => {
  const call = (body: string) => ['/v3/kv/range', body, ANONYMOUS] as const;
  const member = { batch: vi.fn(echo), call: vi.fn(async () => ok('alone')) };
  const send: Send = (ask) => ask(member as unknown as MemberRpc, 0);
  const sentBatches = () => member.batch.mock.calls.map(([batch]) => batch);
  beforeEach(() => void vi.clearAllMocks());

  it('sends the batch itself if the platform has ended that request', async () => {
    vi.useFakeTimers();
    const batches = new CallBatches();
    void batches.call('', true, call('a'), send);
    vi.clearAllTimers();
    const joined = batches.call('', true, call('b'), send);
    await vi.advanceTimersByTimeAsync(batchLimits.checkMs);
    expect(await joined).toEqual(ok('b'));
  });

  it('does not send a call of a request that ended long ago', async () => {
    vi.useFakeTimers();
    const batches = new CallBatches();
    void batches.call('', true, call('a'), send);
    vi.clearAllTimers();
    await vi.advanceTimersByTimeAsync(3_600_000);
    const later = Promise.all(['b', 'c'].map((body) => batches.call('', true, call(body), send)));
    await vi.advanceTimersByTimeAsync(batchLimits.checkMs);
    await later;
    expect(sentBatches()).toEqual([[call('b'), call('c')]]);
  });

  it('waits for more calls only under load, and not beyond their usual number', async () => {
    vi.useFakeTimers();
    const batches = new CallBatches();
    const sentAfter = async (calls: number, ms: number) => {
      vi.clearAllMocks();
      for (const body of numbers(calls)) void batches.call('', true, call(body), send);
      await vi.advanceTimersByTimeAsync(ms);
      return [...member.call.mock.calls.map(() => 1), ...sentBatches().map(({ length }) => length)];
    };
    expect(await sentAfter(10, 0)).toEqual([10]);
    expect(await sentAfter(9, batchLimits.gatherMs - 1)).toEqual([]);
    expect(await sentAfter(1, 0)).toEqual([10]);
    expect(await sentAfter(9, batchLimits.gatherMs)).toEqual([9]);
    await vi.advanceTimersByTimeAsync(batchLimits.pauseMs);
    expect(await sentAfter(2, 0)).toEqual([2]);
    // After a lone call the next one goes at once, and those that overlap it form a batch again.
    await sentAfter(1, 0);
    expect(await sentAfter(4, 0)).toEqual([1, 3]);
  });

  /** The timers of a request end with it. */
  const stopBeats = () => vi.spyOn(globalThis, 'setInterval').mockReturnValueOnce(0 as never);

  it.each(['range', 'put'])(
    'does not send a %s again to a member that is only slow',
    async (method) => {
      vi.useFakeTimers();
      const batches = new CallBatches();
      void batches.call('', true, call('a'), (...own) => pause(3_500).then(() => send(...own)));
      const repeat = vi.fn(async () => null);
      const result = batches.call('', true, [`/v3/kv/${method}`, 'b', ANONYMOUS], send, repeat);
      await vi.advanceTimersByTimeAsync(3_600);
      expect([await result, repeat.mock.calls.length, vi.getTimerCount()]).toEqual([ok('b'), 0, 0]);
    },
  );

  /** Joins a batch whose sender is ended. @returns the result and when it came */
  async function joinLost(path: string, timeoutMs: number | null, repeat?: Repeat) {
    vi.useFakeTimers();
    using _ = stopBeats();
    const batches = new CallBatches();
    const startMs = Date.now();
    void batches.call('', true, call('a'), () => new Promise(() => {}));
    const result = batches
      .call('', true, [path, 'b', { ...ANONYMOUS, timeoutMs }], send, repeat)
      .catch(({ message }: Error) => message)
      .then((value) => [value, Date.now() - startMs]);
    await vi.advanceTimersByTimeAsync(batchLimits.lostMs);
    return result;
  }

  it.each([
    ['range', null, undefined, batchLimits.checkMs],
    ['range', 400, undefined, 100],
    ['put', 2_000, 'context deadline exceeded', 2_000],
    ['put', null, expect.stringContaining('connection'), batchLimits.lostMs],
  ])('does not wait for a lost reply: %s within %s', async (method, timeoutMs, ...expected) => {
    expect(await joinLost(`/v3/kv/${method}`, timeoutMs)).toEqual(expected);
  });

  it('repeats a write with an idempotency key', async () => {
    const repeat = async () => ok('again');
    expect(await joinLost('/v3/kv/put', null, repeat)).toEqual([ok('again'), batchLimits.checkMs]);
  });

  it('takes the slow reply to a write whose repeat has proved nothing', async () => {
    vi.useFakeTimers();
    using _ = stopBeats();
    const batches = new CallBatches();
    void batches.call('', true, call('a'), (...own) => pause(3_500).then(() => send(...own)));
    const repeat = vi.fn(async () => null);
    const result = batches.call('', true, ['/v3/kv/put', 'b', ANONYMOUS], send, repeat);
    await vi.advanceTimersByTimeAsync(3_600);
    expect([await result, repeat.mock.calls.length]).toEqual([ok('b'), 1]);
  });

  it('goes alone if that request has no subrequests left', async () => {
    const batches = new CallBatches();
    void batches.call('', true, call('a'), () => Promise.reject(new SubrequestsSpent()));
    expect(await batches.call('', true, ['/v3/kv/put', 'b', ANONYMOUS], send)).toBeUndefined();
  });

  it('does not exist if the deployment has turned sharing off', async () => {
    const batches = new CallBatches(false);
    await Promise.all([
      batches.call('', true, call('a'), send),
      pause(0).then(() => batches.call('', true, call('b'), send)),
      batches.call('', true, call('c'), send),
    ]);
    expect(sentBatches()).toEqual([[call('a'), call('c')]]);
  });
});

describe('a call alone', () => {
  it('ends at its deadline if its member is silent', async () => {
    vi.useFakeTimers();
    const { post } = deployment({ call: () => new Promise(() => {}) });
    const response = post('txn', '', { 'grpc-timeout': '2S' });
    await vi.advanceTimersByTimeAsync(2_000 + limits.deadlineGraceMs);
    expect((await response).status).toBe(504);
  });

  it('names the limit on subrequests, and blames no member for it', async () => {
    const { paths, post } = deployment({
      call: () => Promise.reject(new Error('Too many subrequests.')),
    });
    const response = await post('range', '');
    expect([response.status, paths.length]).toEqual([429, 1]);
    expect(await response.text()).toContain('limit on subrequests');
  });

  it('is repeated with a revision from before it, if the cluster has dropped keys', async () => {
    const call: MemberRpc['call'] = async (path, _, { idempotency }) => {
      if (path.endsWith('/status')) return ok('{"earlier_revision":"7"}');
      if (!idempotency?.since) throw new Error('lost');
      return idempotency.since === 7 ? ok('done') : { ...ok('{"code":2}'), status: 500 };
    };
    const { post } = deployment({ call });
    expect(await (await post('put', '', { 'idempotency-key': 'k' })).text()).toBe('done');
  });
});
