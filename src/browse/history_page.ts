import type { messages } from '../client/index.ts';

/** The changes of keys, newest first. */

export interface HistoryRequest {
  /** The oldest revision to read; 0: the oldest that is kept. */
  readonly minRevision: number;
  /** The newest revision to read. */
  readonly maxRevision: number;
}

export interface HistoryPage {
  /** All changes of the keys from `maxRevision` down to the one after `nextRevision`. */
  readonly changes: readonly messages.KeyChange[];
  /** The next page begins here; 0: this was the last one. */
  readonly nextRevision: number;
  /** The revision of the last compaction; 0: none. */
  readonly compactRevision: number;
}

/** Reads a page, which may have few changes or none although more follow. */
export type ReadHistory = (request: HistoryRequest, signal: AbortSignal) => Promise<HistoryPage>;

/**
 * The deadline at which a key has expired, or 0 for any other change. No client can delete a key
 * after its deadline: the cluster does so first, when a request meets the key or a sweep finds it.
 */
export function expiryOf({ type, prevKv, timeMs, user }: messages.KeyChange): number {
  const deadlineMs = prevKv?.deadlineMs ?? 0;
  return type === 'DELETE' && user === '' && deadlineMs <= timeMs ? deadlineMs : 0;
}

/** An undo needs the state before its revision, and revision 1 is the empty store. */
export function oldestUndoable(compactRevision: number): number {
  return Math.max(1, compactRevision) + 1;
}
