import type { Idempotency } from '../../../shared/api/gen/command_pb.ts';
import { idempotencyLimits } from '../../../shared/config/idempotency.ts';
import { BinaryReader, BinaryWriter } from '../../../shared/lib/binary.ts';
import { EMPTY_BYTES } from '../../../shared/lib/bytes.ts';
import type { Row, TableStore } from '../store/table_store.ts';
import { type LogItem, later, type Moment, NEVER, PackedLog } from './packed_log.ts';

/** What the record has of a write. */
export interface Recorded {
  readonly fingerprint: Uint8Array;
  /** The revision of the store after the write. */
  readonly revision: number;
  /** Null if the result was too large, or later ones have displaced it. */
  readonly result: Uint8Array | null;
}

/** The length of the fingerprint of a request. */
export const FINGERPRINT_BYTES = 8;

/** Where the result of a write is. */
const INLINE = 0;
const APART = 1;
const NOWHERE = 2;
/** Added to that for a write that had an effect without a revision of its own: a lease grant. */
const UNNUMBERED = 4;

const FORGOTTEN_KEY = Uint8Array.of(0);

/** Shares of `bytesMax`. Both logs of keys have one together. */
const SHARE = {
  keys: 3 / 4,
  repeats: 1 / 8,
  recentRepeats: 1 / 2,
  results: 1 / 4,
  result: 1 / 16,
} as const;

interface Logs {
  /** Writes that their first attempt has applied. */
  readonly firsts: PackedLog;
  /**
   * Writes that a repeat has applied. Their first attempt may still arrive, and nothing but its key
   * would stop it. So no load displaces a recent one: the record rather refuses further repeats.
   */
  readonly repeats: PackedLog;
  /** The results that are too large to stand beside their keys. */
  readonly results: PackedLog;
}

/**
 * The idempotency keys of recent writes, with their results (Raft thesis §6.3). Only commands
 * change the record, by the time and the size that they carry, so it is the same on all members
 * and needs no timer. A member reads its rows when it first needs them.
 *
 * Under load the record drops keys before their time. It then knows up to which revision it has
 * forgotten writes, and a repeat says before which revision its first attempt cannot have been.
 */
export class IdempotencyRecord {
  readonly #store: TableStore;
  #loaded: Logs | null = null;
  /** The newest write whose key may be missing; null before the row is read. */
  #forgotten: Moment | null = null;
  #isForgottenChanged = false;
  /** The next flush deletes the rows that the store has. */
  #isCleared = false;
  #unflushedBytes = 0;

  constructor(store: TableStore) {
    this.#store = store;
  }

  get unflushedBytes(): number {
    return this.#unflushedBytes;
  }

  /**
   * The earlier write with this key. `forgotten`: the request is a repeat, and the record cannot
   * rule out that its first attempt was applied, or will be.
   */
  find({ digest, since, bytesMax }: Idempotency, timeMs: number): Recorded | 'forgotten' | null {
    const { firsts, repeats } = this.#logs;
    const item = newer(firsts.get(digest), repeats.get(digest));
    if (item && item.timeMs >= timeMs - idempotencyLimits.keepMs) return this.#read(digest, item);
    if (since === 0n) return null;
    if (item && item.revision > since) return 'forgotten';
    const recentMs = timeMs - idempotencyLimits.doubtMs;
    const isFull = repeats.bytes >= SHARE.recentRepeats * bytesMax;
    if (isFull && !repeats.hasRowBefore(recentMs)) return 'forgotten';
    const forgotten = this.#newestForgotten;
    const isRecent = forgotten.timeMs >= recentMs;
    return isRecent && forgotten.revision > since ? 'forgotten' : null;
  }

