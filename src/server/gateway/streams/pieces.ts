import { messageTooLarge } from '../../../shared/api/errors/error_body.ts';
import { textOf } from '../../../shared/lib/bytes.ts';
import { type BodyBounds, beforeDeadline, declaredBytes, refuseLarger } from '../http/body.ts';

type Reader = ReadableStreamDefaultReader<Uint8Array>;

/**
 * Reads the body of a method that takes a stream of requests. A client may send them over a long
 * time, and each takes effect when it arrives. Most clients send all at once; then the body is
 * text.
 * @throws EtcdError if the body is too large, or nothing of it arrives in time
 */
export async function readPieces(
  request: Request,
  bounds: BodyBounds,
): Promise<string | PiecewiseBody> {
  const declared = declaredBytes(request);
  if (declared !== null) refuseLarger(declared, bounds);
  if (request.body === null) return '';
  const reader: Reader = request.body.getReader();
  const giveUp = (): void => void reader.cancel().catch(() => {});
  const { done, value } = await beforeDeadline(reader.read(), bounds.timeoutMs, giveUp);
  if (done) return '';
  if (value.length === declared) return textOf(value);
  return new PiecewiseBody(reader, value, bounds.bytesMax);
}

/**
 * A body that is forwarded while it arrives. The bytes are kept until a member accepts the call, so
 * that another member can receive the body from the beginning.
 */
export class PiecewiseBody {
  /** The first piece, as text. */
  readonly start: string;
  readonly #reader: Reader;
  readonly #bytesMax: number;
  readonly #pieces = new Map<number, Promise<Uint8Array | null>>();
  #keptBytes: number;
  /** The body of the member that has accepted the call. */
  #accepted: ReadableStream | null = null;

  constructor(reader: Reader, first: Uint8Array, bytesMax: number) {
    this.start = textOf(first);
    this.#reader = reader;
    this.#bytesMax = bytesMax;
    this.#keptBytes = first.length;
    this.#pieces.set(0, Promise.resolve(first));
  }

  /** Returns the entire body for one member. */
  open(): ReadableStream<Uint8Array> {
    let next = 0;
    const body: ReadableStream<Uint8Array> = new ReadableStream<Uint8Array>({
      pull: async (controller) => {
        // A silent member may still be reading when another one has accepted the call.
        if (this.#accepted !== null && this.#accepted !== body) return controller.close();
        const piece = await this.#piece(next);
        if (this.#accepted === body) this.#pieces.delete(next);
        next++;
        if (piece === null) controller.close();
        else controller.enqueue(piece);
      },
      cancel: async () => {
        if (this.#accepted === body) await this.#reader.cancel();
      },
    });
    return body;
  }

  /** The member with this body has accepted the call, so no other member needs its own. */
  accepted(body: ReadableStream): void {
    this.#accepted = body;
  }

  #piece(number: number): Promise<Uint8Array | null> {
    const known = this.#pieces.get(number);
    if (known !== undefined) return known;
    const piece = this.#read();
    this.#pieces.set(number, piece);
    return piece;
  }

  async #read(): Promise<Uint8Array | null> {
    const { done, value } = await this.#reader.read();
    if (done) return null;
    this.#keptBytes += value.length;
    // The member has already rejected a single message of this size.
    if (this.#accepted === null && this.#keptBytes > 2 * this.#bytesMax) {
      throw messageTooLarge(this.#keptBytes);
    }
    return value;
  }
}
