import { EtcdError } from '../../../shared/api/errors/error.ts';
import { limits } from '../../../shared/config.ts';
import { mapKey } from '../../../shared/lib/bytes.ts';
import type { Meta } from '../meta.ts';
import type { StateMachineOptions } from '../options.ts';
import type { Budget } from '../store/budget.ts';
import { BufferedTable } from '../store/buffered_table.ts';
import type { CacheEntry } from '../store/generational_cache.ts';
import type { GuardedStore } from '../store/guarded_store.ts';
import type { KeyRange } from '../store/table_store.ts';
import type { UndoLog } from '../store/undo_log.ts';
import type { Change } from './change.ts';
import { CreationOrders } from './creation_order.ts';
import { History } from './history.ts';
import { KeyCounts } from './key_counts.ts';
import { fullVersion, KeyIndex, type KeyMeta, metaOf } from './key_index.ts';
import { ALL_KEYS } from './key_range.ts';
import { type KeyVersion, revisionOf, tombstone } from './key_version.ts';
import type { LargeValues } from './large_values.ts';
import { PageCounts } from './page_counts.ts';
import { batchesOf } from './past/version_batches.ts';
import { ResponseRoom } from './response_room.ts';
import { RevisionInfos } from './revision_info.ts';
import { lacks, VERSION_CODEC } from './version_codec.ts';

type MvccMeta = Pick<
  Meta,
  | 'revision'
  | 'compactRevision'
  | 'compactedRevision'
  | 'keyCount'
  | 'unfinished'
  | 'unindexedRevision'
>;

/** The newest and the oldest revision that a request may read. */
export type View = Pick<Mvcc, 'currentRevision' | 'compactRevision'>;

/** A version with its entries in tables, index and undo log, and its rows at the next flush. */
export const OBJECTS_PER_CHANGE = 24;

/** The entry of a key that is about to change. */
interface Replaced {
  readonly slot: CacheEntry<KeyVersion>;
  readonly old: KeyMeta | KeyVersion | null;
}

/** What a put writes. */
export interface NewValue {
  readonly value: Uint8Array;
  readonly lease: bigint;
  readonly hasDeadline?: boolean;
}

/**
 * The keys and their versions. Each command that changes something creates one revision, and
 * numbers its changes within it. From the compact revision on, a read at a given revision always
 * returns the same.
 */
export class Mvcc {
  readonly kv: BufferedTable<KeyVersion>;
  readonly tombstones: BufferedTable<KeyVersion>;
  readonly history: History;
  readonly budget: Budget;
  readonly infos: RevisionInfos;
  readonly values: LargeValues;
  readonly #index: KeyIndex;
  readonly counts: KeyCounts;
  readonly pageCounts: PageCounts;
  readonly creationOrders: CreationOrders;
  readonly options: StateMachineOptions;
  readonly #undoLog: UndoLog;
  #revision: number;
  #compactRevision: number;
  #changes: Change[] = [];
  /** The changes of earlier slices of the command, which are in rows. */
  #takenCount: number;
  /** The size of the complete previous versions in `#changes`. */
  #previousBytes = 0;
  /** The entry that was read last, until any key changes. */
  #lastRead: CacheEntry<KeyVersion> | null = null;
  /** Whether any tombstone may exist. If not, a put of a new key need not look for one. */
  #someDead: boolean;
  #compactedRevision: number;
  #unindexedRevision: number;

  constructor(
    store: GuardedStore,
    undoLog: UndoLog,
    meta: MvccMeta,
    options: StateMachineOptions,
    values: LargeValues,
  ) {
    const codec = {
      ...VERSION_CODEC,
      complete: (version: KeyVersion) => values.read(version),
      find: (key: Uint8Array) => {
        const indexed = this.#index.get(key);
        return indexed?.isApart ? values.find(key, revisionOf(indexed)) : null;
      },
    };
    this.budget = store.budget;
    this.values = values;
    this.#takenCount = meta.unfinished?.changes.count ?? 0;
    this.kv = new BufferedTable(store, 'kv', codec, undoLog, {
      entriesMax: options.memory.kvCacheEntriesMax,
      bytesMax: options.memory.kvCacheBytesMax,
    });
    this.tombstones = new BufferedTable(store, 'dead', VERSION_CODEC, undoLog);
    this.history = new History(store, values, options.memory.historyCacheBytesMax);
    this.infos = new RevisionInfos(store);
    this.#index = new KeyIndex(options.memory.versionIndexBytesMax);
    this.options = options;
    this.#undoLog = undoLog;
    this.#revision = meta.revision;
    this.#compactRevision = meta.compactRevision;
    this.#compactedRevision = meta.compactedRevision;
    this.#unindexedRevision = meta.unindexedRevision;
    const { keyCountsBytesMax, creationOrdersBytesMax } = options.memory;
    this.counts = new KeyCounts(meta.keyCount, this.currentRevision, (3 / 4) * keyCountsBytesMax);
    this.pageCounts = new PageCounts(this.counts, keyCountsBytesMax / 4);
    this.creationOrders = new CreationOrders(creationOrdersBytesMax);
    this.#someDead = !this.tombstones.scan(ALL_KEYS).next().done;
  }

