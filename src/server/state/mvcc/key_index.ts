import { crc32c } from '../../../shared/lib/crc32c.ts';
import type { KeyVersion } from './key_version.ts';

/** The part of a version that a put needs to replace it, and a get to find its value. */
export type KeyMeta = Pick<
  KeyVersion,
  'createRevision' | 'modRevision' | 'sub' | 'version' | 'lease' | 'isApart'
>;

/** The complete version, if it is one. */
export function fullVersion(version: KeyMeta | KeyVersion | null): KeyVersion | null {
  return version !== null && 'value' in version ? version : null;
}

/** The same version without its value. */
export function metaOf(version: KeyVersion): KeyMeta {
  const { createRevision, modRevision, sub, lease, isApart } = version;
  return { createRevision, modRevision, sub, version: version.version, lease, isApart };
}

/** The offset of the next entry in the chain. */
const NEXT = 0;
const KEY_BYTES = 4;
const SUB = 6;
const VERSION = 8;
const CREATE_REVISION = 12;
const MOD_REVISION = 18;
const KEY = 24;

/** Added to the position within the revision when the table value has the version. */
const IS_APART = 0x8000;

/** Most of the clusters that share an isolate have few keys. */
const FIRST_BYTES = 4 * 1024;
/** Up to this size of the ring, its entries are distributed again as it grows. */
const REDISTRIBUTED_BYTES = 64 * 1024;
/** The approximate size of an entry and its place in a chain. */
const ENTRY_BYTES = 48;
/** Longer chains are cut, because keys with equal checksums are easy to make. */
const CHAIN_MAX = 16;
/** Offsets start at 1, because 0 in unwritten memory means none. */
const START = 1;
const NONE = 0;

/**
 * The latest versions of as many keys as fit, so that a put need not read what it replaces; etcd
 * keeps all keys in memory for this (its keyIndex). Two buffers hold them, at no cost to garbage
 * collection: a ring of entries, in which new ones overwrite the oldest, and the heads of the
 * chains of entries with equal checksums.
 *
 * Versions with a lease have no entry, and must be read.
 */
export class KeyIndex {
  readonly #bytesMax: number;
  /** Offsets of entries, or NONE. */
  #chains = new Int32Array(1);
  #bytes = new Uint8Array(0);
  #view = new DataView(this.#bytes.buffer);
  /** The oldest entry. */
  #tail = START;
  /** Where the next entry goes. */
  #head = START;
  /** Where the part after the tail ends and the ring wraps around; NONE if it does not wrap. */
  #end = NONE;

  /** @param bytesMax the limit of the ring, which grows as it fills */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get(key: Uint8Array): KeyMeta | null {
    const view = this.#view;
    let at = this.#chains[this.#chainOf(crc32c(key))] as number;
    while (at !== NONE) {
      if (this.#isOf(at, key)) {
        const sub = view.getUint16(at + SUB);
        return {
          createRevision: this.#revisionAt(at + CREATE_REVISION),
          modRevision: this.#revisionAt(at + MOD_REVISION),
          sub: sub & ~IS_APART,
          version: view.getUint32(at + VERSION),
          lease: 0n,
          isApart: (sub & IS_APART) !== 0,
        };
      }
      at = view.getInt32(at + NEXT);
    }
    return null;
  }

  /** Stores the latest version of a key. */
  set(key: Uint8Array, summary: KeyMeta): void {
    const checksum = crc32c(key);
    const chain = this.#chainOf(checksum);
    if (!fits(key, summary) || key.length + KEY > this.#bytesMax / 2) {
      this.#drop(chain, key);
      return;
    }
    const at = this.#find(chain, key);
    this.#write(at === NONE ? this.#append(checksum, key) : at, summary);
  }

  delete(key: Uint8Array): void {
    this.#drop(this.#chainOf(crc32c(key)), key);
  }

  #chainOf(checksum: number): number {
    return checksum & (this.#chains.length - 1);
  }

  /** Finds the entry of a key. Cuts a chain that has become too long. */
  #find(chain: number, key: Uint8Array): number {
    const view = this.#view;
    let at = this.#chains[chain] as number;
    for (let length = 1; at !== NONE; length++) {
      if (this.#isOf(at, key)) return at;
      if (length === CHAIN_MAX) view.setInt32(at + NEXT, NONE);
      at = view.getInt32(at + NEXT);
    }
    return NONE;
  }

