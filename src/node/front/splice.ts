import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { closeSoon, reset } from './connection.ts';
import type { Endpoint } from './endpoints.ts';

/**
 * All connections read into this one buffer, and each read is copied out of it: a write to a slow
 * client still needs its bytes when the next read of any connection overwrites the buffer.
 */
const buffer = Buffer.allocUnsafe(64 * 1024);

/** The data of a client, divided. If there is a rest, no later byte passes either. */
export interface Passage {
  readonly passed: Buffer;
  readonly rest: Buffer | null;
}

/** Decides how much of a client's data passes to the server. */
export interface Gate {
  pass(bytes: Buffer): Passage;
  /**
   * Takes over the client's connection, paused, after the server has responded to everything that
   * passed.
   */
  stopped(rest: Buffer): void;
}

/**
 * Copies bytes between a client and a server until both have ended. A request with its response
 * costs 10 to 16 microseconds of CPU time.
 * @param first the bytes that the client has already sent
 */
export function splice(client: Duplex, to: Endpoint, gate: Gate, first?: Buffer): void {
  const passage = first && gate.pass(first);
  if (passage?.rest && passage.passed.length === 0) return gate.stopped(passage.rest);
  const callback = (length: number): boolean =>
    joined.toClient(Buffer.from(buffer.subarray(0, length)));
  const server = to.connect({ allowHalfOpen: true, onread: { buffer, callback } });
  const joined: Splice = new Splice(client, server, gate);
  if (passage) joined.toServer(passage);
  if (client.readableEnded) server.end();
}

/** A client's connection, joined to its own connection to the server. */
class Splice {
  readonly #client: Duplex;
  readonly #server: Socket;
  readonly #gate: Gate;
  readonly #onData = (bytes: Buffer): void => this.toServer(this.#gate.pass(bytes));
  readonly #onEnd = (): void => void this.#server.end();
  readonly #onDrain = (): void => void this.#server.resume();
  /** The client may have ended its side before it disconnected: only a reset tells the server. */
  readonly #onClose = (): void => reset(this.#server);
  readonly #onServerEnd = (): void => void this.#client.end();
  readonly #onServerDrain = (): void => void this.#client.resume();
  readonly #onServerClose = (): void => closeSoon(this.#client);

  constructor(client: Duplex, server: Socket, gate: Gate) {
    this.#client = client;
    this.#server = server;
    this.#gate = gate;
    client.on('data', this.#onData).on('end', this.#onEnd).on('close', this.#onClose);
    server.on('end', this.#onServerEnd).on('close', this.#onServerClose);
    // If the server is unreachable or disappears, the client sees a port without a listener.
    server.on('error', () => reset(client));
    client.resume();
  }

  /** @returns whether the client has room for more */
  toClient(bytes: Buffer): boolean {
    const hasRoom = this.#client.write(bytes);
    if (!hasRoom) this.#client.once('drain', this.#onDrain);
    return hasRoom;
  }

  toServer({ passed, rest }: Passage): void {
    const [client, server] = [this.#client, this.#server];
    const hasRoom = passed.length === 0 || server.write(passed);
    if (rest !== null) return this.#stop(rest);
    if (hasRoom) return;
    client.pause();
    server.once('drain', this.#onServerDrain);
  }

  /** The server responds to what it has received, and ends. Then the gate takes over the client. */
  #stop(rest: Buffer): void {
    const [client, server] = [this.#client, this.#server];
    client.pause().off('data', this.#onData).off('end', this.#onEnd);
    // While the bytes wait in the socket, it does not report the client's end, which would be lost.
    if (!client.readableEnded) client.unshift(rest);
    server.off('drain', this.#onServerDrain).off('end', this.#onServerEnd).end();
    server.once('end', () => {
      client.off('drain', this.#onDrain).off('close', this.#onClose);
      server.off('close', this.#onServerClose).destroy();
      this.#gate.stopped(client.read() ?? rest);
    });
  }
}
