import { afterEach, describe, expect, it, vi } from 'vitest';
import {
  FakeMembers,
  OK,
  platformError,
  REFUSED,
} from '../../../../test/support/gateway/fake_members.ts';
import type { CallReply } from '../../../shared/api/call.ts';
import { MAX_STALENESS, MIN_REVISION, READ } from '../../../shared/api/freshness.ts';
import { poolLimits } from '../../../shared/config/reads/replica_pool.ts';
import type { GatewayEnv } from '../options/gateway_config.ts';
import { NearReplicas } from './near_replicas.ts';

const RANGE = '/v3/kv/range';
const BOUNDED = { [MAX_STALENESS]: '5000' };
const ALONE = { count: 1, spare: 0 };
const SERVED: CallReply = { ...OK, pool: ALONE };
const OC = 'replicas/oc/0';

function deployment(variables: Partial<GatewayEnv> = {}) {
  const members = new FakeMembers({ EDGETCD_REPLICAS: 'enam,oc,eeur', ...variables });
  for (const at of ['enam', 'oc', 'eeur']) members.behave(`replicas/${at}/0`, () => SERVED);
  /** @returns the objects that the request has reached */
  const send = async (path: string, init: RequestInit, continent = 'OC') => {
    members.seen.length = 0;
    const request = new Request(`http://edge${path}`, init);
    const cf = { value: { continent } };
    const { status } = await members.send(Object.defineProperty(request, 'cf', cf));
    expect(status).not.toBe(500);
    return members.asked;
  };
  // No two reads are equal, or the gateway's cache would serve the second.
  let reads = 0;
  const post = (path: string, headers: Record<string, string>, continent = 'OC', body = '') =>
    send(path, { method: 'POST', body: body || `{${' '.repeat(reads++)}}`, headers }, continent);
  return { members, send, post };
}

afterEach(() => void vi.useRealTimers());

describe('a replica gets', () => {
  it('reads with a bound, a floor or a lease, in the nearest location', async () => {
    const { members, post } = deployment();
    expect(await post(RANGE, BOUNDED)).toEqual([OC]);
    expect(await post(RANGE, { [MIN_REVISION]: '1.5' }, 'SA')).toEqual(['replicas/enam/0']);
    expect(await post(RANGE, { [READ]: 'leased' }, 'AF')).toEqual(['replicas/eeur/0']);
    expect(members.hints).toEqual(['oc', 'enam', 'eeur']);
  });

  it('watches by every transport, and sessions that only watch', async () => {
    const { send, post } = deployment();
    const socket = { headers: { upgrade: 'websocket' } };
    const first = async (asked: Promise<string[]>) => (await asked)[0];
    expect(await post('/v3/watch', {})).toEqual([OC]);
    const events = { headers: { accept: 'text/event-stream' } };
    expect(await send('/v3/watch?key_utf8=a', events)).toEqual([OC]);
    expect(await first(send('/v3/watch', socket))).toBe(OC);
    expect(await first(send('/v3/session?prefer=watches', socket, 'NA'))).toBe('replicas/enam/0');
    expect(await post('/v3/watch?may_move=true', {}, 'AF')).toEqual(['replicas/eeur/0']);
    expect(await send('/v3/session?prefer=reads', socket, 'EU')).toEqual(['m1']);
    expect(await send('/v3/lease/keepalive', socket, 'EU')).toEqual(['m1']);
  });

  it('no default read, no write, and nothing that asks for a member or a leader', async () => {
    const { post } = deployment();
    const calls = [
      await post(RANGE, {}),
      await post(RANGE, {}, 'OC', '{"serializable":true}'),
      await post(RANGE, { [MAX_STALENESS]: '0' }),
      await post('/v3/kv/put', BOUNDED),
      await post('/v3/kv/txn', BOUNDED, 'OC', '{"success":[{"request_put":{}}]}'),
      await post(RANGE, { ...BOUNDED, 'x-etcd-endpoint': 'm1' }),
      await post('/v3/watch', { 'x-etcd-endpoint': 'm1' }),
      await post('/v3/watch', { 'grpc-metadata-hasleader': 'true' }),
    ];
    expect(calls.flat()).toEqual(calls.map(() => 'm1'));
  });

  it('nothing from a client to which a member is nearer', async () => {
    const { post } = deployment({ ETCD_LOCATION_HINTS: 'm1=weur,m2=weur,m3=enam' });
    expect(await post(RANGE, BOUNDED, 'EU')).toEqual(['m1']);
    expect(await post(RANGE, BOUNDED, 'NA')).toEqual(['replicas/enam/0']);
  });

  it.each([
    ['local-SYD', '', OC],
    ['remote-FRA', '', 'm1'],
    ['local-SYD', 'enam', OC],
    ['remote-IAD', 'enam', 'replicas/enam/0'],
  ])('the reads of a Worker at %s with the location "%s": %s', async (placement, at, reached) => {
    const ETCD_LOCATION_HINTS = 'm1=weur,m2=weur,m3=weur';
    const { post } = deployment({ ETCD_LOCATION_HINTS, EDGETCD_WORKER_LOCATION: at });
    expect(await post(RANGE, { ...BOUNDED, 'cf-placement': placement })).toEqual([reached]);
  });

  it('nothing outside the jurisdiction', async () => {
    const { members, post } = deployment({ EDGETCD_JURISDICTION: 'eu' });
    const restricted = vi.fn(() => members.env.MEMBER);
    members.env.MEMBER.jurisdiction = restricted;
    expect(await post(RANGE, BOUNDED)).toEqual(['replicas/eeur/0']);
    expect(restricted).toHaveBeenCalledWith('eu');
  });
});

