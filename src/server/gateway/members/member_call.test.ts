import { describe, expect, it, onTestFinished, vi } from 'vitest';
import {
  FakeMembers,
  OK,
  platformError,
  REFUSED,
} from '../../../../test/support/gateway/fake_members.ts';
import { ERRORS } from '../../../shared/api/errors/error.ts';
import { isRead, METHODS } from '../../../shared/api/methods.ts';
import { createGateway } from '../app.ts';

const PUT = '/v3/kv/put';
const RANGE = '/v3/kv/range';

const overload = platformError('Durable Object is overloaded. Too many requests queued.', {
  overloaded: true,
});
const RESET = { overloaded: true, durableObjectReset: true };

describe('routing', () => {
  it('sends writes to the leader named in the last response', async () => {
    const members = new FakeMembers();
    members.behave('m1', () => ({ ...OK, leader: 'm3' }));
    members.behave('m3', () => ({ ...OK, leader: 'm2' }));
    for (let i = 0; i < 3; i++) await members.post(PUT);
    expect(members.asked).toEqual(['m1', 'm3', 'm2']);
  });

  it('sends logins to a follower if there is one', async () => {
    const members = new FakeMembers();
    members.behave('m1', () => ({ ...OK, leader: 'm2' }));
    await members.post('/v3/auth/authenticate');
    await members.post(PUT);
    await members.post('/v3/auth/authenticate');
    expect(members.asked).toEqual(['m2', 'm1', 'm1']);
  });

  it('ignores a leader outside the deployment', async () => {
    const members = new FakeMembers();
    members.behave('m1', () => ({ ...OK, leader: 'abroad' }));
    await members.post(PUT);
    await members.post(PUT);
    expect(members.asked).toEqual(['m1', 'm1']);
  });

  it('sends reads to the member that is fastest for the client, but not writes', async () => {
    const members = new FakeMembers({ ETCD_LOCATION_HINTS: 'm1=enam,m2=weur,m3=apac' });
    const from = (continent: string, path: string) => {
      const request = new Request(`http://edge.example${path}`, { method: 'POST', body: '{}' });
      Object.defineProperty(request, 'cf', { value: { continent } });
      return members.send(request);
    };
    members.behave('m2', () => ({ ...OK, leader: 'm1' }));
    await from('EU', RANGE);
    await from('AS', RANGE);
    await from('AF', RANGE);
    await from('EU', PUT);
    await from('XX', RANGE);
    expect(members.asked).toEqual(['m2', 'm2', 'm2', 'm1', 'm1']);
    expect(members.hints).toEqual(['weur', 'weur', 'weur', 'enam', 'enam']);
  });

  const spread = () => new FakeMembers({ ETCD_LOCATION_HINTS: 'm1=weur,m2=enam,m3=apac' });
  const request = { cf: { continent: 'SA' } };

  it.each([{ request }, { request, role: 'root' }])(
    'routes the reads of an embedded client by the request of its Worker: %o',
    async (options) => {
      const members = spread();
      const { fetch } = createGateway().binding(members.env, options);
      await fetch(`http://etcd${RANGE}`, { method: 'POST', body: '{}' });
      expect(members.asked).toEqual(['m2']);
    },
  );

  it('sends a serializable read to the nearest member, wherever the leader is', async () => {
    const members = spread();
    const { fetch } = createGateway().binding(members.env, {
      request: { cf: { continent: 'AS' } },
    });
    await fetch(`http://etcd${RANGE}`, { method: 'POST', body: '{"serializable": true}' });
    expect(members.asked).toEqual(['m3']);
  });

  it('sends a session to the leader, unless it prefers reads', async () => {
    const members = spread();
    const { fetch } = createGateway().binding(members.env, { request });
    const open = (query: string) =>
      fetch(`http://etcd/v3/session${query}`, { headers: { upgrade: 'websocket' } });
    await open('');
    await open('?prefer=reads');
    expect((await open('?prefer=tea')).status).toBe(400);
    expect(members.asked).toEqual(['m1', 'm2']);
  });

  it('sends keepalives of each kind to the leader, and a watch to the nearest member', async () => {
    const members = spread();
    const { fetch } = createGateway().binding(members.env, { request });
    members.behave('m2', () => ({ ...OK, leader: 'm3' }));
    members.behave('m3', () => ({ ...OK, leader: 'm3' }));
    await fetch(`http://etcd${RANGE}`, { method: 'POST', body: '{}' });
    const [url, body] = ['http://etcd/v3/lease/keepalive', '{"ID":"7"}'];
    await fetch(url, { method: 'POST', body, headers: { 'content-length': `${body.length}` } });
    await fetch(url, { method: 'POST', body: body + body });
    await fetch(url, { headers: { upgrade: 'websocket' } });
    await fetch('http://etcd/v3/watch', { headers: { upgrade: 'websocket' } });
    expect(members.asked).toEqual(['m2', 'm3', 'm3', 'm3', 'm2']);
  });

  it('returns to the nearest member if a farther one reports slow read indexes', async () => {
    vi.useFakeTimers({ toFake: ['Date'] });
    onTestFinished(() => void vi.useRealTimers());
    const members = spread();
    members.behave('m2', () => {
      vi.advanceTimersByTime(1_100);
      return { ...OK, leader: 'm1', servedMs: 900 };
    });
    const request = { cf: { continent: 'OC' } };
    const { fetch } = createGateway().binding(members.env, { request });
    members.behave('m3', () => ({ ...OK, leader: 'm1' }));
    for (let i = 0; i < 6; i++) await fetch(`http://etcd${RANGE}`, { method: 'POST', body: '{}' });
    expect(members.asked).toEqual(['m3', 'm2', 'm2', 'm2', 'm2', 'm3']);
  });

  it('considers western Europe nearer to Asia than eastern Europe', async () => {
    const members = new FakeMembers({ ETCD_LOCATION_HINTS: 'm1=eeur,m2=weur,m3=enam' });
    const request = new Request(`http://edge.example${RANGE}`, { method: 'POST', body: '{}' });
    Object.defineProperty(request, 'cf', { value: { continent: 'AS' } });
    await members.send(request);
    expect(members.asked).toEqual(['m2']);
  });

  it('sends the first write to the nearest member, and the next one to the leader', async () => {
    const members = new FakeMembers({ ETCD_LOCATION_HINTS: 'm1=enam,m2=weur,m3=apac' });
    members.behave('m3', () => ({ ...OK, leader: 'm2' }));
    for (let i = 0; i < 2; i++) {
      const request = new Request(`http://edge.example${PUT}`, { method: 'POST', body: '{}' });
      Object.defineProperty(request, 'cf', { value: { continent: 'AS' } });
      await members.send(request);
    }
    expect(members.asked).toEqual(['m3', 'm2']);
  });

  it('sends requests of a federation member to itself only', async () => {
    const members = new FakeMembers({
      ETCD_NAME: 'm2',
      ETCD_INITIAL_CLUSTER: 'm1=https://a.example,m2=https://b.example',
      EDGETCD_CLUSTER: 'blue',
    });
    await members.post(PUT);
    expect(members.seen[0]?.object).toBe('blue/m2');
  });

  it('assumes a single member, with the default name of etcd, without configuration', async () => {
    const members = new FakeMembers({ ETCD_INITIAL_CLUSTER: '' });
    await members.post(PUT);
    expect(members.asked).toEqual(['default']);
  });

  it('classifies only existing methods as reads', () => {
    const reads = METHODS.filter(({ path }) => isRead(path)).map(({ path }) => path);
    expect(reads).toHaveLength(21);
    for (const write of [PUT, '/v3/kv/txn', '/v3/lease/grant']) {
      expect(isRead(write)).toBe(false);
    }
  });
});

