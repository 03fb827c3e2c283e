import { messageTooLarge } from '../../../shared/api/errors/error_body.ts';
import { limits } from '../../../shared/config.ts';
import { concatBytes, textOf } from '../../../shared/lib/bytes.ts';

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const OPENING = new Set([0x7b, 0x5b]);
const CLOSING = new Set([0x7d, 0x5d]);
/** The bytes of literals, numbers and strings. The cutter cannot see where such a value ends. */
const OTHER_VALUES = new Set([...'truefalsn-+.E0123456789"'].map((each) => each.charCodeAt(0)));

/**
 * Splits a body that arrives in chunks after each complete JSON object. It does not validate them:
 * text that cannot be JSON is passed on at once, and the decoder rejects it.
 */
export class MessageCutter {
  #kept: Uint8Array[] = [];
  #keptBytes = 0;
  #depth = 0;
  #isText = false;
  #isEscaped = false;

  /** @returns the messages that are complete, or null. @throws EtcdError for a message too large */
  push(piece: Uint8Array): string | null {
    const end = this.#endIn(piece);
    if (end === 0) {
      this.#keep(piece);
      return null;
    }
    const whole = textOf(concatBytes([...this.#kept, piece.subarray(0, end)]));
    this.#kept = [];
    this.#keptBytes = 0;
    if (end < piece.length) this.#keep(piece.subarray(end));
    return whole;
  }

  /** The incomplete rest, after the last chunk. */
  rest(): string {
    return textOf(concatBytes(this.#kept));
  }

  #keep(piece: Uint8Array): void {
    this.#kept.push(piece);
    this.#keptBytes += piece.length;
    if (this.#keptBytes > limits.bodyBytesMax) throw messageTooLarge(this.#keptBytes);
  }

  /** The offset after the last object that ends in the chunk, or 0. */
  #endIn(piece: Uint8Array): number {
    let end = 0;
    for (let i = 0; i < piece.length; i++) {
      const byte = piece[i] as number;
      if (this.#isText) {
        if (this.#isEscaped) this.#isEscaped = false;
        else if (byte === BACKSLASH) this.#isEscaped = true;
        else if (byte === QUOTE) this.#isText = false;
      } else if (OPENING.has(byte)) {
        this.#depth++;
      } else if (CLOSING.has(byte)) {
        this.#depth--;
        if (this.#depth <= 0) end = i + 1;
      } else if (this.#depth <= 0 && byte > 0x20 && !OTHER_VALUES.has(byte)) {
        return piece.length;
      } else {
        this.#isText = byte === QUOTE;
      }
    }
    return end;
  }
}
