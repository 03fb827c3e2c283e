import { encodeBase64 } from '../../shared/api/base64.ts';
import type * as api from '../../shared/api/gen/messages.ts';
import { textOf, textOrNull } from '../../shared/lib/bytes.ts';
import type { KeySpace } from '../key_space.ts';
import { parseValue, type Validator, validated } from './typed_value.ts';

/** A key in JSON. Bytes that are not UTF-8 are null as text, and are given in base64 instead. */
export interface KeyValueJson extends Pick<KeyValue, 'createRevision' | 'modRevision' | 'version'> {
  /** The key as text. */
  readonly key: string | null;
  /** Present if the key is not text. */
  readonly keyBase64?: string;
  /** The value as text. */
  readonly value: string | null;
  /** Present if the value is not text. */
  readonly valueBase64?: string;
  /** The id of the lease in decimal digits, as `leaseById` takes it; "0" without a lease. */
  readonly lease: string;
  /** Present if the key has a deadline, and the read had `withDeadlines()`. */
  readonly expiresAt?: number;
}

/** One version of a key. */
export class KeyValue {
  /** The key. */
  readonly keyBytes: Uint8Array;
  /** The value; empty if the request was for keys only. */
  readonly valueBytes: Uint8Array;
  /** The revision at which the key was created. */
  readonly createRevision: number;
  /** The revision of the last change. */
  readonly modRevision: number;
  /** The number of puts since the key was created. */
  readonly version: number;
  /** The id of the lease to which the key is attached, or 0n. */
  readonly lease: bigint;
  /** When the key expires, in milliseconds since 1970. It needs `withDeadlines()`. */
  declare readonly expiresAt?: number;

  constructor(kv: api.KeyValue, space: KeySpace) {
    this.keyBytes = space.local(kv.key);
    this.valueBytes = kv.value;
    this.createRevision = kv.createRevision;
    this.modRevision = kv.modRevision;
    this.version = kv.version;
    this.lease = kv.lease;
    if (kv.deadlineMs) this.expiresAt = kv.deadlineMs;
  }

  /** The key, as text. */
  get key(): string {
    return textOf(this.keyBytes);
  }

  /** The value, as text. */
  string(): string {
    return textOf(this.valueBytes);
  }

  /** The value, parsed as JSON. Nothing checks its type. @throws EtcdValueError */
  json<T = unknown>(): T;
  /** The value, parsed as JSON, as the validator returns it. @throws EtcdValueError */
  json<T>(validator: Validator<unknown, T>): Promise<T>;
  json<T>(validator?: Validator<unknown, T>): unknown {
    if (validator === undefined) return parseValue(this.key, this.string());
    return (async () => validated(this.key, this.string(), validator))();
  }

  /** The value as a number; NaN if it is not a number. */
  number(): number {
    const text = this.string();
    return text.trim() === '' ? Number.NaN : Number(text);
  }

  /** What `JSON.stringify` and `Response.json` make of the key. */
  toJSON(): KeyValueJson {
    const { keyBytes, valueBytes, createRevision, modRevision, version, lease } = this;
    const [key, value] = [textOrNull(keyBytes), textOrNull(valueBytes)];
    return {
      key,
      ...(key === null && { keyBase64: encodeBase64(keyBytes) }),
      value,
      ...(value === null && { valueBase64: encodeBase64(valueBytes) }),
      createRevision,
      modRevision,
      version,
      lease: String(lease),
      ...(this.expiresAt !== undefined && { expiresAt: this.expiresAt }),
    };
  }
}
