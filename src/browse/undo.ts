import type { Etcd } from '../client/index.ts';
import { importLimits } from '../shared/config/import.ts';
import { bytesOfMapKey, mapKey } from '../shared/lib/bytes.ts';
import type { Change } from '../shared/records/record.ts';
import { RecordReader, type Source } from '../shared/records/record_reader.ts';
import { changedKeys } from './history.ts';
import { currentRevision, type Keys, PAGE_KEYS } from './keys.ts';
import { sourceOf } from './records.ts';
import { bytesOf, type Reversion, type ReversionOptions, revert } from './restore.ts';
import { type Parts, reportConflicts } from './writer.ts';

/** Revisions, with both ends. */
export interface Span {
  readonly first: number;
  readonly last: number;
}

/** The first page shows how large the values are. */
const FIRST_PAGE_KEYS = 16;

/**
 * Takes back what some revisions have done to a range, and nothing else. It holds the names of
 * their keys in memory, and the values of one page.
 */
export class Undo implements Reversion {
  readonly #etcd: Etcd;
  readonly #source: Source;
  readonly #span: Span;
  readonly #options: ReversionOptions;
  #keys: Keys;
  /** For each key of the span, whether it has changed since. */
  readonly #hasChanged = new Map<string, boolean>();
  /** That map is right up to this revision. */
  #followed: number;
  #read = 0;

  constructor(etcd: Etcd, keys: Keys, span: Span, options: ReversionOptions) {
    this.#etcd = etcd;
    this.#source = sourceOf(etcd);
    this.#keys = keys;
    this.#span = span;
    this.#options = options;
    this.#followed = span.last;
  }

  /** @throws EtcdError if the span is in the future, or the revision before it is compacted */
  async *changes(): AsyncGenerator<Change[], void> {
    // Revision 1 is the empty store.
    const [earlier, later] = [Math.max(1, this.#span.first - 1), this.#span.last];
    const [past, result] = [
      new RecordReader(this.#source, earlier),
      new RecordReader(this.#source, later),
    ];
    await result.versions([this.#keys.key], { keysOnly: true });
    const existing = await this.#readSpan();
    // Only now, because the history ends without an error where it is compacted.
    await past.versions([this.#keys.key], { keysOnly: true });
    const names = [...this.#hasChanged.keys()].sort();
    const [first, last] = [names[0], names.at(-1)];
    if (first === undefined) return;
    const rangeEnd = first === last ? undefined : bytesOfMapKey(`${last}\0`);
    this.#keys = { key: bytesOfMapKey(first), rangeEnd };
    await this.#follow((count) => this.#count(count));
    for (let at = 0, size = FIRST_PAGE_KEYS; at < names.length; ) {
      const page = names.slice(at, at + size);
      const [olds, news] = await Promise.all([
        past.versions(page.map(bytesOfMapKey)),
        result.versions(page.filter((name) => existing.has(name)).map(bytesOfMapKey)),
      ]);
      const pairs = page.map((name, i) => ({
        before: olds[i] ?? null,
        after: (existing.has(name) && news.shift()) || null,
      }));
      yield await this.#withoutChanged(
        await revert(this.#source, pairs, [earlier, later], this.#options),
      );
      at += page.length;
      this.#count(page.length);
      const bytes = pairs.reduce((sum, pair) => sum + bytesOf(pair), 1);
      size = Math.min(PAGE_KEYS, Math.ceil((page.length * importLimits.pageBytes) / bytes));
    }
  }

  /** No comparison shows that a missing key was created and deleted again. The history does. */
  async *checked(parts: Parts<Change>): AsyncGenerator<Change[], void> {
    for await (const changes of parts) {
      await this.#follow();
      yield await this.#withoutChanged(changes);
    }
  }

  /** @returns the keys of the span that exist at its end */
  async #readSpan(): Promise<Set<string>> {
    const existing = new Set<string>();
    const { first, last } = this.#span;
    for await (const changes of changedKeys(this.#etcd, this.#keys, first, last)) {
      for (const { type, kv } of changes) {
        const name = kv && mapKey(kv.key);
        if (name === undefined || this.#hasChanged.has(name)) continue;
        this.#hasChanged.set(name, false);
        if (type === 'PUT') existing.add(name);
      }
      this.#count(changes.length);
    }
    return existing;
  }

  async #follow(onPage?: (count: number) => void): Promise<void> {
    const now = await currentRevision(this.#etcd, { key: this.#keys.key });
    for await (const changes of changedKeys(this.#etcd, this.#keys, this.#followed + 1, now)) {
      for (const { kv } of changes) {
        if (kv && this.#hasChanged.has(mapKey(kv.key))) this.#hasChanged.set(mapKey(kv.key), true);
      }
      onPage?.(changes.length);
    }
    this.#followed = now;
  }

  async #withoutChanged(changes: readonly Change[]): Promise<Change[]> {
    const hasChanged = ({ key }: Change) => this.#hasChanged.get(mapKey(key));
    await reportConflicts(this.#source, changes.filter(hasChanged), this.#options.onConflict);
    return changes.filter((change) => !hasChanged(change));
  }

  #count(read: number): void {
    this.#read += read;
    this.#options.progress(this.#read);
  }
}