  /** A revision that the store had reached when a write of that time or before was applied. */
  revisionAt(timeMs: number): number {
    // An unnumbered write is recorded with the next revision.
    return Math.max(0, this.#logs.firsts.revisionAt(timeMs) - 1);
  }

  /** The size of the largest result that the record keeps. */
  static resultBytesMax({ bytesMax }: Pick<Idempotency, 'bytesMax'>): number {
    return Math.max(idempotencyLimits.inlineResultBytesMax, SHARE.result * bytesMax);
  }

  /**
   * @param result null if it is too large
   * @param isUnnumbered the write has had an effect, and has not raised the revision
   */
  add(key: Idempotency, at: Moment, result: Uint8Array | null, isUnnumbered: boolean): void {
    const { digest, fingerprint, since, bytesMax } = key;
    const { firsts, repeats, results } = this.#logs;
    const { timeMs } = at;
    // A write counts as later than every revision that its client can have seen before it.
    const revision = at.revision + Number(isUnnumbered);
    const isInline = result !== null && result.length <= idempotencyLimits.inlineResultBytesMax;
    const inline = isInline ? result : EMPTY_BYTES;
    const body = new Uint8Array(FINGERPRINT_BYTES + 1 + inline.length);
    body.set(fingerprint);
    body[FINGERPRINT_BYTES] =
      (isInline ? INLINE : result ? APART : NOWHERE) + (isUnnumbered ? UNNUMBERED : 0);
    body.set(inline, FINGERPRINT_BYTES + 1);
    const [log, share] = since === 0n ? [firsts, SHARE.keys] : [repeats, SHARE.repeats];
    this.#unflushedBytes += log.add(digest, { timeMs, revision, body }, share * bytesMax);
    if (result !== null && !isInline) {
      const item = { timeMs, revision, body: result };
      this.#unflushedBytes += results.add(digest, item, SHARE.results * bytesMax);
    }
    const expiredMs = timeMs - idempotencyLimits.keepMs;
    const recentMs = timeMs - idempotencyLimits.doubtMs;
    this.forget(repeats.trim(SHARE.repeats * bytesMax, expiredMs, recentMs));
    this.forget(firsts.trim(SHARE.keys * bytesMax - repeats.bytes, expiredMs));
    results.trim(SHARE.results * bytesMax, expiredMs);
  }

  /** The record may lack the keys of writes up to that moment. */
  forget(moment: Moment | null): void {
    if (moment === null) return;
    this.#forgotten = later(this.#newestForgotten, moment);
    this.#isForgottenChanged = true;
  }

  /** The repeats of the recorded writes will have other digests, and must not pass for new. */
  disown(): void {
    const { firsts, repeats } = this.#logs;
    if (firsts.bytes + repeats.bytes > 0) this.forget(later(firsts.newest, repeats.newest));
  }

  /** Removes everything, for a release that does not know the table. */
  clear(): void {
    this.#loaded = logsOf(null);
    this.#forgotten = NEVER;
    this.#isForgottenChanged = false;
    this.#isCleared = true;
  }

  flush(): void {
    if (this.#isCleared) this.#store.clear('idempotency');
    if (this.#isForgottenChanged) this.#store.put('idempotency', [this.#forgottenRow]);
    for (const log of Object.values(this.#loaded ?? {})) log.flush(this.#store);
    this.#isCleared = false;
    this.#isForgottenChanged = false;
    this.#unflushedBytes = 0;
  }

  get #logs(): Logs {
    this.#loaded ??= logsOf(this.#store);
    return this.#loaded;
  }

  get #newestForgotten(): Moment {
    if (this.#forgotten !== null) return this.#forgotten;
    const row = this.#store.get('idempotency', FORGOTTEN_KEY);
    const reader = row && new BinaryReader(row);
    this.#forgotten = reader ? { timeMs: reader.varint(), revision: reader.varint() } : NEVER;
    return this.#forgotten;
  }

  get #forgottenRow(): Row {
    const { timeMs, revision } = this.#newestForgotten;
    return {
      key: FORGOTTEN_KEY,
      value: new BinaryWriter().varint(timeMs).varint(revision).finish(),
    };
  }

  #read(digest: Uint8Array, { revision, body }: LogItem): Recorded {
    const flags = body[FINGERPRINT_BYTES] as number;
    const where = flags % UNNUMBERED;
    const apart = where === APART ? (this.#logs.results.get(digest)?.body ?? null) : null;
    return {
      fingerprint: body.subarray(0, FINGERPRINT_BYTES),
      revision: revision - Number(flags >= UNNUMBERED),
      result: where === INLINE ? body.subarray(FINGERPRINT_BYTES + 1) : apart,
    };
  }
}

function logsOf(store: TableStore | null): Logs {
  const logOf = (id: number) => new PackedLog(id, store);
  return { firsts: logOf(1), repeats: logOf(2), results: logOf(3) };
}

/** A key that was used again after its time may be in both logs. */
function newer(a: LogItem | null, b: LogItem | null): LogItem | null {
  return a === null || (b !== null && b.timeMs > a.timeMs) ? b : a;
}
