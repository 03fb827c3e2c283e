import type { KeyValue } from '../../../shared/api/gen/kv_pb.ts';
import { EMPTY_BYTES } from '../../../shared/lib/bytes.ts';

const BLOCK_BYTES = 64 * 1024;
/** Beside so many bytes, the objects of a message do not matter. */
const PACKED_BYTES_MAX = BLOCK_BYTES / 32;

/** A fifth of the memory of a message, whose buffers and bigints are objects of their own. */
class PackedKeyValue implements KeyValue {
  readonly lease: bigint;
  deadlineMs: bigint;
  readonly #block: Uint8Array;
  readonly #start: number;
  readonly #valueStart: number;
  readonly #end: number;
  readonly #createRevision: number;
  readonly #modRevision: number;
  readonly #version: number;

  constructor(kv: KeyValue, block: Uint8Array, start: number) {
    const { key, value } = kv;
    this.lease = kv.lease;
    this.deadlineMs = kv.deadlineMs;
    this.#block = block;
    this.#start = start;
    this.#valueStart = start + key.length;
    this.#end = this.#valueStart + value.length;
    this.#createRevision = Number(kv.createRevision);
    this.#modRevision = Number(kv.modRevision);
    this.#version = Number(kv.version);
    block.set(key, start);
    block.set(value, this.#valueStart);
  }

  get $typeName() {
    return 'mvccpb.KeyValue' as const;
  }

  get key(): Uint8Array {
    return this.#block.subarray(this.#start, this.#valueStart);
  }

  get value(): Uint8Array {
    return this.#block.subarray(this.#valueStart, this.#end);
  }

  get createRevision(): bigint {
    return BigInt(this.#createRevision);
  }

  get modRevision(): bigint {
    return BigInt(this.#modRevision);
  }

  get version(): bigint {
    return BigInt(this.#version);
  }
}

/** Copies the small keys and values of a long response into blocks that they share. */
export class Packer {
  #block: Uint8Array = EMPTY_BYTES;
  #used = 0;

  pack(kv: KeyValue): KeyValue {
    const bytes = payloadBytes(kv);
    if (bytes > PACKED_BYTES_MAX) return kv;
    const start = this.#reserve(bytes);
    return new PackedKeyValue(kv, this.#block, start);
  }

  packBytes(bytes: Uint8Array): Uint8Array {
    if (bytes.length > PACKED_BYTES_MAX) return bytes;
    const start = this.#reserve(bytes.length);
    this.#block.set(bytes, start);
    return this.#block.subarray(start, this.#used);
  }

  #reserve(bytes: number): number {
    if (this.#used + bytes > this.#block.length) {
      this.#block = new Uint8Array(BLOCK_BYTES);
      this.#used = 0;
    }
    this.#used += bytes;
    return this.#used - bytes;
  }
}

export function payloadBytes({ key, value }: KeyValue): number {
  return key.length + value.length;
}
