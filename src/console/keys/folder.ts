import { signal } from '@preact/signals';
import { type Entry, entries, keyBehind, SLASH } from '../../browse/folders.ts';
import { keysAt, keysWith, keyValueOf } from '../../browse/keys.ts';
import { type Etcd, EtcdWatchCompactedError, type WatchEvent } from '../../client/index.ts';
import { consoleLimits } from '../../shared/config/console.ts';
import { compareBytes, EMPTY_BYTES, mapKey } from '../../shared/lib/bytes.ts';
import { isPartOfRecord } from '../../shared/records/record.ts';
import { noteHeader, problemOf } from '../connection.ts';
import { keepPreview } from './preview.tsx';

/** How many further entries are read when the user asks for more. */
const READ_AT_ONCE = 200_000;
/** Only the names of all keys show which of them are attributes. More would take too long. */
const SORTED_OUT_MAX = 200_000;
/** How often the screen shows what has been read meanwhile. */
const SHOWN_EVERY_MS = 100;

/** What is directly in a folder: read page by page, then kept current by a watch. */
export class Folder {
  readonly prefix: Uint8Array;
  /** In the order of their names. */
  readonly entries: Entry[] = [];
  /** The keys in the folder and below it that are parts of records, as far as they are known. */
  readonly attributeKeys = new Set<string>();
  isComplete = false;
  /** There are more entries, which the user can request. */
  isCut = false;
  problem: string | null = null;
  /** Rises with every change of the other fields. */
  readonly version = signal(0);
  /** Rises when the folder should be followed again. */
  readonly round = signal(0);
  /** The revision that the entries show, at least; 0: nothing was read. */
  #revision = 0;
  /** The revision at which the keys were counted. */
  #countedAt = 0;
  #storedCount: number | null = null;
  #entriesMax: number = consoleLimits.folderKeys;
  /** Whether the user has asked for more than the first keys. */
  #countsAll = false;

  constructor(prefix: Uint8Array) {
    this.prefix = prefix;
  }

  /** The number of keys in the folder and below it, without attributes; null: not known yet. */
  get keyCount(): number | null {
    return this.#storedCount === null ? null : this.#storedCount - this.attributeKeys.size;
  }

  /** Reads the entries, or what has changed since they were read, and follows until the signal. */
  async follow(etcd: Etcd, signal: AbortSignal): Promise<void> {
    this.problem = null;
    try {
      if (!this.isComplete && !this.isCut) await this.#read(etcd, signal);
      if (!signal.aborted) await this.#watch(etcd, signal);
    } catch (error) {
      if (signal.aborted) return;
      if (error instanceof EtcdWatchCompactedError) {
        this.#clear();
        return this.follow(etcd, signal);
      }
      this.problem = problemOf(error);
      this.#show();
    }
  }

  /** Counts all keys, and reads further entries. */
  readMore(): void {
    this.#entriesMax = this.entries.length + READ_AT_ONCE;
    this.#countsAll = true;
    this.isComplete = false;
    this.isCut = false;
    this.retry();
  }

  retry(): void {
    this.round.value++;
  }

