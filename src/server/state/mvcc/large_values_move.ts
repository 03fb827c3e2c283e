import { limits } from '../../../shared/config.ts';
import { BinaryReader, BinaryWriter } from '../../../shared/lib/binary.ts';
import { EMPTY_BYTES, utf8 } from '../../../shared/lib/bytes.ts';
import type { Row, TableStore } from '../store/table_store.ts';
import { packRows, recordsOf } from './history.ts';
import { ALL_KEYS, keyAfter } from './key_range.ts';
import type { HistoryRecord, KeyVersion } from './key_version.ts';
import { isLarge, type LargeValues } from './large_values.ts';
import type { Mvcc } from './mvcc.ts';
import { decodeRecord, historyKey, isKeyRecord, keyBody } from './version_codec.ts';

/** The row of the table meta with the progress. */
const PROGRESS_KEY = utf8('largeValues');

interface Progress {
  /** Whether large versions belong in the table value, or in the other tables. */
  readonly areSeparate: boolean;
  /** The rows of history before this key are done; null when all are. */
  readonly cursor: Uint8Array | null;
}

/** Earlier releases have all versions in the tables kv and history. */
const INITIAL: Progress = { areSeparate: false, cursor: null };

/** The row that says that all large versions are in the table value. */
export function separatedRow(): Row {
  return { key: PROGRESS_KEY, value: encodeProgress({ areSeparate: true, cursor: null }) };
}

/** Starts the move for a backup that an earlier release has staged, with none in that table. */
export function beginSeparating(store: TableStore): void {
  if (store.get('meta', PROGRESS_KEY) !== null) return;
  const value = encodeProgress({ areSeparate: true, cursor: EMPTY_BYTES });
  store.put('meta', [{ key: PROGRESS_KEY, value }]);
}

/** Whether a complete version belongs in the table value. */
export function belongsApart({ deleted, isApart, payloadBytes, modRevision, sub }: KeyVersion) {
  return !deleted && !isApart && isLarge(payloadBytes, modRevision, sub);
}

/** The row of a large record in the table value, and what history keeps. Null for any other. */
export function splitRecord(record: HistoryRecord): { row: Row; record: HistoryRecord } | null {
  if (record.body.length < limits.largeVersionBytes) return null;
  const version = decodeRecord(record);
  if (!belongsApart(version)) return null;
  return {
    row: { key: historyKey(record), value: restOf(record) },
    record: { revision: record.revision, sub: record.sub, body: keyBody(version.key) },
  };
}

/**
 * Moves existing large versions to the table value, and back for an earlier release, in steps. It
 * follows the history, which has every live version. Everything must be flushed.
 */
export class LargeValuesMove {
  readonly #store: TableStore;
  readonly #mvcc: Mvcc;
  readonly #values: LargeValues;
  #progress: Progress;

  constructor(store: TableStore, mvcc: Mvcc, values: LargeValues) {
    this.#store = store;
    this.#mvcc = mvcc;
    this.#values = values;
    const row = store.get('meta', PROGRESS_KEY);
    this.#progress = row === null ? INITIAL : decodeProgress(row);
  }

  /** Whether large versions belong in the table value. */
  get areSeparate(): boolean {
    return this.#progress.areSeparate;
  }

  /** Whether some may still be elsewhere. */
  get areMoving(): boolean {
    return this.#progress.cursor !== null;
  }

  /** Sets where large versions belong, and moves some of them. */
  step(areSeparate: boolean): void {
    if (areSeparate !== this.areSeparate) this.#progress = { areSeparate, cursor: EMPTY_BYTES };
    let { cursor } = this.#progress;
    let records = 0;
    let bytes = 0;
    while (cursor !== null) {
      if (records >= limits.movedRecordsPerStep || bytes >= limits.movedBytesPerStep) break;
      const row: Row | undefined = this.#store.scan('history', { start: cursor, end: null }, 1)[0];
      const moved = row && this.#moveRow(row, limits.movedBytesPerStep - bytes);
      records += moved?.records ?? 0;
      bytes += moved?.bytes ?? 0;
      cursor = moved?.next ?? null;
    }
    this.#progress = { areSeparate, cursor };
    this.#mvcc.history.forget();
    this.#save();
  }

