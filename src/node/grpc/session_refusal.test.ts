import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Code, type EtcdError } from '../../shared/api/errors/error.ts';
import { methodOf } from '../../shared/api/methods.ts';
import { must } from '../../shared/lib/assert.ts';
import { FixedEndpoints } from '../front/endpoints.ts';
import { SessionPool } from '../front/session_pool.ts';

/** What the server was asked, with the credential. */
const asked: string[] = [];
const server = createServer();
server.on('upgrade', (request, socket) => {
  const { url, headers } = request;
  asked.push(`${url} ${headers.authorization}`);
  const refused = JSON.stringify({ code: Code.unauthenticated, message: 'edgetcd: who are you?' });
  const [status, body] = url?.startsWith('/clusters/closed/')
    ? ['401 Unauthorized', refused]
    : ['404 Not Found', '404 page not found'];
  socket.end(`HTTP/1.1 ${status}\r\nContent-Length: ${body.length}\r\n\r\n${body}`);
});

let url: string;
beforeAll(async () => {
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
});
afterAll(() => server.close());

/** The error of a read. */
function failureAt(path: string, token: string | null): Promise<EtcdError | null> {
  const upstream = new SessionPool(new FixedEndpoints([url + path]));
  const range = must(methodOf('/v3/kv/range'), 'ranges are served');
  return new Promise((resolve) => {
    const context = { token, timeoutMs: null, requireLeader: false };
    const call = upstream.open(range, context, { message: () => undefined, end: resolve });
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
