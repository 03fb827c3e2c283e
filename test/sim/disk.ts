import type { LoadedLog, MemberDisk } from '../../src/server/member/node_environment.ts';
import type { Entry, SnapshotMeta } from '../../src/server/raft/message.ts';
import type { PersistBatch } from '../../src/server/raft/ready.ts';
import { type Membership, MemberTable } from '../../src/server/state/member_table.ts';
import type {
  KeyRange,
  Row,
  ShortValue,
  TableName,
  TableStore,
} from '../../src/server/state/store/table_store.ts';
import {
  type Counted,
  counted,
  type Ends,
  endsOf,
  firstRows,
  within,
} from '../../src/server/state/store/table_store.ts';
import { UndoLog } from '../../src/server/state/store/undo_log.ts';
import type { KnownLeader, ValueName, Voter } from '../../src/server/storage/member_disk.ts';
import { assert, must } from '../../src/shared/lib/assert.ts';
import { mapKey } from '../../src/shared/lib/bytes.ts';
import type { DiskChange, DiskImage } from './disk_image.ts';
import { holds } from './violation.ts';

/** The simulator's hooks into an instance's storage calls. */
export interface DiskObserver {
  /** Before a write or a sync. May throw: a crash at this very call, or a superseded instance. */
  beforeCall(call: string): void;
  /** Before the batch changes the live image. */
  beforeBatch(batch: PersistBatch): void;
  /**
   * All changes since the last sync are one transaction, which the simulator makes durable later.
   */
  sync(changes: readonly DiskChange[], done: (error: Error | null) => void): void;
  /** A write has failed that no caller awaits. The platform resets the instance. */
  reset(error: Error): void;
}

/** The log frees space only in whole segments. */
const SEGMENT_ENTRIES = 16;
/** What a full database still takes: about one flush. */
const HEADROOM_BYTES = 1_000;

/** The database of a member, as one of its instances uses it. */
export class InstanceDisk implements MemberDisk {
  readonly live: DiskImage;
  readonly state: TableStore;
  readonly #observer: DiskObserver;
  #transaction: DiskChange[] = [];
  #syncsInFlight = 0;

  constructor(live: DiskImage, observer: DiskObserver) {
    this.live = live;
    this.#observer = observer;
    this.state = new InstanceStore(live, (change) => this.#change(change));
  }

  get isSynced(): boolean {
    return this.#transaction.length === 0 && this.#syncsInFlight === 0;
  }

  load(): LoadedLog {
    return this.live.load();
  }

  bootstrap(meta: SnapshotMeta): void {
    this.#change({ type: 'bootstrap', meta });
  }

  saveEpoch(epoch: number): void {
    this.#change({ type: 'epoch', epoch });
  }

  saveCommit(index: number): void {
    this.#change({ type: 'commit', index });
  }

  saveLeader(known: KnownLeader): void {
    this.#change({ type: 'leader', known });
  }

  loadValue(name: ValueName): Uint8Array | null {
    return this.live.values.get(name) ?? null;
  }

  saveValue(name: ValueName, value: Uint8Array): void {
    this.#change({ type: 'value', name, value: value.slice() });
  }

  write(batch: PersistBatch, voter?: Voter): void {
    this.#observer.beforeBatch(batch);
    this.#change({ type: 'batch', batch, voter });
  }

  spellOutRecords(): void {
    this.#change({ type: 'spellOut' });
  }

  checkCurrentInstance(): void {
    this.#observer.beforeCall('touch');
  }

  compact(meta: SnapshotMeta): void {
    this.#change({ type: 'compact', meta });
  }

  logOverflow(bytesMax: number, upTo: number): number {
    const { live } = this;
    let bytes = 0;
    let index = live.lastIndex;
    for (; index > live.snapshot.index; index--) {
      bytes += must(live.entry(index), 'an entry of the log').data.length;
      if (bytes > bytesMax) break;
    }
    index = Math.min(index, upTo);
    index -= index % SEGMENT_ENTRIES;
    return index > live.snapshot.index ? index : 0;
  }

  /** The image knows its size without reading. */
  saveLogSize(): void {}

  entries(low: number, high: number, bytesMax: number): readonly Entry[] {
    assert(low < high && high <= this.live.lastIndex + 1, `no entries [${low}, ${high})`);
    const entries: Entry[] = [];
    let bytes = 0;
    for (let index = low; index < high; index++) {
      const entry = must(this.live.entry(index), `entry ${index} is compacted`);
      bytes += entry.data.length;
      if (entries.length > 0 && bytes > bytesMax) break;
      entries.push(entry);
    }
    return entries;
  }

  term(index: number): number {
    return must(this.live.termAt(index), `the term of entry ${index} is not on disk`);
  }

  /**
   * The platform makes the call at once and withholds its output. The simulator delays the call
   * itself.
   */
  gate(send: () => void): void {
    if (this.isSynced) return send();
    this.sync((error) => {
      if (error !== null) this.#observer.reset(error);
      else send();
    });
  }

  sync(done: (error: Error | null) => void): void {
    this.#observer.beforeCall('sync');
    const changes = this.#transaction;
    this.#transaction = [];
    this.#syncsInFlight++;
    this.#observer.sync(changes, (error) => {
      this.#syncsInFlight--;
      done(error);
    });
  }

  /**
   * Ends the event. The platform commits the remaining writes of an event as a transaction of their
   * own, so two events never share one. If that fails, it resets the instance.
   */
  seal(): void {
    if (this.#transaction.length > 0) this.gate(() => {});
  }

  #change(change: DiskChange): void {
    this.#observer.beforeCall(change.type);
    this.live.apply(change);
    this.#transaction.push(change);
  }
}

