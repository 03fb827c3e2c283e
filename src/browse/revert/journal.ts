import type { Etcd } from '../../client/index.ts';
import { importLimits } from '../../shared/config/import.ts';
import { mapKey } from '../../shared/lib/bytes.ts';
import { changedKeys } from '../history.ts';
import { chunksOf } from '../records.ts';
import type { Span } from '../spans.ts';
import type { Plan, Step } from './plan.ts';

/** A transaction of the plan has written the steps at these positions. */
interface Written {
  readonly revision: number;
  readonly steps: readonly number[];
}

/** The history up to a revision was searched for deletions. */
interface Followed {
  readonly revision: number;
  readonly deletions: readonly (readonly [name: string, revision: number])[];
  /** A part of that history was compacted already. */
  readonly hasGap: boolean;
}

/** Each entry is a fact of its own, so their order does not matter, and the last may get lost. */
export type Entry = Written | Followed;

/** What has happened since a plan was made. A later run cannot rely on the history for that. */
export class Journal {
  /** Those of the plan's own transactions. */
  readonly revisions = new Set<number>();
  hasGap = false;
  /** Gets each new entry, to keep it for a later run. */
  onEntry: (entry: Entry) => void = () => {};
  readonly #plan: Plan;
  readonly #written = new Map<number, number>();
  readonly #deleted = new Map<string, number>();
  #followed: number;

  constructor(plan: Plan) {
    this.#plan = plan;
    this.#followed = plan.revision;
  }

  /** The newest revision that is known to exist. */
  get revision(): number {
    return [...this.revisions].reduce((most, each) => Math.max(most, each), this.#followed);
  }

  writtenAt({ at }: Step): number | undefined {
    return this.#written.get(at);
  }

  /** The revision of the key's first deletion since the plan. */
  deletedAt({ key }: Step): number | undefined {
    return this.#deleted.size === 0 ? undefined : this.#deleted.get(mapKey(key));
  }

  add(entry: Entry): void {
    if ('steps' in entry) {
      this.revisions.add(entry.revision);
      for (const at of entry.steps) this.#written.set(at, entry.revision);
    } else {
      this.#followed = Math.max(this.#followed, entry.revision);
      this.hasGap ||= entry.hasGap;
      for (const [name, revision] of entry.deletions) {
        this.#deleted.set(name, Math.min(revision, this.#deleted.get(name) ?? revision));
      }
    }
    this.onEntry(entry);
  }

  /** Learns of the deletions up to a revision. It sends no request if nobody else has written. */
  async follow(etcd: Etcd, revision: number): Promise<void> {
    const deletions: [string, number][] = [];
    let hasGap = false;
    const read = async ({ first, last }: Span): Promise<void> => {
      for await (const page of changedKeys(etcd, this.#plan.keys, first, last)) {
        hasGap ||= page.compactRevision > first;
        for (const { type, kv } of page.changes) {
          if (kv && type === 'DELETE') deletions.push([mapKey(kv.key), kv.modRevision]);
        }
      }
    };
    for (const spans of chunksOf(this.#othersUpTo(revision), importLimits.writesInFlightMax)) {
      await Promise.all(spans.map(read));
    }
    this.add({ revision, deletions, hasGap });
  }

  /** The revisions of other clients that were not searched yet. */
  #othersUpTo(revision: number): Span[] {
    const spans: Span[] = [];
    for (let first = this.#followed + 1, at = first; at <= revision + 1; at++) {
      if (at <= revision && !this.revisions.has(at)) continue;
      if (first < at) spans.push({ first, last: at - 1 });
      first = at + 1;
    }
    return spans;
  }
}
