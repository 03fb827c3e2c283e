import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { HOST } from '../../src/node/supervisor/ports.ts';

/** A proxy in front of a server that delays all bytes, and counts sequential round trips. */
export interface Distance {
  readonly url: string;
  /** The longest chain of requests in which each began after the response to the one before. */
  readonly trips: () => number;
  close(): void;
}

export async function startDistance(url: string, roundTripMs: number): Promise<Distance> {
  const later = (work: () => void) =>
    roundTripMs > 0 ? setTimeout(work, roundTripMs / 2) : work();
  const link = (from: Socket, to: Socket) =>
    from.on('error', () => {}).on('close', () => later(() => to.end()));
  let trips = 0;
  const proxy = createServer({ noDelay: true }, (client) => {
    const server = connect({ host: HOST, port: Number(new URL(url).port), noDelay: true });
    /** The place in its chain of the request that this connection has open. */
    let place = 0;
    link(client, server).on('data', (bytes) => {
      place ||= trips + 1;
      later(() => server.write(bytes));
    });
    link(server, client).on('data', (bytes) =>
      later(() => {
        [trips, place] = [Math.max(trips, place), 0];
        client.write(bytes);
      }),
    );
  });
  await once(proxy.listen(0, HOST), 'listening');
  const { port } = proxy.address() as AddressInfo;
  return { url: `http://${HOST}:${port}`, trips: () => trips, close: () => void proxy.close() };
}
