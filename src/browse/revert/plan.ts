import {
  countedNotes,
  noLosses,
  notesOf,
  withKnownEnds,
} from '../../shared/records/ended_leases.ts';
import {
  type Change,
  copyOf,
  differs,
  hasLease,
  isPlace,
  type KeyRecord,
} from '../../shared/records/record.ts';
import type { KeyInBoth } from '../../shared/records/record_reader.ts';
import type { Source } from '../../shared/records/source.ts';
import type { Progress } from '../changes.ts';
import type { Keys } from '../keys.ts';

/** How a key is tied to others, because a revision has changed them together. */
export interface Link {
  /** Keys have the same group if a chain of such revisions connects them. */
  readonly group: number;
  readonly revisions: readonly number[];
}

/** The change of one key in a plan. */
export interface Step extends Change {
  /** Its position in the plan. */
  readonly at: number;
  readonly link?: Link | undefined;
  /** The key had changed before the plan was made, so the step is not written. */
  readonly isConflict?: boolean;
}

/**
 * All that an undo or a restore will write. It needs no history, because a cluster compacts that
 * when the writes need the room.
 */
export interface Plan {
  readonly keys: Keys;
  /** The revision whose values return. */
  readonly past: number;
  /** The plan accounts for all changes up to this revision. */
  readonly revision: number;
  /** The number of keys that each revision of a link has changed. */
  readonly keyCounts: ReadonlyMap<number, number>;
  /** What a user must know before the first write. */
  readonly notes: readonly string[];
  /** The steps of a group follow each other. */
  readonly pages: Iterable<readonly Step[]>;
}

export interface PlanOptions {
  /** An empty list for the pages, which need not be in memory. */
  readonly pages: Iterable<readonly Step[]> & { push(page: readonly Step[]): unknown };
  /** Gets the number of versions that were read. */
  readonly progress: Progress;
  /** For keys whose deadline or lease has ended. 0: they never end. */
  readonly ttlMs?: number | undefined;
}

/** Makes steps of the records that have changed, and counts those that it treats specially. */
export class Planner {
  readonly #source: Source;
  readonly #options: PlanOptions;
  readonly #losses = noLosses();
  readonly #counts = { steps: 0, expired: 0, revived: 0, held: 0 };

  constructor(source: Source, options: PlanOptions) {
    this.#source = source;
    this.#options = options;
  }

  /** What takes back the changes of these records. */
  async revert(changed: readonly KeyInBoth<KeyRecord>[]): Promise<Change[]> {
    const pairs = changed.filter(({ before, after }) => !isPlace(before) && !isPlace(after));
    this.#losses.places += changed.length - pairs.length;
    const [unknown, { ttlMs }] = [noLosses(), this.#options];
    const pasts = pairs.map(({ before }) => before);
    const known = await withKnownEnds(this.#source, pasts, unknown, true);
    this.#losses.guessed += unknown.guessed;
    const nowMs = Date.now();
    const changes = pairs.flatMap(({ before: past, after: before }, at): Change | [] => {
      if (past === null) return before ? { key: before.key, before, after: null } : [];
      const { key, value: after, metadata } = past;
      const copy = known[at] && { ...copyOf(key, known[at], nowMs), before };
      if (copy?.after) return copy;
      if (ttlMs !== undefined) {
        this.#counts.revived++;
        const end = ttlMs > 0 ? { expiry: { ttlMs } } : { lease: 0n };
        return { key, before, after, metadata, ...end };
      }
      if (copy) this.#counts.expired++;
      else this.#losses.ended++;
      return copy ?? [];
    });
    return changes.filter(differs);
  }

  add(steps: readonly Omit<Step, 'at'>[]): void {
    if (steps.length === 0) return;
    for (const { before, after, isConflict } of steps) {
      if (before && hasLease(before) && after === null && !isConflict) this.#counts.held++;
    }
    this.#options.pages.push(steps.map((step) => ({ ...step, at: this.#counts.steps++ })));
  }

  finish(basis: Omit<Plan, 'notes' | 'pages'>): Plan {
    const { expired, revived, held } = this.#counts;
    const notes = [
      ...notesOf(this.#losses),
      ...countedNotes([
        [
          expired,
          'had a deadline that has passed; such keys are left out, or deleted if they exist',
        ],
        [revived, 'had a deadline or a lease that has ended; --ttl brings such keys back'],
        [held, 'with a living lease will be deleted; the owners of such keys are not told'],
      ]),
    ];
    if (this.#losses.ended + expired > 0) {
      notes.push('--ttl on the command line brings back the keys that have ended');
    }
    return { ...basis, notes, pages: this.#options.pages };
  }
}
