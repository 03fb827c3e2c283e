import { EtcdError } from '../../../shared/api/errors/error.ts';
import { limits } from '../../../shared/config.ts';
import type { MemberEnvironment } from '../environment.ts';

type Clock = Pick<MemberEnvironment, 'nowMs' | 'setTimer'>;

/** A large response while it is sent. It ends by itself if its client stops reading. */
export class Pieces {
  /** The size of the response in protobuf. */
  readonly bytes: number;
  readonly #release: () => void;
  readonly #clock: Clock;
  /** Holds the response; null after the end. */
  #source: Iterator<Uint8Array> | null;
  #takenMs: number;
  #cancelCheck = () => {};

  /** @param release called once, when the response needs no more memory */
  constructor(source: Iterator<Uint8Array>, bytes: number, release: () => void, clock: Clock) {
    this.#source = source;
    this.bytes = bytes;
    this.#release = release;
    this.#clock = clock;
    this.#takenMs = clock.nowMs();
    this.#checkLater();
  }

  /** The next piece; null after the last. @throws EtcdError if the client has come too late */
  next(): Uint8Array | null {
    if (this.#source === null) throw EtcdError.of('slowClient');
    this.#takenMs = this.#clock.nowMs();
    const { done, value } = this.#source.next();
    if (!done) return value;
    this.close();
    return null;
  }

  /** Drops what is left of the response. */
  close(): void {
    if (this.#source === null) return;
    this.#source = null;
    this.#cancelCheck();
    this.#release();
  }

  /** The pieces as a byte stream, the only kind that RPC carries. */
  stream(): ReadableStream<Uint8Array> {
    return new ReadableStream({
      type: 'bytes',
      pull: (controller) => {
        const piece = this.next();
        if (piece !== null) return controller.enqueue(piece);
        controller.close();
        controller.byobRequest?.respond(0);
      },
      cancel: () => this.close(),
    });
  }

  #checkLater(): void {
    this.#cancelCheck = this.#clock.setTimer(() => {
      if (this.#clock.nowMs() - this.#takenMs >= limits.streamStallMs) this.close();
      if (this.#source !== null) this.#checkLater();
    }, limits.streamSweepMs);
  }
}
