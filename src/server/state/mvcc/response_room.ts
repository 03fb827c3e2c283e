import { ERRORS, EtcdError } from '../../../shared/api/errors/error.ts';
import type { KeyValue } from '../../../shared/api/gen/kv_pb.ts';
import { responseLimits } from '../../../shared/config/memory.ts';
import { Packer, payloadBytes } from './packed_key_values.ts';

/** What protobuf adds to a key at least, so that a full room proves a response too large. */
export const KEY_VALUE_BYTES_MIN = 10;

/**
 * The room for the response to one request. The member rejects a larger response, so nothing more
 * is read once it is full. Otherwise a range over all keys would fill the memory, and a transaction
 * with such a range that of every member, each time it applies the entry.
 */
export class ResponseRoom {
  readonly bytesMax: number;
  #bytes = 0;
  #keys = 0;
  #packer: Packer | null = null;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  /** No more than the size of the response in protobuf. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Whether the response has become too large. */
  get isExceeded(): boolean {
    return this.#bytes > this.bytesMax || this.#keys > responseLimits.keysMax;
  }

  /** Counts what the response already has. */
  add(bytes: number, keys = 1): void {
    this.#bytes += bytes;
    this.#keys += keys;
  }

  /** Counts a key. @returns what the response keeps of it */
  keep(kv: KeyValue): KeyValue {
    this.add(KEY_VALUE_BYTES_MIN + payloadBytes(kv));
    if (this.#keys <= responseLimits.unpackedKeysMax) return kv;
    this.#packer ??= new Packer();
    return this.#packer.pack(kv);
  }

  /** The member cannot complete the response. */
  exceed(): void {
    this.#bytes = Math.max(this.#bytes, this.bytesMax + 1);
  }

  /** The error for the client; null if the response fits. */
  refusal(isWrite: boolean): EtcdError | null {
    if (this.#bytes > this.bytesMax)
      return tooLarge(`${this.#bytes} vs. ${this.bytesMax}`, isWrite);
    return this.isExceeded ? tooLarge(`more than ${responseLimits.keysMax} keys`, isWrite) : null;
  }
}

export const RESPONSE_LOST = 'the request was done, and only its response is lost';

export function tooLarge(size: string, isWrite: boolean): EtcdError {
  const [code, text] = ERRORS.replyTooLarge;
  if (!isWrite) return new EtcdError(code, `${text} (${size}): use a limit`);
  const remedy = 'give its ranges a limit, and leave out prev_kv';
  return new EtcdError(code, `${text} (${size}): ${RESPONSE_LOST}; ${remedy}`).afterEffect();
}
