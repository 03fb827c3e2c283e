import { describe, expect, it } from 'vitest';
import {
  FakeMembers,
  OK,
  OK_BODY,
  platformError,
  REFUSED,
} from '../../../../test/support/gateway/fake_members.ts';
import { utf8 } from '../../../shared/lib/bytes.ts';

const WATCH = '/v3/watch';
const EVENTS = { accept: 'text/event-stream' };

const upgrade = (members: FakeMembers, path: string, headers: Record<string, string> = {}) =>
  members.fetch(path, { headers: { upgrade: 'websocket', ...headers } });

describe('a stream', () => {
  it('returns the response of its member with streaming headers', async () => {
    const members = new FakeMembers();
    members.behave('m1', () => ({ ...OK, body: '{"result":{}}\n' }));
    const response = await members.post(WATCH, '{"create_request":{}}', { authorization: 'abc' });
    expect(await response.text()).toBe('{"result":{}}\n');
    expect(Object.fromEntries(response.headers)).toMatchObject({
      'access-control-allow-origin': '*',
      'cache-control': 'no-store, no-transform',
      'content-encoding': 'identity',
      'content-type': 'application/json',
      'grpc-metadata-content-type': 'application/grpc',
      'x-accel-buffering': 'no',
    });
    expect(members.seen).toMatchObject([
      { path: WATCH, delivery: 'stream', body: '{"create_request":{}}', context: { token: 'abc' } },
    ]);
  });

  it('does not expose internal headers', async () => {
    const members = new FakeMembers();
    members.behave('m1', () => ({ ...OK, leader: 'm2' }));
    const { headers } = await members.post(WATCH);
    expect([...headers.keys()].filter((name) => name.startsWith('x-edgetcd'))).toEqual([]);
  });

  it('that is rejected has an error status and no success headers', async () => {
    const members = new FakeMembers();
    members.behave('m1', () => ({ ...OK, status: 403, body: '{"error":{}}' }));
    const response = await members.post(WATCH);
    expect(response.status).toBe(403);
    expect(response.headers.get('grpc-metadata-content-type')).toBeNull();
  });

  it('goes to the nearest member, and to another one if nothing was sent', async () => {
    const members = new FakeMembers();
    members.behave('m1', () => platformError('Network connection lost.'));
    members.behave('m2', () => REFUSED);
    members.behave('m3', () => ({ ...OK, leader: 'm3' }));
    expect((await members.post(WATCH)).status).toBe(200);
    expect(members.asked).toEqual(['m1', 'm2', 'm3']);
  });

  it('is forwarded while its requests arrive, and from the start to the next member', async () => {
    const members = new FakeMembers();
    members.behave('m1', () => REFUSED);
    const pieces = ['{"ID":1}', '{"ID"', ':2}'];
    const body = new ReadableStream<Uint8Array>({
      async pull(controller) {
        await new Promise((soon) => setTimeout(soon));
        const piece = pieces.shift();
        if (piece === undefined) controller.close();
        else controller.enqueue(utf8(piece));
      },
    });
    const init = { method: 'POST', body, duplex: 'half' } as const;
    expect((await members.fetch('/v3/lease/keepalive', init)).status).toBe(200);
    const whole = { delivery: 'stream', body: '{"ID":1}{"ID":2}' };
    expect(members.seen).toMatchObject([whole, whole]);
  });

  it('goes only to the member in X-Etcd-Endpoint', async () => {
    const members = new FakeMembers();
    members.behave('m2', () => REFUSED);
    const response = await members.post(WATCH, '{}', { 'x-etcd-endpoint': 'm2' });
    expect(response.status).toBe(503);
    expect(await response.text()).toBe(REFUSED.body);
    expect(members.asked).toEqual(['m2']);
  });

  it('ignores internal headers and paths from a client', async () => {
    const members = new FakeMembers();
    const headers = { 'x-edgetcd-context': encodeURIComponent('{"token":"forged"}') };
    await members.post(WATCH, '{}', headers);
    await members.post('/stream/%2Fv3%2Fwatch', '{}', headers);
    expect(members.seen).toMatchObject([{ context: { token: null } }]);
  });
});