  #drop(chain: number, key: Uint8Array): void {
    const at = this.#find(chain, key);
    if (at !== NONE) this.#unlink(chain, at);
  }

  /** @returns the offset of a new entry, to be filled in */
  #append(checksum: number, key: Uint8Array): number {
    const at = this.#room(KEY + key.length);
    // Not earlier, because making room may have changed the chains.
    const chain = this.#chainOf(checksum);
    this.#view.setUint16(at + KEY_BYTES, key.length);
    this.#bytes.set(key, at + KEY);
    this.#view.setInt32(at + NEXT, this.#chains[chain] as number);
    this.#chains[chain] = at;
    this.#head = at + KEY + key.length;
    return at;
  }

  #write(at: number, { createRevision, modRevision, sub, version, isApart }: KeyMeta): void {
    const view = this.#view;
    view.setUint16(at + SUB, isApart ? sub | IS_APART : sub);
    view.setUint32(at + VERSION, version);
    this.#setRevision(at + CREATE_REVISION, createRevision);
    this.#setRevision(at + MOD_REVISION, modRevision);
  }

  /** Finds free space: the ring grows, or the oldest entries are dropped. */
  #room(bytes: number): number {
    for (;;) {
      if (this.#end === NONE) {
        if (this.#head + bytes <= this.#bytes.length) return this.#head;
        if (this.#bytes.length < this.#bytesMax) {
          this.#grow();
        } else {
          this.#end = this.#head;
          this.#head = START;
        }
      } else {
        if (this.#head + bytes <= this.#tail) return this.#head;
        this.#evict();
      }
    }
  }

  #grow(): void {
    const length = Math.min(Math.max(2 * this.#bytes.length, FIRST_BYTES), this.#bytesMax);
    const larger = new Uint8Array(length);
    larger.set(this.#bytes);
    this.#bytes = larger;
    this.#view = new DataView(larger.buffer);
    const chains = chainsFor(length <= REDISTRIBUTED_BYTES ? length : this.#bytesMax);
    if (chains > this.#chains.length) this.#distribute(chains);
  }

  /** Distributes the entries over more chains. */
  #distribute(chains: number): void {
    const heads = this.#chains;
    const view = this.#view;
    this.#chains = new Int32Array(chains);
    for (const head of heads) {
      for (let at = head; at !== NONE; ) {
        const next = view.getInt32(at + NEXT);
        const chain = this.#chainOf(this.#checksumAt(at));
        view.setInt32(at + NEXT, this.#chains[chain] as number);
        this.#chains[chain] = at;
        at = next;
      }
    }
  }

  #evict(): void {
    const at = this.#tail;
    const end = this.#endOf(at);
    this.#unlink(this.#chainOf(this.#checksumAt(at)), at);
    this.#tail = end;
    if (end < this.#end) return;
    this.#tail = START;
    this.#end = NONE;
  }

  #endOf(at: number): number {
    return at + KEY + this.#view.getUint16(at + KEY_BYTES);
  }

  #checksumAt(at: number): number {
    return crc32c(this.#bytes, 0, at + KEY, this.#endOf(at));
  }

  /** Does nothing when the entry is no longer in a chain. */
  #unlink(chain: number, entry: number): void {
    const view = this.#view;
    const next = view.getInt32(entry + NEXT);
    let at = this.#chains[chain] as number;
    if (at === entry) this.#chains[chain] = next;
    while (at !== NONE && at !== entry) {
      const after = view.getInt32(at + NEXT);
      if (after === entry) view.setInt32(at + NEXT, next);
      at = after;
    }
  }

  #isOf(at: number, key: Uint8Array): boolean {
    const { length } = key;
    if (this.#view.getUint16(at + KEY_BYTES) !== length) return false;
    const bytes = this.#bytes;
    const start = at + KEY;
    // Backwards, because many keys share a prefix.
    for (let i = length - 1; i >= 0; i--) if (bytes[start + i] !== key[i]) return false;
    return true;
  }

  /** Revisions take six bytes. */
  #revisionAt(at: number): number {
    return this.#view.getUint16(at) * 2 ** 32 + this.#view.getUint32(at + 2);
  }

  #setRevision(at: number, revision: number): void {
    this.#view.setUint16(at, revision / 2 ** 32);
    this.#view.setUint32(at + 2, revision);
  }
}

/**
 * The chains for a ring of this size. A large index gets all of them at once, because distributing
 * its entries again would take long.
 */
function chainsFor(bytes: number): number {
  return 2 ** Math.ceil(Math.log2(Math.max(bytes / ENTRY_BYTES, 2)));
}

/** Whether the version fits in an entry, as nearly all do. */
function fits(key: Uint8Array, { modRevision, sub, version, lease }: KeyMeta): boolean {
  const numbersFit = sub < IS_APART && version < 2 ** 32 && modRevision < 2 ** 48;
  return lease === 0n && numbersFit && key.length < 2 ** 16;
}