describe('a member serves the read', () => {
  const overloaded = platformError('is overloaded. Too many requests', { overloaded: true });
  it.each([
    ['refuses', { ...REFUSED, pool: ALONE }, poolLimits.refusedMs],
    ['has no memory for it', { ...SERVED, status: 429 }, poolLimits.refusedMs],
    ['gets no proof', { ...SERVED, status: 503 }, poolLimits.refusedMs],
    ['is overloaded', overloaded, poolLimits.silentMs],
    ['runs a release without replicas', OK, poolLimits.silentMs],
  ])('for a while, if the replica %s', async (_, reply, pauseMs) => {
    vi.useFakeTimers({ toFake: ['Date'] });
    const { members, post } = deployment();
    members.behave(OC, () => reply);
    expect(await post(RANGE, BOUNDED)).toEqual([OC, 'm1']);
    members.behave(OC, () => SERVED);
    vi.advanceTimersByTime(pauseMs - 1);
    expect(await post(RANGE, BOUNDED)).toEqual(['m1']);
    vi.advanceTimersByTime(1);
    expect(await post(RANGE, BOUNDED)).toEqual([OC]);
  });

  it('that a replica denies, but not the next one', async () => {
    const { members, post } = deployment();
    members.behave(OC, () => ({ ...SERVED, status: 401 }));
    for (const _ of [1, 2]) expect(await post(RANGE, BOUNDED)).toEqual([OC, 'm1']);
  });
});

describe('the replicas of a location', () => {
  /** Their stubs are their numbers. */
  function pool(replyOf: (number: number) => CallReply | Promise<CallReply>) {
    const replicas = new NearReplicas((number) => number as never);
    const asked: number[] = [];
    const discard = vi.fn();
    const ask = async (stub: unknown) => {
      asked.push(stub as number);
      return replyOf(stub as number);
    };
    const call = (use: 'read' | 'watch', timeoutMs: number | null = null) =>
      replicas.call(use, ask, timeoutMs, discard);
    return { asked, discard, call };
  }

  it('share the calls, as many as the last one has named', async () => {
    let count = 3;
    const { asked, call } = pool(() => ({ ...OK, pool: { count, spare: 0 } }));
    for (let i = 0; i < 200; i++) await call('read');
    expect([asked[0], new Set(asked)]).toEqual([0, new Set([0, 1, 2])]);
    count = 1;
    await call('read');
    asked.length = 0;
    for (let i = 0; i < 20; i++) await call('read');
    expect(new Set(asked)).toEqual(new Set([0]));
  });

  it('pass a watch on to the one with room', async () => {
    const hint = { count: 60, spare: 41 };
    const { asked, call } = pool((number) => ({ ...(number === 41 ? OK : REFUSED), pool: hint }));
    expect(await call('watch')).toMatchObject({ status: 200 });
    expect(asked).toEqual([0, 41]);
  });

  it('have half of the deadline, and a late response is discarded', async () => {
    vi.useFakeTimers();
    const { call, discard } = pool(() => new Promise((done) => setTimeout(done, 9_000, SERVED)));
    const ends = [call('read', 400), call('read')].map((each) => each.then(() => Date.now()));
    const startMs = Date.now();
    await vi.advanceTimersByTimeAsync(9_000);
    expect((await Promise.all(ends)).map((ms) => ms - startMs)).toEqual([
      200,
      poolLimits.patienceMs,
    ]);
    expect(discard).toHaveBeenCalledTimes(2);
  });
});

describe('a restore', () => {
  const install = (members: FakeMembers) => {
    const headers = { authorization: 'Bearer secret', 'x-etcd-endpoint': 'm1' };
    return members.post(`/restore?step=install&id=${'0'.repeat(32)}`, '', headers);
  };

  it('wipes the replicas of all locations before a member installs it', async () => {
    const { members } = deployment({ EDGETCD_OPERATOR_TOKEN: 'secret' });
    await install(members);
    expect(members.seen.map(({ body }) => body)).toEqual(['wipe', 'wipe', 'wipe', 'install']);
  });

  it('does not go on while a replica keeps the old data', async () => {
    const { members } = deployment({ EDGETCD_OPERATOR_TOKEN: 'secret' });
    members.behave(OC, () => platformError('lost'));
    const { problem } = (await (await install(members)).json()) as { problem: string };
    expect(problem).toContain('remove oc from EDGETCD_REPLICAS');
    expect(members.seen.map(({ body }) => body)).not.toContain('install');
  });
});
