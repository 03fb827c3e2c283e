import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { afterEach, expect, it } from 'vitest';
import { Endpoint } from './endpoints.ts';
import { splice } from './splice.ts';

const HOST = '127.0.0.1';
const CLIENTS = 12;
/** More than the sockets between the server and a client that does not read can hold. */
const ANSWER_BYTES = 5_000_000;

const closing: (() => void)[] = [];
afterEach(() => {
  for (const close of closing.splice(0)) close();
});

async function listen(accept: (socket: Socket) => void): Promise<number> {
  const sockets = new Set<Socket>();
  const server: Server = createServer({ allowHalfOpen: true }, (socket) => {
    sockets.add(socket);
    socket.on('error', () => undefined);
    accept(socket);
  });
  closing.push(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  server.listen(0, HOST);
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
}

/** Responds to each byte with many copies of it, in pieces of any size. */
function echo(socket: Socket): void {
  socket.once('data', ([byte = 0]) => {
    const answer = Buffer.alloc(ANSWER_BYTES, byte);
    for (let at = 0, bytes = 1; at < answer.length; at += bytes, bytes = (bytes * 7) % 100_003) {
      socket.write(answer.subarray(at, at + bytes));
    }
    socket.end();
  });
}

/** Whether a client receives its own response, and nothing else. */
async function isOwn(socket: Socket, byte: number): Promise<boolean> {
  const answer = Buffer.concat(await socket.toArray());
  return answer.equals(Buffer.alloc(ANSWER_BYTES, byte));
}

it('sends each client its own bytes, even if other clients read slowly', async () => {
  const server = new Endpoint(`http://${HOST}:${await listen(echo)}`);
  const port = await listen((socket) => splice(socket, server));
  const clients = Array.from({ length: CLIENTS }, (_, byte) => {
    const socket = connect({ host: HOST, port });
    closing.push(() => socket.destroy());
    socket.write(Buffer.of(byte));
    return { socket, byte, isSlow: byte % 4 === 0 };
  });
  const read = (isSlow: boolean): Promise<boolean[]> =>
    Promise.all(
      clients
        .filter((client) => client.isSlow === isSlow)
        .map(({ socket, byte }) => isOwn(socket, byte)),
    );
  expect(await read(false)).not.toContain(false);
  // The clients have read nothing before this.
  expect(await read(true)).not.toContain(false);
});
