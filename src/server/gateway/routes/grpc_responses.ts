import type { EtcdError } from '../../../shared/api/errors/error.ts';
import { trailersOf } from './grpc_web.ts';

/** What a frame of the member means for the client: whole messages with their prefixes, or none. */
interface Unsent {
  readonly chunks: Uint8Array[];
  readonly frameBytes: number;
}

/** The body of a relayed stream. It counts how much of the member's frames the client has taken. */
export class GrpcResponses {
  readonly body: ReadableStream<Uint8Array>;
  takenBytes = 0;
  readonly #unsent: Unsent[] = [];
  readonly #took: () => void;
  /** Null once the body is closed or cancelled. */
  #controller: ReadableStreamDefaultController<Uint8Array> | null = null;
  #isWanted = false;
  #isEnding = false;

  /** @param took `takenBytes` may have grown @param left the client reads no further */
  constructor(took: () => void, left: () => void) {
    this.#took = took;
    this.body = new ReadableStream<Uint8Array>(
      {
        start: (controller) => {
          this.#controller = controller;
        },
        pull: () => {
          this.#isWanted = true;
          this.#deliver();
        },
        cancel: () => {
          this.#controller = null;
          left();
          this.#unsent.length = 0;
        },
      },
      { highWaterMark: 0 },
    );
  }

  add(chunks: Uint8Array[], frameBytes: number): void {
    this.#unsent.push({ chunks, frameBytes });
    this.#deliver();
  }

  /** Forgets the messages that the client has not begun to read. */
  dropUnread(): void {
    this.#unsent.splice(1);
  }

  /** Ends the body after all messages. */
  end(error: EtcdError | null): void {
    this.#isEnding = true;
    this.add([trailersOf(error)], 0);
  }

  #deliver(): void {
    for (let next = this.#unsent[0]; next && this.#controller; next = this.#unsent[0]) {
      if (next.chunks.length > 0 && !this.#isWanted) break;
      const chunk = next.chunks.shift();
      if (chunk === undefined) {
        this.#unsent.shift();
        this.takenBytes += next.frameBytes;
      } else {
        this.#isWanted = false;
        this.#controller.enqueue(chunk);
      }
    }
    if (!this.#isEnding) return this.#took();
    if (this.#unsent.length > 0) return;
    this.#controller?.close();
    this.#controller = null;
  }
}
