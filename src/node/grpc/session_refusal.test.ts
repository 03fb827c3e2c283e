import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, createServer as createTcpServer } from 'node:net';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { Code, type EtcdError } from '../../shared/api/errors/error.ts';
import { NO_CONNECTION, statusOf } from '../../shared/api/errors/grpc_status.ts';
import { methodOf } from '../../shared/api/methods.ts';
import { must } from '../../shared/lib/assert.ts';
import { FixedEndpoints } from '../front/endpoints.ts';
import { SessionPool } from '../front/session_pool.ts';

const reason = (code: Code, message: string) => JSON.stringify({ code, message });
const RESPONSES: Record<string, readonly [status: number, body: string]> = {
  '/clusters/closed': [401, reason(Code.unauthenticated, 'edgetcd: who are you?')],
  '/restarted': [503, reason(Code.unavailable, 'edgetcd: the member finds no leader')],
  '/misconfigured': [500, reason(Code.internal, 'ETCD_NAME is wrong')],
  '/proxy': [503, '{"message":"Service Unavailable"}'],
  '/access': [403, '<html>'],
};

/** What the server was asked, with the credential. */
const asked: string[] = [];
const server = createServer();
server.on('upgrade', (request, socket) => {
  const { url, headers } = request;
  asked.push(`${url} ${headers.authorization}`);
  const [status, body] = RESPONSES[url?.replace('/v3/session', '') ?? ''] ?? [404, 'not found'];
  socket.end(`HTTP/1.1 ${status} Refused\r\nContent-Length: ${body.length}\r\n\r\n${body}`);
});

let url: string;
beforeAll(async () => {
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
});
afterAll(() => server.close());

/** The error of a call. @param others further endpoints */
function failureAt(
  path: string,
  token: string | null,
  called = '/v3/kv/range',
  others: string[] = [],
): Promise<EtcdError | null> {
  const upstream = new SessionPool(new FixedEndpoints([url + path, ...others]));
  const method = must(methodOf(called), 'the method is served');
  return new Promise((resolve) => {
    const context = { token, timeoutMs: null, requireLeader: false };
    const call = upstream.open(method, context, { message: () => undefined, end: resolve });
    call.send(new Uint8Array(0));
  });
}

test('a call fails with the reason for which the deployment refuses the session', async () => {
  expect(await failureAt('/clusters/closed', 'mine')).toMatchObject({
    code: Code.unauthenticated,
    message: 'edgetcd: who are you?',
  });
  expect(asked.at(-1)).toBe('/clusters/closed/v3/session mine');
});

test('a call to a deployment without named clusters says how to turn them on', async () => {
  expect(await failureAt('/clusters/any', null)).toMatchObject({
    code: Code.unimplemented,
    message: expect.stringContaining('set EDGETCD_CLUSTERS'),
  });
  expect(asked.at(-1)).toBe('/clusters/any/v3/session undefined');
  expect(await failureAt('', null)).toMatchObject({ code: Code.unavailable });
});

test.for([
  ['/restarted', 'edgetcd: the member finds no leader'],
  ['/misconfigured', 'ETCD_NAME is wrong'],
  ['/proxy', 'with HTTP 503'],
  ['/access', 'with HTTP 403'],
] as const)("a client learns the reason at %s, and Go's still retries", async ([path, why]) => {
  const trailersOf = async (called: string) => {
    const error = must(await failureAt(path, null, called), 'the call fails');
    return Object.fromEntries(statusOf(error));
  };
  const status = { 'grpc-status': `${Code.unavailable}` };
  for (const read of ['/v3/kv/range', '/v3/watch']) {
    expect(await trailersOf(read)).toEqual({
      ...status,
      'grpc-message': expect.stringContaining(why),
    });
  }
  expect(await trailersOf('/v3/kv/put')).toEqual({
    ...status,
    'grpc-message': NO_CONNECTION[1],
    'edgetcd-detail': expect.stringContaining(why),
  });
});

test('the reason of one endpoint outlasts another one that is unreachable', async () => {
  const broken = createTcpServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  onTestFinished(() => void broken.close());
  await once(broken, 'listening');
  const other = `http://127.0.0.1:${(broken.address() as AddressInfo).port}`;
  expect(await failureAt('/restarted', null, '/v3/kv/range', [other])).toMatchObject({
    message: 'edgetcd: the member finds no leader',
  });
});
