import { connect, type Socket } from 'node:net';

/** How much to read from the server at a time. */
const READ_BYTES = 64 * 1024;

/** Decides how much of a client's data passes to the server unchanged. */
export interface Gate {
  /** @returns how many of these bytes pass; if not all of them, no later byte will either */
  pass(bytes: Buffer): number;
  /**
   * Takes over the client's connection, paused, after the server has responded to everything that
   * passed.
   * @param rest the bytes that did not pass
   */
  stopped(client: Socket, rest: Buffer): void;
}

const OPEN_GATE: Gate = { pass: (bytes) => bytes.length, stopped: () => undefined };

/**
 * Copies bytes between a client and a server until both have ended. A request with its response
 * costs 10 to 16 microseconds of CPU time.
 */
export class TcpProxy {
  readonly #host: string;
  readonly #port: number;
  /**
   * All connections read into this one buffer, and each read is copied out of it: a write to a slow
   * client still needs its bytes when the next read of any connection overwrites the buffer.
   */
  readonly #buffer = Buffer.allocUnsafe(READ_BYTES);

  constructor(host: string, port: number) {
    this.#host = host;
    this.#port = port;
  }

  /**
   * @param first the bytes that the client has already sent
   * @param hasEnded the client will send no more
   */
  splice(client: Socket, first: Buffer | null = null, hasEnded = false, gate = OPEN_GATE): void {
    const passed = first === null ? 0 : gate.pass(first);
    if (first !== null && passed === 0) return gate.stopped(client, first);
    const server: Socket = connect({
      host: this.#host,
      port: this.#port,
      noDelay: true,
      allowHalfOpen: true,
      onread: {
        buffer: this.#buffer,
        callback: (length): boolean =>
          splice.toClient(Buffer.from(this.#buffer.subarray(0, length))),
      },
    });
    const splice: Splice = new Splice(client, server, gate);
    if (first !== null) splice.toServer(first, passed);
    if (hasEnded) server.end();
  }
}

/** A client's connection, joined to its own connection to the server. */
class Splice {
  readonly #client: Socket;
  readonly #server: Socket;
  readonly #gate: Gate;
  readonly #onData = (bytes: Buffer): void => this.toServer(bytes, this.#gate.pass(bytes));
  readonly #onEnd = (): void => void this.#server.end();
  readonly #onDrain = (): void => void this.#server.resume();
  /** The client may have ended its side before it disconnected: only a reset tells the server. */
  readonly #onClose = (): void => void this.#server.resetAndDestroy();
  readonly #onServerEnd = (): void => void this.#client.end();
  readonly #onServerDrain = (): void => void this.#client.resume();
  readonly #onServerClose = (): void => this.#client.destroySoon();

  constructor(client: Socket, server: Socket, gate: Gate) {
    this.#client = client;
    this.#server = server;
    this.#gate = gate;
    client.on('data', this.#onData).on('end', this.#onEnd).on('close', this.#onClose);
    server.on('end', this.#onServerEnd).on('close', this.#onServerClose);
    // If the server is unreachable or disappears, the client sees a port without a listener.
    server.on('error', () => client.resetAndDestroy());
    client.resume();
  }

  /** @returns whether the client has room for more */
  toClient(bytes: Buffer): boolean {
    const hasRoom = this.#client.write(bytes);
    if (!hasRoom) this.#client.once('drain', this.#onDrain);
    return hasRoom;
  }

  /** @param passed how many of the bytes go to the server */
  toServer(bytes: Buffer, passed: number): void {
    const [client, server] = [this.#client, this.#server];
    const hasRoom = passed === 0 || server.write(bytes.subarray(0, passed));
    if (passed < bytes.length) return this.#stop(bytes.subarray(passed));
    if (hasRoom) return;
    client.pause();
    server.once('drain', this.#onServerDrain);
  }

  /** The server responds to what it has received, and ends. Then the gate takes over the client. */
  #stop(rest: Buffer): void {
    const [client, server] = [this.#client, this.#server];
    client.pause().off('data', this.#onData).off('end', this.#onEnd);
    server.off('drain', this.#onServerDrain).off('end', this.#onServerEnd).end();
    server.once('end', () => {
      client.off('drain', this.#onDrain).off('close', this.#onClose);
      server.off('close', this.#onServerClose).destroy();
      this.#gate.stopped(client, rest);
    });
  }
}
