import { limits } from '../../../shared/config.ts';
import { BinaryReader } from '../../../shared/lib/binary.ts';
import { ALL_KEYS } from '../mvcc/key_range.ts';
import { BufferedTable } from '../store/buffered_table.ts';
import { cacheWithin } from '../store/generational_cache.ts';
import type { RowCodec } from '../store/row_codec.ts';
import type { TableStore } from '../store/table_store.ts';
import type { UndoLog } from '../store/undo_log.ts';

/** A simple token of a user. Only its digest is stored. */
export interface Token {
  readonly username: string;
  /** The index of the entry that created it, which is also the number at the end of the token. */
  readonly index: number;
  /** By the clock of the member that created or renewed it. */
  readonly expiresMs: number;
}

/** Read-only access to tokens. */
export type TokenReader = Pick<
  Tokens,
  'get' | 'isEmpty' | 'isCrowded' | 'hasExpired' | 'lastExpiryMs'
>;

const TOKEN_CODEC: RowCodec<Token> = {
  write: (writer, { username, index, expiresMs }) => {
    writer.text(username).varint(index).varint(expiresMs);
  },
  decode: (_key, row) => {
    const reader = new BinaryReader(row);
    return { username: reader.text(), index: reader.varint(), expiresMs: reader.varint() };
  },
  sizeOf: ({ username }) => 64 + username.length,
};

/** The valid simple tokens by SHA-256. They are replicated, so each works at every member. */
export class Tokens {
  readonly table: BufferedTable<Token>;

  constructor(store: TableStore, undoLog: UndoLog, cacheBytesMax: number) {
    this.table = new BufferedTable(
      store,
      'token',
      TOKEN_CODEC,
      undoLog,
      cacheWithin(cacheBytesMax),
    );
  }

  get(digest: Uint8Array): Token | null {
    return this.table.get(digest);
  }

  get isEmpty(): boolean {
    return this.table.count(ALL_KEYS) === 0;
  }

  /** Whether further logins could soon replace tokens that are in use. */
  get isCrowded(): boolean {
    return this.table.count(ALL_KEYS) >= limits.authTokensCrowd;
  }

  hasExpired(nowMs: number): boolean {
    for (const { expiresMs } of this.table.scan(ALL_KEYS)) if (expiresMs < nowMs) return true;
    return false;
  }

  /** When the last token expires; null if there is none. */
  get lastExpiryMs(): number | null {
    let last: number | null = null;
    for (const { expiresMs } of this.table.scan(ALL_KEYS)) last = Math.max(last ?? 0, expiresMs);
    return last;
  }

  /** Adds a token. When a user or the cluster has too many, the oldest are removed. */
  add(digest: Uint8Array, token: Token): void {
    const own = (other: Token) => other.username === token.username;
    this.#makeRoom(limits.authTokensPerUserMax, own);
    this.#makeRoom(limits.authTokensMax, () => true);
    this.table.set(digest.slice(), token, this.table.get(digest));
  }

  /** Extends a token at least to this time. @returns false when it does not exist */
  renew(digest: Uint8Array, expiresMs: number): boolean {
    const token = this.table.get(digest);
    if (token === null) return false;
    const later = Math.max(token.expiresMs, expiresMs);
    this.table.set(digest.slice(), { ...token, expiresMs: later }, token);
    return true;
  }

  removeExpired(nowMs: number): void {
    this.#remove(({ expiresMs }) => expiresMs < nowMs);
  }

  removeOf(username: string): void {
    this.#remove((token) => token.username === username);
  }

  removeAll(): void {
    this.#remove(() => true);
  }

  #makeRoom(countMax: number, counts: (token: Token) => boolean): void {
    const held = [...this.table.entries(ALL_KEYS)].filter(({ value }) => counts(value));
    held.sort((a, b) => a.value.index - b.value.index);
    const surplus = held.length + 1 - countMax;
    for (const { key, value } of held.slice(0, Math.max(0, surplus))) {
      this.table.set(key, null, value);
    }
  }

  #remove(isDue: (token: Token) => boolean): void {
    const due = [...this.table.entries(ALL_KEYS)].filter(({ value }) => isDue(value));
    for (const { key, value } of due) this.table.set(key, null, value);
  }
}
