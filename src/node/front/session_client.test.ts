import { once } from 'node:events';
import { type AddressInfo, connect } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { type WebSocket, WebSocketServer } from 'ws';
import { decodeClientFrame } from '../../shared/api/session/request.ts';
import { EMPTY_BYTES } from '../../shared/lib/bytes.ts';
import type { Endpoint } from './endpoints.ts';
import { SessionClient } from './session_client.ts';

const PASSWORD = 'Basic YTpi';

it.for([
  ['a password in each frame that begins an operation', PASSWORD, [PASSWORD]],
  ['a token only once', 'abc.1', [undefined]],
] as const)('a session sends %s', async ([, token, later]) => {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 });
  onTestFinished(() => server.close());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const endpoint = { url: `http://127.0.0.1:${port}`, connect: () => connect(port, '127.0.0.1') };
  const session = new SessionClient(
    endpoint as Endpoint,
    { token, requireLeader: false },
    () => {},
  );
  onTestFinished(() => session.close());
  const begin = () => session.begin(1, EMPTY_BYTES, 0, { answered() {}, lost() {} });
  const id = begin();
  const [socket] = (await once(server, 'connection')) as [WebSocket];
  const tokensOfNextFrame = async () => {
    const [frame] = await once(socket, 'message');
    return decodeClientFrame(frame).sections.map(({ hello }) => hello?.token);
  };
  expect(await tokensOfNextFrame()).toEqual([token]);
  begin();
  begin();
  expect(await tokensOfNextFrame()).toEqual(later);
  session.cancel(id);
  expect(await tokensOfNextFrame()).toEqual([undefined]);
});
