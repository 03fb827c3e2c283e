import { limits } from '../../../shared/config.ts';
import { must } from '../../../shared/lib/assert.ts';
import { BinaryReader, BinaryWriter } from '../../../shared/lib/binary.ts';
import { EMPTY_BYTES } from '../../../shared/lib/bytes.ts';
import type { Row, TableStore } from '../store/table_store.ts';
import { keyAfter } from './key_range.ts';

/** When a revision was made, and by whom. */
export interface RevisionInfo {
  /** By the clock of the member that proposed the command. */
  readonly timeMs: number;
  /** Empty without a login. */
  readonly user: string;
}

/** A record contains four times a time, as a varint. Only a wrong clock shows a later one. */
const TIME_MS_MAX = 2 ** 50;

/**
 * Time and user of each revision, until it is compacted. The records of many revisions share a row,
 * and a flush writes one row. A revision is unknown if the cluster made it before all members knew
 * this table.
 */
export class RevisionInfos {
  readonly #store: TableStore;
  /** The row of the newest revision, which keeps filling across flushes while it is small. */
  #open: OpenRow | null = null;
  /** The rows with unflushed records. */
  #unflushed: OpenRow[] = [];
  #pendingBytes = 0;
  /** The row that was read last: readers of history go from one revision to the next. */
  #decoded: DecodedRow | null = null;

  constructor(store: TableStore) {
    this.#store = store;
  }

  get pendingBytes(): number {
    return this.#pendingBytes;
  }

  /** Adds the newest revision. */
  add(revision: number, info: RevisionInfo): void {
    let row = this.#open;
    if (row === null || row.next !== revision || row.length >= rowBytes()) {
      row = new OpenRow(revision);
      this.#open = row;
    }
    if (this.#unflushed.at(-1) !== row) this.#unflushed.push(row);
    const before = row.length;
    row.add(info);
    this.#pendingBytes += row.length - before;
  }

  /** Null if it is unknown. */
  at(revision: number): RevisionInfo | null {
    const known = this.#decoded?.at(revision);
    if (known) return known;
    const row = this.#rowOf(revision);
    if (row === undefined) return null;
    this.#decoded = new DecodedRow(row);
    return this.#decoded.at(revision);
  }

  flush(): void {
    if (this.#unflushed.length === 0) return;
    this.#store.put(
      'revision',
      this.#unflushed.map(({ row }) => row),
    );
    this.#unflushed = [];
    this.#pendingBytes = 0;
    // A small row is written again with the next flush, so that there are few.
    if (this.#open !== null && this.#open.length >= rowBytes() / 4) this.#open = null;
  }

  /** The flushed rows up to that revision. A row may have grown since, so the last one is cut. */
  *rowsTo(revision: number): Generator<Row> {
    const end = revisionKey(revision + 1);
    let start: Uint8Array = EMPTY_BYTES;
    for (;;) {
      const [row, next] = this.#store.scan('revision', { start, end }, 2);
      if (row === undefined) return;
      yield next === undefined ? cutAfter(row, revision) : row;
      start = keyAfter(row.key);
    }
  }

  /**
   * Removes some rows of which no revision from the given one on is left. One such row may stay if
   * it is the last. @returns whether there may be more
   */
  removeBefore(revision: number): boolean {
    const range = { start: EMPTY_BYTES, end: revisionKey(revision + 1) };
    const rows = this.#store.scan('revision', range, limits.compactionRowsPerStep + 1);
    // The last of these rows may contain the revision.
    const gone = rows.slice(0, -1).map(({ key }) => key);
    if (gone.length > 0) this.#store.delete('revision', gone);
    return gone.length === limits.compactionRowsPerStep;
  }

  /** The last row that starts at or before the revision. */
  #rowOf(revision: number): Row | undefined {
    const unflushed = this.#unflushed.findLast(({ first }) => first <= revision);
    if (unflushed !== undefined) return unflushed.row;
    const range = { start: EMPTY_BYTES, end: revisionKey(revision + 1) };
    return this.#store.scan('revision', range, 1, true)[0];
  }
}

/** A row has room for a whole flush, whose 4,096 revisions take 4 to 24 KiB. */
function rowBytes(): number {
  return limits.historyRowBytes / 2;
}

/**
 * A row that is still being filled, with a record for each of its revisions, which follow one
 * another. A record has the time since the one before it, and a bit for a change of the user. Then
 * the user's number in this row follows, and the first time also the name. Most records take one to
 * three bytes.
 */
class OpenRow {
  readonly first: number;
  /** The revision that the next record is for. */
  next: number;
  readonly #writer = new BinaryWriter();
  readonly #users = new Map([['', 0]]);
  #timeMs = 0;
  #user = '';

  constructor(first: number) {
    this.first = first;
    this.next = first;
  }

  get length(): number {
    return this.#writer.length;
  }

  /** The current row. It does not include later records. */
  get row(): Row {
    return { key: revisionKey(this.first), value: this.#writer.written };
  }

  add({ timeMs, user }: RevisionInfo): void {
    const time = Math.min(Math.max(timeMs, 0), TIME_MS_MAX);
    const step = time - this.#timeMs;
    const isBack = step < 0 ? 2 : 0;
    const isOther = user === this.#user ? 0 : 1;
    this.#writer.varint(4 * Math.abs(step) + isBack + isOther);
    if (isOther) this.#writeUser(user);
    this.#timeMs = time;
    this.#user = user;
    this.next++;
  }

  #writeUser(user: string): void {
    const known = this.#users.get(user);
    this.#writer.varint(known ?? this.#users.size);
    if (known !== undefined) return;
    this.#users.set(user, this.#users.size);
    this.#writer.text(user);
  }
}

class DecodedRow {
  readonly #first: number;
  // Two lists instead of one of objects, which would take three times the memory.
  readonly #times: number[] = [];
  readonly #users: string[] = [];

  constructor({ key, value }: Row) {
    this.#first = firstOf(key);
    for (const { timeMs, user } of recordsOf(value)) {
      this.#times.push(timeMs);
      this.#users.push(user);
    }
  }

  at(revision: number): RevisionInfo | null {
    const timeMs = this.#times[revision - this.#first];
    const user = this.#users[revision - this.#first];
    return timeMs === undefined || user === undefined ? null : { timeMs, user };
  }
}

/** The records of a row, and where each ends. */
function* recordsOf(row: Uint8Array): Generator<RevisionInfo & { readonly end: number }> {
  const reader = new BinaryReader(row);
  const users = [''];
  let user = '';
  let timeMs = 0;
  while (!reader.done) {
    const head = reader.varint();
    const isBack = head % 4 >= 2;
    timeMs += (isBack ? -1 : 1) * Math.floor(head / 4);
    if (head % 2 === 1) {
      const number = reader.varint();
      if (number === users.length) users.push(reader.text());
      user = must(users[number], 'a user of the row');
    }
    yield { timeMs, user, end: reader.offset };
  }
}

/** The first records of a row are a row as well. */
function cutAfter({ key, value }: Row, revision: number): Row {
  let left = revision - firstOf(key);
  for (const { end } of recordsOf(value)) {
    if (left-- === 0) return { key, value: value.subarray(0, end) };
  }
  return { key, value };
}

/** The key of a row that starts with this revision. Keys sort like revisions. */
function revisionKey(revision: number): Uint8Array {
  const key = new Uint8Array(8);
  new DataView(key.buffer).setBigUint64(0, BigInt(revision));
  return key;
}

function firstOf(key: Uint8Array): number {
  return Number(new DataView(key.buffer, key.byteOffset).getBigUint64(0));
}
