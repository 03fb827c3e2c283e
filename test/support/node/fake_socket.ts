import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';

/** An in-memory connection. The test is the other end. */
export class FakeSocket extends Duplex {
  readonly #sent: (bytes: Buffer) => void;
  #isBlocked = false;
  #waiting: (() => void) | null = null;

  /** @param sent called with all bytes that the connection accepts */
  constructor(sent: (bytes: Buffer) => void) {
    super({ allowHalfOpen: false });
    this.#sent = sent;
    this.on('error', () => undefined);
  }

  /** For code that expects a real socket. */
  get socket(): Socket {
    return this as unknown as Socket;
  }

  /** Accepts no bytes until {@link release}. */
  block(): void {
    this.#isBlocked = true;
  }

  release(): void {
    this.#isBlocked = false;
    const take = this.#waiting;
    this.#waiting = null;
    take?.();
  }

  override _read(): void {}

  override _write(bytes: Buffer, _encoding: string, done: () => void): void {
    // Blocked bytes are copied only when they are accepted, which reveals a buffer reused too
    // early.
    const take = (): void => {
      this.#sent(Buffer.from(bytes));
      done();
    };
    if (this.#isBlocked) this.#waiting = take;
    else take();
  }
}