  /** The place of a name among the entries, or where it would be inserted, as `-place - 1`. */
  find(name: Uint8Array): number {
    let low = 0;
    let high = this.entries.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const order = compareBytes(this.entries[middle]?.name ?? name, name);
      if (order === 0) return middle;
      if (order < 0) low = middle + 1;
      else high = middle;
    }
    return -low - 1;
  }

  async #read(etcd: Etcd, signal: AbortSignal): Promise<void> {
    const { prefix } = this;
    const { count, header } = await this.#count(etcd, signal);
    this.#storedCount = count;
    this.attributeKeys.clear();
    this.#countedAt = header?.revision ?? 0;
    // What changes while the pages are read is in the watch, which begins here.
    if (this.entries.length === 0) this.#revision = this.#countedAt;
    const last = this.entries.at(-1);
    const from = last === undefined ? {} : { from: keyBehind(last) };
    let shownMs = 0;
    let mayHaveAttributes = last !== undefined;
    for await (const entry of entries(etcd, { prefix, delimiter: Uint8Array.of(SLASH), ...from })) {
      if (signal.aborted) return;
      this.isCut = this.entries.length >= this.#entriesMax;
      if (this.isCut) return this.#show();
      const isPart = isPartOfRecord(entry.name, (key) => this.find(key) >= 0);
      mayHaveAttributes ||= entry.isFolder || isPart;
      if (!isPart) this.entries.push(entry);
      if (performance.now() - shownMs < SHOWN_EVERY_MS) continue;
      this.#show();
      shownMs = performance.now();
    }
    if (mayHaveAttributes && count !== null && count <= SORTED_OUT_MAX) {
      this.#show();
      await this.#findAttributeKeys(etcd, signal);
      if (signal.aborted) return;
    }
    this.isComplete = true;
    this.#show();
  }

  /** A count reads a row for each key, so a large folder has none until the user asks. */
  async #count(etcd: Etcd, signal: AbortSignal) {
    const keys = keysWith(this.prefix);
    if (this.#countsAll) return etcd.call('/v3/kv/range', { ...keys, countOnly: true }, { signal });
    const first = { ...keys, limit: consoleLimits.folderKeys, keysOnly: true, withoutCount: true };
    const { kvs, more, header } = await etcd.call('/v3/kv/range', first, { signal });
    return { count: more ? null : kvs.length, header };
  }

  /** Attributes follow their key. Without it, they count and show like any key. */
  async #findAttributeKeys(etcd: Etcd, signal: AbortSignal): Promise<void> {
    const names = new Set<string>();
    const all = { ...keysWith(this.prefix), keysOnly: true };
    for await (const { key } of keysAt(etcd, all, this.#countedAt)) {
      if (signal.aborted) return;
      const isPart = isPartOfRecord(key, (other) => names.has(mapKey(other)));
      (isPart ? this.attributeKeys : names).add(mapKey(key));
    }
  }

  async #watch(etcd: Etcd, signal: AbortSignal): Promise<void> {
    const watch = etcd
      .watch()
      .prefix(this.prefix)
      .startRevision(this.#revision + 1);
    const watcher = await watch.signal(signal).create();
    for await (const { events, revision, header } of watcher.batches()) {
      if (header !== null) noteHeader(header);
      // Each of them is a request, so that a deleted folder causes one and not one for each key.
      const shrunk = new Map<string, Uint8Array>();
      const changed = new Set(events.map(({ kv }) => mapKey(kv.keyBytes)));
      for (const event of events) {
        const folder = this.#apply(event, changed);
        if (folder !== null) shrunk.set(mapKey(folder), folder);
      }
      for (const folder of shrunk.values()) {
        if (!(await hasKeys(etcd, folder))) this.#remove(folder);
      }
      this.#revision = revision;
      if (events.length > 0) this.#show();
    }
  }

  /**
   * @param changed all keys of its batch: an adapter writes attributes together with their key
   * @returns a folder that may be empty now, because one of its keys was deleted
   */
  #apply({ type, kv, revision }: WatchEvent, changed: ReadonlySet<string>): Uint8Array | null {
    const isPut = type === 'put';
    const { keyBytes: key } = kv;
    const isAttributes = isPut && isPartOfRecord(key, (other) => changed.has(mapKey(other)));
    if (this.#storedCount !== null && revision > this.#countedAt) {
      if (!isPut) this.#storedCount--;
      else if (kv.version === 1) this.#storedCount++;
      if (isAttributes) this.attributeKeys.add(mapKey(key));
      else if (!isPut) this.attributeKeys.delete(mapKey(key));
    }
    if (isAttributes) return null;
    const at = key.indexOf(SLASH, this.prefix.length);
    const isFolder = at >= 0;
    const name = isFolder ? key.subarray(0, at + 1) : key;
    const last = this.entries.at(-1);
    // Entries that were not read yet will be read as they are then.
    if (!this.isComplete && last !== undefined && compareBytes(name, last.name) > 0) return null;
    if (!isPut) {
      if (isFolder) return name;
      this.#remove(name);
      return null;
    }
    const entry = {
      name,
      isFolder,
      kv: isFolder ? null : { ...keyValueOf(kv), value: EMPTY_BYTES },
    };
    if (!isFolder) keepPreview(entry, kv.valueBytes);
    const place = this.find(name);
    if (place < 0) this.entries.splice(-place - 1, 0, entry);
    else this.entries[place] = entry;
    return null;
  }

  #remove(name: Uint8Array): void {
    const place = this.find(name);
    if (place >= 0) this.entries.splice(place, 1);
  }

  #clear(): void {
    this.entries.length = 0;
    this.isComplete = false;
    this.isCut = false;
    this.#revision = 0;
  }

  #show(): void {
    this.version.value++;
  }
}

/** The folder of a key. */
export function folderOf(key: Uint8Array): Uint8Array {
  return key.subarray(0, key.lastIndexOf(SLASH) + 1);
}

async function hasKeys(etcd: Etcd, folder: Uint8Array): Promise<boolean> {
  const request = { ...keysWith(folder), limit: 1, keysOnly: true, withoutCount: true };
  return (await etcd.call('/v3/kv/range', request)).kvs.length > 0;
}
