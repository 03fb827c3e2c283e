import { describe, expect, it } from 'vitest';
import { FakeMembers, OK, REFUSED } from './fake_members.ts';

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
