import { Code, type Etcd, EtcdError } from '../../client/index.ts';
import { importLimits } from '../../shared/config/import.ts';
import { bytesOfMapKey, mapKey } from '../../shared/lib/bytes.ts';
import { type Change, isPlace, recordNameOf } from '../../shared/records/record.ts';
import { RecordReader } from '../../shared/records/record_reader.ts';
import { fittingKeys, type Source } from '../../shared/records/source.ts';
import { stillWanted } from '../changes.ts';
import { changedKeys } from '../history.ts';
import { currentRevision, type Keys } from '../keys.ts';
import { PageSize } from '../page_size.ts';
import { sourceOf } from '../records.ts';
import { hullOf, type Span } from '../spans.ts';
import { Links } from './links.ts';
import { type Plan, Planner, type PlanOptions } from './plan.ts';

/** The first page shows how large the values are. */
const FIRST_PAGE_KEYS = 16;

/**
 * Plans to take back what some revisions have done to a range, and nothing else.
 * @param spans in ascending order
 * @throws EtcdError if a span is in the future, or the revision before them is compacted
 */
export function planUndo(
  etcd: Etcd,
  keys: Keys,
  spans: readonly Span[],
  options: PlanOptions,
): Promise<Plan> {
  return new Undo(etcd, spans, options).plan(keys);
}

/** What the history says of a key that the spans have changed. */
interface Facts {
  /** Before the spans. */
  existed: boolean;
  /** After them. */
  readonly exists: boolean;
  /** Another revision has changed it since they began. */
  hasChanged: boolean;
}

/** It holds the names of the keys in memory, and the values of one page. */
class Undo {
  readonly #etcd: Etcd;
  readonly #source: Source;
  readonly #spans: readonly Span[];
  readonly #options: PlanOptions;
  readonly #planner: Planner;
  readonly #facts = new Map<string, Facts>();
  readonly #links = new Links();
  #read = 0;
  /** What the readers have read for the current page of values. */
  #pageBytes: number | null = null;

  constructor(etcd: Etcd, spans: readonly Span[], options: PlanOptions) {
    this.#etcd = etcd;
    this.#source = sourceOf(etcd);
    this.#spans = spans;
    this.#options = options;
    this.#planner = new Planner(this.#source, options);
  }

  async plan(range: Keys): Promise<Plan> {
    const { first, last } = hullOf(this.#spans);
    // Revision 1 is the empty store.
    const past = Math.max(1, first - 1);
    const source = sourceOf(this.#etcd, (bytes) => this.#countBytes(bytes));
    const [earlier, later] = [new RecordReader(source, past), new RecordReader(source, last)];
    await later.versions([range.key], { keysOnly: true });
    for (const span of this.#spans.toReversed()) await this.#readSpan(range, span);
    const names = [...this.#facts.keys()].sort();
    const keys = rangeOf(names) ?? range;
    const revision = await currentRevision(this.#etcd, { key: keys.key });
    if (names.length > 0) await this.#readOthers(keys, revision);
    // Only now, because the history ends without an error where it is compacted.
    await earlier.versions([range.key], { keysOnly: true });
    await this.#readValues(names, earlier, later);
    return this.#planner.finish({ keys, past, revision, keyCounts: this.#links.keyCounts });
  }

  async #readSpan(keys: Keys, { first, last }: Span): Promise<void> {
    for await (const { changes } of changedKeys(this.#etcd, keys, first, last)) {
      for (const { type, kv, prevKv = null } of changes) {
        if (kv === undefined) continue;
        const [name, existed] = [mapKey(kv.key), kv.version !== 1];
        const facts = this.#facts.get(name);
        if (facts) facts.existed = existed;
        else this.#facts.set(name, { existed, exists: type === 'PUT', hasChanged: false });
        if (!isPlace(kv) && !isPlace(prevKv)) this.#links.add(recordNameOf(kv.key), kv.modRevision);
      }
      this.#count(changes.length);
    }
  }

  /** Reads the revisions between the spans, and after them. */
  async #readOthers(keys: Keys, now: number): Promise<void> {
    for (const [at, { last }] of this.#spans.entries()) {
      const next = this.#spans[at + 1]?.first ?? now + 1;
      for await (const { changes } of changedKeys(this.#etcd, keys, last + 1, next - 1)) {
        for (const { kv } of changes) {
          const facts = kv && this.#facts.get(mapKey(kv.key));
          if (facts) facts.hasChanged = true;
        }
        this.#count(changes.length);
      }
    }
  }

  async #readValues(sorted: string[], earlier: RecordReader, later: RecordReader): Promise<void> {
    const hadValue = (name: string) => {
      const facts = this.#facts.get(name);
      return facts?.existed || facts?.hasChanged;
    };
    const exists = (name: string) => this.#facts.get(name)?.exists;
    const names = this.#links.gathered(sorted, (name) => recordNameOf(bytesOfMapKey(name)));
    // Pages of neighbours show their namespaces themselves.
    if (names.some((name, at) => name !== sorted[at])) {
      await Promise.all([
        earlier.expect(sorted.filter(hadValue)),
        later.expect(sorted.filter(exists)),
      ]);
    }
    const size = new PageSize(importLimits.pageKeys);
    for (let at = 0, fitting = FIRST_PAGE_KEYS; at < names.length; ) {
      const [{ length }, changed] = await size.read(async (count) => {
        this.#pageBytes = 0;
        const page = names.slice(at, at + count);
        const olds = (await earlier.versions(page.filter(hadValue).map(bytesOfMapKey))).values();
        const news = (await later.versions(page.filter(exists).map(bytesOfMapKey))).values();
        const pairs = page.map((name) => ({
          before: (hadValue(name) && olds.next().value) || null,
          after: (exists(name) && news.next().value) || null,
        }));
        return [page, await earlier.compare(later, pairs)] as const;
      }, fitting);
      await this.#add(await this.#planner.revert(changed));
      at += length;
      this.#count(length);
      fitting = fittingKeys(length, this.#pageBytes ?? 0);
    }
  }

  /** Large values may follow small ones, so a page can be far larger than the last one promised. */
  #countBytes(bytes: number): void {
    if (this.#pageBytes === null) return;
    this.#pageBytes += bytes;
    if (this.#pageBytes <= importLimits.pageBytesMax) return;
    throw new EtcdError(Code.resourceExhausted, 'the values of a page are too large');
  }

  async #add(changes: readonly Change[]): Promise<void> {
    const steps = changes.map((change) => ({
      ...change,
      link: this.#links.of(recordNameOf(change.key)),
      isConflict: this.#facts.get(mapKey(change.key))?.hasChanged === true,
    }));
    const changed = steps.filter(({ isConflict }) => isConflict);
    const conflicts = new Set(await stillWanted(this.#source, changed));
    this.#planner.add(steps.filter((step) => !step.isConflict || conflicts.has(step)));
  }

  #count(read: number): void {
    this.#read += read;
    this.#options.progress(this.#read);
  }
}

function rangeOf(sorted: readonly string[]): Keys | null {
  const [first, last] = [sorted[0], sorted.at(-1)];
  if (first === undefined) return null;
  const rangeEnd = first === last ? undefined : bytesOfMapKey(`${last}\0`);
  return { key: bytesOfMapKey(first), rangeEnd };
}
