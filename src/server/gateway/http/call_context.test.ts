import { describe, expect, it, vi } from 'vitest';
import { FakeMembers } from '../../../../test/support/gateway/fake_members.ts';
import { CERTIFICATE_HEADER } from '../../../shared/api/auth/certificate_token.ts';
import { callContext, pageContext } from './call_context.ts';

const contextOf = (headers: Record<string, string>) => callContext(new Headers(headers));

it.each([
  [{}, 'certified'],
  [{ origin: 'https://m1:2379' }, 'certified'],
  [{ origin: 'https://other.example' }, null],
  [{ authorization: 'sent' }, 'sent'],
  [{ 'grpc-metadata-token': 'Bearer sent' }, 'sent'],
  [{ cookie: 'token=sent' }, 'sent'],
  [{ 'sec-websocket-protocol': 'Bearer, sent' }, 'sent'],
])('a connection with a certificate and the headers %j has the token %j', (sent, token) => {
  const headers = { host: 'm1:2379', [CERTIFICATE_HEADER]: 'certified', ...sent };
  expect(pageContext(new Request('http://m1:2379/v3/watch', { headers }), true).token).toBe(token);
});

describe('Grpc-Timeout', () => {
  it.each([
    ['5S', 5_000],
    ['100m', 100],
    ['2H', 7_200_000],
    ['3M', 180_000],
    ['1u', 0.001],
    ['1n', 0.000001],
    ['-1S', -1_000],
    ['0S', null],
    ['', null],
  ])('%s', (header, timeoutMs) => {
    expect(contextOf({ 'grpc-timeout': header }).timeoutMs).toBe(timeoutMs);
  });

  it.each(['zz', '5', 'S', '5s', '1.5S', '5 S', '1e3S', '99999999999999999999S'])(
    'rejects %s with the error of grpc-gateway',
    async (header) => {
      const members = new FakeMembers();
      const response = await members.post('/v3/kv/range', '{}', { 'grpc-timeout': header });
      expect(response.status).toBe(400);
      const message = `invalid grpc-timeout: ${header}`;
      expect(await response.json()).toEqual({ error: message, message, code: 3 });
      expect(members.seen).toEqual([]);
    },
  );
});

describe('token', () => {
  it.each([
    [{}, null],
    [{ authorization: 'abc.1' }, 'abc.1'],
    [{ authorization: 'Bearer abc.1' }, 'abc.1'],
    [{ authorization: '' }, ''],
    [{ 'grpc-metadata-token': 'abc.1' }, 'abc.1'],
    [{ 'grpc-metadata-authorization': 'abc.1' }, 'abc.1'],
    [{ 'grpc-metadata-token': 'abc.1', authorization: 'other' }, 'abc.1'],
    [{ token: 'abc.1' }, null],
  ])('%j', (headers, token) => {
    expect(contextOf(headers).token).toBe(token);
  });
});

it('requires a leader only if hasleader is "true"', () => {
  expect(contextOf({ 'grpc-metadata-hasleader': 'true' }).requireLeader).toBe(true);
  expect(contextOf({ 'grpc-metadata-hasleader': 'yes' }).requireLeader).toBe(false);
  expect(contextOf({}).requireLeader).toBe(false);
});

it('passes the context to the member', async () => {
  // The gateway subtracts its own time from the timeout.
  vi.useFakeTimers({ toFake: ['Date'] });
  const members = new FakeMembers();
  await members.post('/v3/kv/range', '{}', { authorization: 't', 'grpc-timeout': '1S' });
  const context = { token: 't', timeoutMs: 1_000, requireLeader: false, pieces: 'json' };
  expect(members.seen[0]?.context).toEqual(context);
});

it('requests text fields if the query contains utf8', async () => {
  const members = new FakeMembers();
  const textOf = async (query: string) => {
    const { status } = await members.post(`/v3/kv/range?${query}`);
    return status === 200 ? members.seen.at(-1)?.context?.utf8 : status;
  };
  expect(await textOf('utf8=true')).toBe(true);
  expect(await textOf('utf8')).toBe(true);
  expect(await textOf('a=b')).toBeUndefined();
  expect(await textOf('utf8=false&key_utf8=a')).toBeUndefined();
  expect(await textOf('utf8=yes')).toBe(400);
});
