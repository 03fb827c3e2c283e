import { randomInt } from 'node:crypto';
import { rmSync } from 'node:fs';
import { createServer } from 'node:net';
import type { Address } from '../common/listen_url.ts';
import { StartError, systemCode } from '../common/start_error.ts';

export const HOST = '127.0.0.1';
const portMax = 65_535;
/** etcd's Procfile uses 2379, 22379 and 32379; further members continue the pattern. */
const offsets = [0, 20_000, 30_000, 40_000, 50_000];

/**
 * The client ports of `size` members. If the Procfile's pattern exceeds 65535, the ports are
 * consecutive.
 * @throws StartError when these do not fit either
 */
export function planPorts(first: number, size: number): number[] {
  const spread = offsets.slice(0, size).map((offset) => first + offset);
  if (spread.length === size && spread.every((port) => port <= portMax)) return spread;
  if (first + size - 1 > portMax) {
    throw new StartError(
      `${size} ports from ${first} do not fit below ${portMax + 1}; choose a lower --port`,
    );
  }
  return Array.from({ length: size }, (_, i) => first + i);
}

/**
 * The members' own ports beside the client ports. Each is the next port, like etcd's 2380; if the
 * client ports are consecutive, the members' ports follow after the last one.
 * @throws StartError when they do not fit
 */
export function planPeerPorts(ports: readonly number[]): number[] {
  const isDense = ports.some((port) => ports.includes(port + 1));
  const planned = ports.map((port) => port + (isDense ? ports.length : 1));
  if (planned.every((port) => port <= portMax)) return planned;
  throw new StartError(
    `the members' own ports, ${planned.join(', ')}, do not fit below ${portMax + 1}; ` +
      'choose a lower --port, or --grpc=false, which needs none',
  );
}

/** Whether no process listens on the port. */
export function portIsFree(port: number, host: string = HOST): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once('error', (error) => {
      if (systemCode(error) === 'EADDRINUSE') resolve(false);
      else reject(new StartError(`cannot listen on ${host}:${port}: ${error.message}`));
    });
    server.listen({ host, port, exclusive: true }, () => server.close(() => resolve(true)));
  });
}

/** Removes the Unix sockets that an ended process has left, which would block their addresses. */
export function freeSockets(addresses: readonly Address[]): void {
  for (const at of addresses) if ('path' in at) rmSync(at.path, { force: true });
}

/** The range in which {@link freePort} searches, above all ports that fetch refuses. */
const searched = { first: 10_100, count: 10_000 };
const triesMax = 100;

/**
 * A random free port below the range that the system assigns to outgoing connections. One of those
 * could take the port before the member listens on it, or while the member restarts.
 * @throws StartError when the search finds none
 */
export async function freePort(): Promise<number> {
  for (let tries = 0; tries < triesMax; tries++) {
    const port = searched.first + randomInt(searched.count);
    if (await portIsFree(port)) return port;
  }
  const last = searched.first + searched.count - 1;
  throw new StartError(`found no free port between ${searched.first} and ${last}`);
}