  /** The latest revision: 1 for an empty store. During a command, the one before it. */
  get revision(): number {
    return this.#revision;
  }

  /** The revision as the command itself sees it: one more once it has changed something. */
  get currentRevision(): number {
    return this.#revision + (this.#nextSub > 0 ? 1 : 0);
  }

  get #nextSub(): number {
    return this.#takenCount + this.#changes.length;
  }

  /** Reads below it fail; -1 before the first compaction. */
  get compactRevision(): number {
    return this.#compactRevision;
  }

  /** This member has removed the rows up to this compact revision. Reads never depend on it. */
  get compactedRevision(): number {
    return this.#compactedRevision;
  }

  /** A read below it must look for tombstones in history: see tombstone_search.ts. */
  get unindexedRevision(): number {
    return this.#unindexedRevision;
  }

  /**
   * Empties the table dead, which only indexes the deletions in history. Without it, a deletion
   * frees about as much in the table kv as it adds to history. @returns whether it had rows
   */
  dropTombstones(): boolean {
    if (!this.#someDead) return false;
    this.#someDead = false;
    this.#unindexedRevision = this.currentRevision;
    return this.tombstones.clear();
  }

  /** For one request. A transaction has one for all its operations. */
  responseRoom(): ResponseRoom {
    return new ResponseRoom(this.options.memory.responseBytesMax);
  }

  /** The number of live keys. Maintained, because counting them would be slow and billed. */
  get keyCount(): number {
    return this.counts.total;
  }

  get unflushedBytes(): number {
    const { kv, tombstones, history, infos } = this;
    return kv.dirtyBytes + tombstones.dirtyBytes + history.pendingBytes + infos.pendingBytes;
  }

  /** What the command has changed so far. */
  get changes(): readonly Change[] {
    return this.#changes;
  }

  /** Ends the command: its changes become one revision. Returns those of its last slice. */
  commit(): readonly Change[] {
    const changes = this.takeChanges();
    this.#revision = this.currentRevision;
    this.#takenCount = 0;
    return changes;
  }

  /** Ends a slice of the command, whose changes cannot be taken back any more. */
  takeChanges(): readonly Change[] {
    const changes = this.#changes;
    if (changes.length === 0) return changes;
    this.#changes = [];
    this.#previousBytes = 0;
    this.#takenCount += changes.length;
    return changes;
  }

  /** Drops the changes of the command. The undo log restores the tables. */
  rollback(): void {
    for (const change of this.#changes) {
      this.#grow(mapKey(change.version.key), -growthOf(change));
      this.#index.delete(change.version.key);
      this.creationOrders.forget(mapKey(change.version.key));
    }
    this.history.truncate(this.#changes.length);
    this.#changes = [];
    this.#previousBytes = 0;
  }

  /** Makes reads below `revision` fail. The rows are removed later, in slices. */
  compactTo(revision: number): void {
    const before = this.#compactRevision;
    if (revision <= before) throw EtcdError.of('compacted');
    if (revision > this.#revision) throw EtcdError.of('futureRevision');
    this.#undoLog.record(() => {
      this.#compactRevision = before;
    });
    this.#compactRevision = revision;
  }

  /** The rows that only reads below this revision needed are removed. */
  compacted(revision: number): void {
    this.#compactedRevision = revision;
    this.#someDead = !this.tombstones.scan(ALL_KEYS).next().done;
  }

  /** The live version of a key. */
  newest(key: Uint8Array): KeyVersion | null {
    return this.kv.get(key);
  }

  /** The live version of a key, without its value where memory has the rest. */
  summary(key: Uint8Array): KeyMeta | null {
    const name = mapKey(key);
    const held = this.kv.cached(name);
    return held === undefined ? (this.#index.get(key) ?? this.#read(key, name).value) : held.value;
  }

  /** The live version of a key, without a large value. */
  head(key: Uint8Array): KeyVersion | null {
    const name = mapKey(key);
    return (this.kv.cached(name) ?? this.#read(key, name)).value;
  }

  /** The same for the keys of a range. @param wanted see `BufferedTable.scan` */
  *heads(range: KeyRange, reverse = false, wanted?: number): Generator<KeyVersion> {
    for (const batch of batchesOf(this.kv.scan(range, reverse, wanted), wanted)) {
      const read = this.values.reader(batch, () => 'head');
      for (const version of batch) yield read(version);
    }
  }

  /** Does synchronous work that writes these keys. It reads the rows of several at a time. */
  writing<R>(keys: readonly Uint8Array[], work: () => R): R {
    let unknown: Uint8Array[] | undefined;
    const isKnown = (key: Uint8Array) => this.kv.cached(mapKey(key))?.value ?? this.#index.get(key);
    const list = () => {
      unknown ??= keys.filter((key) => !isKnown(key));
      return unknown;
    };
    return this.kv.expecting(list, () => this.tombstones.expecting(list, work));
  }

  /** Reads a row once for a command that compares the key and then writes it. */
  #read(key: Uint8Array, name: string, whole = false): CacheEntry<KeyVersion> {
    if (this.#lastRead?.name !== name) {
      this.#lastRead = this.kv.read(key, name, whole ? undefined : this.#readHead);
    }
    return this.#lastRead;
  }

  readonly #readHead = (version: KeyVersion) => this.values.read(version, 'head');

  /** @param whole whether the caller needs the complete previous version in any case */
  put(key: Uint8Array, { value, lease, hasDeadline = false }: NewValue, whole = false): Change {
    const name = mapKey(key);
    const { slot, old } = this.#replaced(key, name, whole);
    const dead = old === null && this.#someDead ? this.tombstones.get(key, name) : null;
    const revision = this.#revision + 1;
    const before = old ?? dead;
    const payloadBytes = key.length + value.length;
    const draft: KeyVersion = {
      key,
      deleted: false,
      createRevision: old ? old.createRevision : revision,
      modRevision: revision,
      sub: this.#nextSub,
      version: old ? old.version + 1 : 1,
      lease,
      hasDeadline,
      value,
      previous: before && revisionOf(before),
      payloadBytes,
      isApart: this.values.takes(payloadBytes, revision, this.#nextSub),
    };
    const change = this.#record(draft, old, name);
    if (dead) this.tombstones.set(key, null, dead, name);
    this.kv.replace(slot, change.version);
    this.#index.set(key, change.version);
    return change;
  }

  /**
   * Deletes a key. Returns null if it does not exist.
   * @param whole as for a put
   * @param row of the key in the table kv, if the caller has just read it
   */
  delete(key: Uint8Array, whole = false, row?: KeyVersion): Change | null {
    const name = mapKey(key);
    const { slot, old } = this.#replaced(key, name, whole, row);
    if (old === null) return null;
    const draft = tombstone(key, this.#revision + 1, this.#nextSub, revisionOf(old));
    const change = this.#record(draft, old, name);
    this.#index.delete(key);
    this.kv.replace(slot, null);
    this.tombstones.set(key, change.version, null, name);
    this.#someDead = true;
    return change;
  }

  /**
   * The live version that a change replaces. Its value is read only if that is needed. For watchers
   * the command keeps a few small values, which would cost more to find in history.
   */
  #replaced(key: Uint8Array, name: string, whole: boolean, row?: KeyVersion): Replaced {
    const room = whole ? Infinity : limits.watchPreviousBytesMax - this.#previousBytes;
    let slot = this.kv.cached(name);
    if (slot === undefined) {
      const indexed = whole ? null : this.#index.get(key);
      const isSpared = indexed?.isApart || room < limits.largeVersionBytes;
      if (indexed !== null && (isSpared || !this.options.needsPrevKv(name))) {
        return { slot: this.kv.uncached(name), old: indexed };
      }
      slot = row
        ? this.kv.uncached(name, whole ? row : this.#readHead(row))
        : this.#read(key, name, whole);
    }
    const old = whole && slot.value ? this.values.read(slot.value) : slot.value;
    const isKept = old === null || (old.payloadBytes <= room && !lacks(old, 'value'));
    return { slot, old: isKept ? old : metaOf(old) };
  }

  /** @throws EtcdError when the revision cannot be read */
  checkReadable(revision: number, view: View): void {
    if (revision > view.currentRevision) throw EtcdError.of('futureRevision');
    if (revision < view.compactRevision) throw EtcdError.of('compacted');
  }

  /** What a read that begins now sees: nothing of an unfinished command. */
  get view(): View {
    return { currentRevision: this.#revision, compactRevision: this.#compactRevision };
  }

  /** The latest version of a key, which may be a tombstone, without a large value. */
  latestOf(key: Uint8Array): KeyVersion | null {
    return this.head(key) ?? this.tombstones.get(key);
  }

  flush(): void {
    this.kv.flush();
    this.tombstones.flush();
    this.history.flush();
    this.infos.flush();
  }

  /**
   * The stored version is a view of its row in history, so it does not keep the entry in memory.
   */
  #record(draft: KeyVersion, previous: Change['previous'], name: string): Change {
    this.#lastRead = null;
    this.budget.chargeObjects(OBJECTS_PER_CHANGE);
    const change = { version: this.history.append(draft), previous };
    this.#previousBytes += fullVersion(previous)?.payloadBytes ?? 0;
    // Most commands change one key, and push() would allocate room for seventeen.
    if (this.#changes.length === 0) this.#changes = [change];
    else this.#changes.push(change);
    this.#grow(name, growthOf(change));
    this.creationOrders.changed(name, change);
    return change;
  }

  #grow(name: string, by: number): void {
    if (by !== 0) this.counts.grow(this.#revision + 1, name, by);
  }
}

/** The change in the number of live keys. */
function growthOf({ version, previous: replaced }: Change): number {
  if (version.deleted) return -1;
  return replaced === null ? 1 : 0;
}