  /** Moves the large versions of a row, up to about so many bytes. */
  #moveRow({ key, value }: Row, bytesMax: number) {
    const records = recordsOf(value);
    const done: HistoryRecord[] = [];
    let bytes = 0;
    for (const record of records) {
      if (bytes >= bytesMax) break;
      const moved = this.areSeparate ? this.#separated(record) : this.#joined(record);
      done.push(moved ?? record);
      if (moved !== null) bytes += Math.max(moved.body.length, record.body.length);
    }
    const rest = records.slice(done.length);
    // A part of a row cannot be marked as done, so the rest becomes a row of its own.
    if (bytes > 0) this.#store.put('history', [...packRows(done), ...packRows(rest)]);
    const next = rest[0] === undefined ? keyAfter(key) : historyKey(rest[0]);
    return { records: done.length, bytes, next };
  }

  /** Moves a version to the table value. Null if it stays. */
  #separated(record: HistoryRecord): HistoryRecord | null {
    const split = splitRecord(record);
    if (split === null) return null;
    this.#values.put([split.row]);
    this.#replaceLive(decodeRecord(record).key, record, EMPTY_BYTES);
    return split.record;
  }

  /** Moves a version back from the table value. Null if it was not there. */
  #joined(record: HistoryRecord): HistoryRecord | null {
    if (!isKeyRecord(record)) return null;
    const whole = this.#mvcc.history.complete(record);
    this.#store.delete('value', [historyKey(record)]);
    this.#replaceLive(decodeRecord(record).key, record, restOf(whole));
    return whole;
  }

  /** Writes the row of the table kv again if it has the version of the record. */
  #replaceLive(key: Uint8Array, { revision, sub }: HistoryRecord, rest: Uint8Array): void {
    const row = this.#store.get('kv', key);
    if (row === null) return;
    const reader = new BinaryReader(row);
    if (reader.varint() !== revision || reader.varint() !== sub) return;
    const value = new BinaryWriter(16 + rest.length).varint(revision).varint(sub).raw(rest);
    // SQLite merges sparse pages after a deletion, but not after a row has shrunk in its place.
    if (rest.length === 0) this.#store.delete('kv', [key.slice()]);
    this.#store.put('kv', [{ key: key.slice(), value: value.finish() }]);
  }

  #save(): void {
    const { areSeparate, cursor } = this.#progress;
    // Versions may still be written to the table, if the member has asked for this too early.
    if (areSeparate || cursor !== null || this.#store.countFirst('value', ALL_KEYS, 1).count > 0) {
      this.#store.put('meta', [{ key: PROGRESS_KEY, value: encodeProgress(this.#progress) }]);
      return;
    }
    this.#store.delete('meta', [PROGRESS_KEY]);
    this.#store.clear('value');
    this.#values.exist = false;
  }
}

/** The part of a complete record that the table value has. */
function restOf({ body }: HistoryRecord): Uint8Array {
  const reader = new BinaryReader(body);
  reader.skip();
  return body.subarray(reader.offset);
}

function encodeProgress({ areSeparate, cursor }: Progress): Uint8Array {
  const writer = new BinaryWriter(16).varint(areSeparate ? 1 : 0).varint(cursor === null ? 1 : 0);
  return writer.bytes(cursor ?? EMPTY_BYTES).finish();
}

function decodeProgress(row: Uint8Array): Progress {
  const reader = new BinaryReader(row);
  const areSeparate = reader.varint() === 1;
  const isDone = reader.varint() === 1;
  return { areSeparate, cursor: isDone ? null : reader.bytes().slice() };
}
