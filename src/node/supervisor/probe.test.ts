import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, describe, expect, test } from 'vitest';
import { ERRORS } from '../../shared/api/errors/error.ts';
import { MEMBER_STATE_HEADER, type MemberState } from '../../shared/api/member_state.ts';
import { portIsFree } from './ports.ts';
import { probeMember } from './probe.ts';

describe('probeMember', () => {
  let server: Server | undefined;
  afterEach(() => server?.close());

  /** A member with these responses. */
  async function member(
    health: [number, string, MemberState?],
    status: [number, string, MemberState?],
    port = 0,
  ): Promise<string> {
    server = createServer((request, response) => {
      const [code, body, state] = request.url === '/health' ? health : status;
      response.writeHead(code, state ? { [MEMBER_STATE_HEADER]: state } : {}).end(body);
    }).listen(port, '127.0.0.1');
    await once(server, 'listening');
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }
  const healthy: [number, string] = [200, '{"health":"true"}'];

  test('a member with a leader is ready', async () => {
    const url = await member(healthy, [200, '{"header":{"member_id":"7"},"leader":"9"}']);
    expect(await probeMember(url, 1_000)).toEqual({ state: 'ready', memberId: '7', leaderId: '9' });
  });

  test('a member without a leader is waiting', async () => {
    const url = await member(
      [503, '{"health":"false","reason":"RAFT NO LEADER"}'],
      [200, '{"header":{"member_id":"7"}}'],
    );
    expect(await probeMember(url, 1_000)).toEqual({ state: 'waiting', reason: 'no leader' });
  });

  test.each([
    ['starting', 'it is catching up', { state: 'waiting', isStarting: true }],
    ['failed', 'it is waiting for nothing', { state: 'refused', isRemoved: false }],
    ['removed', 'it has left', { state: 'refused', isRemoved: true }],
  ] as const)('the state %s counts, whatever the reason says', async (state, reason, probe) => {
    const url = await member([503, JSON.stringify({ health: 'false', reason }), state], [503, '']);
    expect(await probeMember(url, 1_000)).toEqual({ ...probe, reason });
  });

  test('a healthy member gives unauthenticated clients no details', async () => {
    for (const refusal of [400, 401, 503]) {
      const url = await member(healthy, [refusal, '{"message":"etcdserver: user name is empty"}']);
      const probe = await probeMember(url, 1_000);
      expect(probe).toEqual({ state: 'ready', memberId: null, leaderId: null });
      server?.close();
    }
  });

  test('a member without authentication is closed', async () => {
    const [, message] = ERRORS.closed;
    const url = await member(healthy, [503, JSON.stringify({ code: 14, message })]);
    const probe = await probeMember(url, 1_000);
    expect(probe).toEqual({ state: 'ready', memberId: null, leaderId: null, closed: true });
  });

  test('a member may listen on a port that fetch refuses', async () => {
    let port = 6_665;
    while (!(await portIsFree(port))) port++;
    const url = await member(healthy, [200, '{"header":{"member_id":"7"},"leader":"9"}'], port);
    await expect(fetch(url)).rejects.toThrow();
    expect(await probeMember(url, 1_000)).toEqual({ state: 'ready', memberId: '7', leaderId: '9' });
  });

  test('a member that does not finish its response is waiting', async () => {
    for (const begin of [false, true]) {
      server = createServer((_, response) => {
        if (begin) response.writeHead(200).write('{');
      }).listen(0, '127.0.0.1');
      await once(server, 'listening');
      const { port } = server.address() as AddressInfo;
      const probe = await probeMember(`http://127.0.0.1:${port}`, 50);
      expect(probe).toEqual({ state: 'waiting', reason: 'no response' });
      server.close();
    }
  });

  test('an unreachable member is waiting', async () => {
    const url = await member(healthy, healthy);
    server?.close();
    expect(await probeMember(url, 1_000)).toMatchObject({
      state: 'waiting',
      reason: expect.stringContaining('ECONNREFUSED'),
    });
  });
});
