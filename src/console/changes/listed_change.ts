import { indexKeyOf } from '../../browse/collections/layout.ts';
import { expiryOf } from '../../browse/history_page.ts';
import type { messages } from '../../client/index.ts';
import { EMPTY_BYTES, equalBytes, ownBytes } from '../../shared/lib/bytes.ts';

/** A longer value is read again when the user opens it. */
const KEPT_BYTES = 1_024;

/** A value, or the beginning of a long one: so thousands of them fit in memory. */
export interface Excerpt {
  readonly bytes: Uint8Array;
  /** The size of the whole value. */
  readonly size: number;
}

/** A key in two states. null: there was no such key. */
export interface KeyDifference {
  readonly key: Uint8Array;
  readonly before: Excerpt | null;
  readonly after: Excerpt | null;
  /** Whether the whole values are equal. */
  readonly isEqual: boolean;
  /** The deadline, if the key has expired. */
  readonly expiredMs?: number;
}

/** A change as the list keeps it. */
export interface ListedChange extends KeyDifference {
  readonly revision: number;
  /** 0: unknown. */
  readonly timeMs: number;
  readonly user: string;
}

export function excerptOf(value: Uint8Array): Excerpt {
  const bytes = value.length <= KEPT_BYTES ? value : value.slice(0, KEPT_BYTES);
  return { bytes: ownBytes(bytes), size: value.length };
}

export function isWhole({ bytes, size }: Excerpt): boolean {
  return bytes.length === size;
}

export function differenceOf(
  key: Uint8Array,
  before: Uint8Array | null,
  after: Uint8Array | null,
): KeyDifference {
  return {
    key: ownBytes(key),
    before: before && excerptOf(before),
    after: after && excerptOf(after),
    isEqual: before !== null && after !== null && equalBytes(before, after),
  };
}

/** Newest first. Within a revision the index keys come last, so that a record is what opens. */
export function listOf(changes: readonly messages.KeyChange[]): ListedChange[] {
  const rank = ({ key }: ListedChange) => Number(indexKeyOf(key) !== null);
  return changes.map(listed).sort((a, b) => b.revision - a.revision || rank(a) - rank(b));
}

function listed(change: messages.KeyChange): ListedChange {
  const { type, kv, prevKv, timeMs, user } = change;
  const { key = EMPTY_BYTES, value = EMPTY_BYTES, modRevision = 0 } = kv ?? {};
  const after = type === 'PUT' ? value : null;
  return {
    ...differenceOf(key, prevKv?.value ?? null, after),
    expiredMs: expiryOf(change),
    revision: modRevision,
    timeMs,
    user,
  };
}