describe('a waiting call', () => {
  it('is answered like a unary call if it finishes quickly', async () => {
    const members = new FakeMembers();
    const response = await members.post('/v3/lock/lock', '{"name":"YQ=="}');
    expect(await response.text()).toBe(OK_BODY);
    expect(response.headers.get('cache-control')).toBeNull();
    expect(members.seen).toMatchObject([{ path: '/v3/lock/lock', delivery: 'wait' }]);
  });

  it('is a write, so it is not retried after a lost connection', async () => {
    const members = new FakeMembers();
    members.behave('m1', () => platformError('Network connection lost.', { retryable: true }));
    expect((await members.post('/v3/election/campaign')).status).toBe(503);
    expect(members.asked).toEqual(['m1']);
  });

  it('is forwarded to the leader if a member rejects it', async () => {
    const members = new FakeMembers();
    members.behave('m1', () => ({ ...REFUSED, leader: 'm3' }));
    await members.post('/v3/lock/lock');
    expect(members.asked).toEqual(['m1', 'm3']);
  });
});

describe('server-sent events', () => {
  it('require a query, and resume after the last event of the page', async () => {
    const members = new FakeMembers();
    const headers = { ...EVENTS, 'last-event-id': '7' };
    const response = await members.fetch(`${WATCH}?key_utf8=a`, { headers });
    expect(response.headers.get('content-type')).toBe('text/event-stream');
    expect(response.headers.get('grpc-metadata-content-type')).toBeNull();
    const { delivery, body } = members.seen.at(-1) ?? {};
    expect(delivery).toBe('events');
    expect(JSON.parse(body ?? '')).toMatchObject({
      create_request: { key: 'YQ==', start_revision: '8' },
    });
  });

  it.each([
    ['7', null],
    ['8', 'id: 7\nevent: compacted\n'],
  ])('for a page at revision %s of a cluster at 7', async (seen, expected) => {
    const members = new FakeMembers();
    members.behave('m1', () => ({ ...OK, body: '{"header":{"revision":"7"}}' }));
    const headers = { ...EVENTS, 'last-event-id': seen };
    const response = await members.fetch(`${WATCH}?key_utf8=a`, { headers });
    expect(response.headers.get('content-type')).toBe('text/event-stream');
    const text = await response.text();
    if (expected === null) expect(members.seen.at(-1)?.delivery).toBe('events');
    else expect(text).toContain(expected);
  });

  it('are available only for watches, to clients that accept them', async () => {
    const members = new FakeMembers();
    expect((await members.fetch('/v3/kv/range', { headers: EVENTS })).status).toBe(405);
    expect((await members.fetch(WATCH)).status).toBe(405);
    expect((await members.fetch(WATCH, { method: 'HEAD', headers: EVENTS })).status).toBe(405);
    expect(members.seen).toEqual([]);
  });
});

describe('a WebSocket', () => {
  it.each([WATCH, '/v3/kv/put', '/v3beta/watch', '/v3/no such?x=1'])(
    'on %s reaches a member, which reports the error',
    async (path) => {
      const members = new FakeMembers();
      await upgrade(members, path);
      expect(members.seen).toMatchObject([{ body: 'upgrade' }]);
    },
  );

  it('is ignored on other paths', async () => {
    const members = new FakeMembers();
    expect((await upgrade(members, '/version')).status).toBe(200);
    expect((await upgrade(members, '/nope')).status).toBe(404);
    expect(members.seen.filter(({ body }) => body === 'upgrade')).toEqual([]);
  });

  it.each([
    [{ 'sec-websocket-protocol': 'Bearer, abc' }, 'abc'],
    [{ 'sec-websocket-protocol': 'bearer,abc' }, 'abc'],
    [{ 'sec-websocket-protocol': 'chat' }, null],
    [{ cookie: 'a=b; token=abc; c=d' }, 'abc'],
    [{ cookie: 'mytoken=abc' }, null],
    [{ cookie: 'token=abc', origin: 'http://edge.example' }, 'abc'],
    [{ cookie: 'token=abc', origin: 'https://elsewhere.example' }, null],
    [{ cookie: 'token=abc', origin: 'https://friend.example:443' }, 'abc'],
    [{ authorization: 'abc', cookie: 'token=other' }, 'abc'],
  ])('accepts a token as browsers can send it: %j', async (headers, token) => {
    const members = new FakeMembers({ ETCD_CORS: 'https://friend.example:443' });
    await upgrade(members, WATCH, headers as Record<string, string>);
    expect(members.seen[0]?.context?.token).toBe(token);
  });
});