/** A copy of the current tables, in a separate store. */
export function copyOf(image: DiskImage): TableStore {
  const copy = image.clone();
  return new InstanceStore(copy, (change) => copy.apply(change));
}

/** The membership that an instance would restore from these rows. */
export function membersIn(image: DiskImage): Membership {
  const store = new InstanceStore(image, () => assert(false, 'rows that are looked at change'));
  return new MemberTable(store, new UndoLog(), 0);
}

/**
 * The state machine's tables in an image. Bytes are copied both ways, because a database shares no
 * memory.
 */
class InstanceStore implements TableStore {
  readonly #live: DiskImage;
  readonly #change: (change: DiskChange) => void;
  #keptBytes = 0;

  constructor(live: DiskImage, change: (change: DiskChange) => void) {
    this.#live = live;
    this.#change = change;
  }

  get(table: TableName, key: Uint8Array): Uint8Array | null {
    return this.#live.tables[table].get(key);
  }

  getAll(table: TableName, keys: readonly Uint8Array[], bytesMax?: number): ShortValue[] {
    return keys.map((key) => within(this.get(table, key), bytesMax));
  }

  getEnds(table: TableName, keys: readonly Uint8Array[], bytesMax?: number): (Ends | null)[] {
    return this.getAll(table, keys, bytesMax).map(endsOf);
  }

  scan(
    table: TableName,
    range: KeyRange,
    limit: number,
    reverse = false,
    bytesMax?: number,
  ): Row[] {
    return firstRows(this.#live.tables[table].scan(range, limit, reverse), bytesMax);
  }

  countFirst(table: TableName, range: KeyRange, limit: number): Counted {
    return counted(this.#live.tables[table].scan(range, limit, false));
  }

  put(table: TableName, rows: readonly Row[]): void {
    this.#put(table, rows, false);
    // Simulated clients write past the quota, so the limit yields to all rows but these two kinds.
    const isSpare =
      table === 'dead' || (table === 'kept' && this.#keptWhenFull(rows) > HEADROOM_BYTES);
    holds(!isSpare || this.roomBytes() > -HEADROOM_BYTES, 'V11', () => {
      return `the table ${table} grows in a full database, where the next instance would fail too`;
    });
  }

  delete(table: TableName, keys: readonly Uint8Array[]): void {
    this.#change({ type: 'delete', table, keys: keys.map(mapKey) });
  }

  clear(table: TableName): void {
    this.#change({ type: 'clear', table });
  }

  sizeBytes(): number {
    let bytes = 0;
    for (const table of Object.values(this.#live.tables)) bytes += table.sizeBytes;
    return bytes;
  }

  roomBytes(): number {
    return this.#live.fullBytes - this.sizeBytes();
  }

  stagePut(table: TableName, rows: readonly Row[]): void {
    this.#put(table, rows, true);
  }

  stageClear(): void {
    this.#change({ type: 'stageClear' });
  }

  stageInstall(): void {
    this.#change({ type: 'stageInstall' });
  }

  /** The bytes that open snapshots have kept since the database last had room for some. */
  #keptWhenFull(rows: readonly Row[]): number {
    for (const { key, value } of rows) this.#keptBytes += key.length + value.length;
    if (this.roomBytes() >= 0) this.#keptBytes = 0;
    this.#keptBytes = Math.min(this.#keptBytes, this.#live.tables.kept.sizeBytes);
    return this.#keptBytes;
  }

  #put(table: TableName, rows: readonly Row[], staged: boolean): void {
    const copies = rows.map(({ key, value }) => ({ key: mapKey(key), value: value.slice() }));
    this.#change({ type: 'put', table, staged, rows: copies });
  }
}