describe('X-Etcd-Endpoint', () => {
  it('selects the member without fallback', async () => {
    const members = new FakeMembers();
    members.behave('m2', () => REFUSED);
    const response = await members.post(RANGE, '{}', { 'x-etcd-endpoint': 'm2' });
    expect(response.status).toBe(503);
    expect(members.asked).toEqual(['m2']);
  });

  it('must name a member', async () => {
    const members = new FakeMembers();
    const response = await members.post(RANGE, '{}', { 'x-etcd-endpoint': 'm9' });
    expect(response.status).toBe(404);
    expect(await response.json()).toMatchObject({
      code: 5,
      message: 'etcdserver: member not found',
    });
    // The variables do not contain members that were added later, but the other members know them.
    expect(members.seen.map(({ path }) => path)).toEqual(['/members']);
  });
});

describe('when a member fails', () => {
  it('a read is retried once at each other member', async () => {
    const members = new FakeMembers();
    members.behave('m1', () => platformError('Network connection lost.', { retryable: true }));
    members.behave('m2', () => REFUSED);
    expect((await members.post(RANGE)).status).toBe(200);
    expect(members.asked).toEqual(['m1', 'm2', 'm3']);
  });

  it('a lost write is never retried, even if the platform marks the error as retryable', async () => {
    const members = new FakeMembers();
    members.behave('m1', () => platformError('Network connection lost.', { retryable: true }));
    const response = await members.post(PUT);
    const message = 'etcdserver: request timed out, possibly due to connection lost';
    expect(response.status).toBe(503);
    expect(await response.json()).toEqual({ error: message, message, code: 14 });
    expect(members.asked).toEqual(['m1']);
  });

  it('the platform repeats a call only where the gateway has no other member to ask', async () => {
    const members = new FakeMembers();
    members.behave('m1', () => platformError('Network connection lost.'));
    members.behave('m2', () => platformError('Network connection lost.'));
    await members.post(RANGE);
    await members.post(PUT);
    await members.post(RANGE, '{}', { 'x-etcd-endpoint': 'm3' });
    expect(members.asked).toEqual(['m1', 'm2', 'm3', 'm3', 'm3']);
    expect(members.retries).toEqual([0, 0, undefined, undefined, undefined]);
  });

  it('the next write starts at another member', async () => {
    const members = new FakeMembers();
    members.behave('m1', () => platformError('Network connection lost.'));
    await members.post(PUT);
    expect((await members.post(PUT)).status).toBe(200);
    expect(members.asked).toEqual(['m1', 'm2']);
  });

  it('the next write starts at another member than the nearest', async () => {
    const members = new FakeMembers({ ETCD_LOCATION_HINTS: 'm1=enam,m2=weur' });
    members.behave('m2', () => platformError('Network connection lost.'));
    for (let i = 0; i < 2; i++) {
      const request = new Request(`http://edge.example${PUT}`, { method: 'POST', body: '{}' });
      Object.defineProperty(request, 'cf', { value: { continent: 'EU' } });
      await members.send(request);
    }
    expect(members.asked).toEqual(['m2', 'm1']);
  });

  it('a rejected write is retried, at the leader first', async () => {
    const members = new FakeMembers();
    members.behave('m1', () => ({ ...REFUSED, leader: 'm3' }));
    expect((await members.post(PUT)).status).toBe(200);
    expect(members.asked).toEqual(['m1', 'm3']);
  });

  it('a write that was rejected and then lost is not retried', async () => {
    const members = new FakeMembers();
    members.behave('m1', () => REFUSED);
    members.behave('m2', () => platformError('Network connection lost.'));
    expect((await members.post(PUT)).status).toBe(503);
    expect(members.asked).toEqual(['m1', 'm2']);
  });

  it('the last rejection is returned if all members reject', async () => {
    const members = new FakeMembers();
    for (const name of ['m1', 'm2', 'm3']) {
      members.behave(name, () => ({ ...REFUSED, body: `{"by":"${name}"}` }));
    }
    const response = await members.post(PUT);
    expect(response.status).toBe(503);
    expect(await response.json()).toEqual({ by: 'm3' });
    expect(members.asked).toEqual(['m1', 'm2', 'm3']);
  });

  it.each([RANGE, PUT])(
    'another one serves what an overloaded one has dropped: %s',
    async (path) => {
      const members = new FakeMembers();
      members.behave('m1', () => overload);
      members.behave('m2', () => ({ ...OK, leader: 'm1' }));
      members.behave('m3', () => ({ ...OK, leader: 'm1' }));
      for (let i = 0; i < 3; i++) expect((await members.post(path)).status).toBe(200);
      // The overloaded member is spared for a while, and the others take turns.
      expect(members.asked[0]).toBe('m1');
      expect([...members.asked.slice(2)].sort()).toEqual(['m2', 'm3']);
    },
  );

  it.each([
    ['a storage timeout', 'Durable Object storage operation exceeded timeout', RESET],
    [
      'exhausted memory',
      "Durable Object's isolate exceeded its memory limit",
      { overloaded: true },
    ],
    ['a reset with a full queue', overload.message, RESET],
    [
      'the overload of an object that it called',
      overload.message,
      { overloaded: true, remote: true },
    ],
    ['a broken connection', 'Network connection lost.', { retryable: true }],
  ])('a write that %s has ended is not repeated, but a read is', async (_, message, marks) => {
    const outcomeOf = async (path: string) => {
      const members = new FakeMembers();
      members.behave('m1', () => platformError(message, marks));
      return { body: await (await members.post(path)).json(), asked: members.asked };
    };
    const unknown = { code: 14, message: expect.stringMatching(/connection lost/) };
    expect(await outcomeOf(PUT)).toMatchObject({ body: unknown, asked: ['m1'] });
    expect(await outcomeOf(RANGE)).toMatchObject({ body: { ok: true }, asked: ['m1', 'm2'] });
  });

  it('the client is told to slow down if all are overloaded', async () => {
    const members = new FakeMembers();
    for (const name of ['m1', 'm2', 'm3']) members.behave(name, () => overload);
    const response = await members.post(PUT);
    const message = ERRORS.memberOverloaded[1];
    expect(response.status).toBe(503);
    expect(await response.json()).toEqual({ error: message, message, code: 14 });
    expect(members.asked).toEqual(['m1', 'm2', 'm3']);
  });
});
