import type { Etcd } from '../../client/index.ts';
import { textOf } from '../../shared/lib/bytes.ts';
import { countedNotes } from '../../shared/records/ended_leases.ts';
import { hasPassed, reversed } from '../../shared/records/record.ts';
import type { Source } from '../../shared/records/source.ts';
import { outdated, stillWanted } from '../changes.ts';
import { currentRevision } from '../keys.ts';
import { sourceOf } from '../records.ts';
import { spansOf, spansText } from '../spans.ts';
import { type Supply, skipConflicts, Writer, type WriterOptions } from '../writer.ts';
import type { Journal } from './journal.ts';
import type { Plan, Step } from './plan.ts';
import { transactionsOf } from './transactions.ts';

export interface ReversionOptions {
  /** A conflict skips the whole group of its key, unless a part of that is written already. */
  readonly isWhole: boolean;
  /** @param hasChanged false: only another key of its group has changed */
  readonly onSkip: (key: Uint8Array, hasChanged: boolean) => void;
}

/** A note names no more spans of revisions. */
const NAMED_MAX = 10;

/**
 * One run of a plan. It supplies a writer with transactions, and decides about its conflicts.
 * Nothing here depends on the order in which the transactions end.
 */
export class Reversion {
  /** The positions of the steps that are skipped. */
  readonly skipped = new Set<number>();
  readonly #etcd: Etcd;
  readonly #source: Source;
  readonly #plan: Plan;
  readonly #journal: Journal;
  readonly #options: ReversionOptions;
  /** The groups with a skipped step, and how many keys of each revision are skipped. */
  readonly #broken = new Map<number, Map<number, number>>();
  /** The groups with a written step. */
  readonly #begun = new Set<number>();
  /** An earlier run has created these keys, but has not checked them. */
  readonly #revived: Step[] = [];
  /** These have the planned value after a deletion, and no record says who has written it. */
  readonly #doubtful: Step[] = [];
  /** The transactions that the history has not been searched for yet, by their revisions. */
  readonly #unchecked = new Map<number, readonly Step[]>();
  #found = 0;
  #creates = false;

  constructor(etcd: Etcd, plan: Plan, journal: Journal, options: ReversionOptions) {
    this.#etcd = etcd;
    this.#source = sourceOf(etcd);
    this.#plan = plan;
    this.#journal = journal;
    this.#options = options;
  }

  /** Finds the steps that are left. It only reads. @param isResumed another run has begun */
  async prepare(isResumed: boolean): Promise<void> {
    if (isResumed) await this.#follow();
    for (const page of this.#plan.pages) {
      this.#creates ||= page.some(({ before }) => before === null);
      for (const step of page) if (step.isConflict) this.#skip(step);
      if (isResumed) await this.#review(page.filter(({ isConflict }) => !isConflict));
    }
  }

  /** The steps that are neither written nor skipped. */
  *steps(): Generator<Step, void> {
    for (const page of this.#plan.pages) yield* this.#open(page);
  }

  /** What a user must know about the steps that are left, or at the end about those written. */
  notes(): string[] {
    const partial = this.#partialRevisions();
    const spans = spansOf(partial);
    const count = `${partial.length} ${partial.length === 1 ? 'revision' : 'revisions'}`;
    const named = spansText(spans.slice(0, NAMED_MAX)) + (spans.length > NAMED_MAX ? ',…' : '');
    const found = 'had the planned value already; such keys count as written by the earlier run';
    const gap =
      'Changes since the plan are compacted, so a key that was created and deleted in them comes back';
    return [
      ...countedNotes([[this.#found, found]]),
      ...this.#doubtful.map(
        ({ key }) =>
          `The earlier run may have revived "${textOf(key)}", which another client had deleted`,
      ),
      ...(this.#journal.hasGap && this.#creates ? [gap] : []),
      ...(partial.length > 0
        ? [`Skipped keys leave ${count} reverted only in part: ${named}`]
        : []),
    ];
  }

  get isPartial(): boolean {
    return this.#partialRevisions().length > 0;
  }

  /** For a writer with {@link hooks}. */
  readonly supply: Supply<Step> = (settled) => this.#transactions(settled);

  readonly hooks: WriterOptions<Step> = {
    onConflict: async (changed, batch) => {
      for (const step of await stillWanted(this.#source, changed)) this.#skip(step);
      return this.#open(batch.filter((step) => !changed.includes(step)));
    },
    onWritten: (batch, revision) => {
      this.#journal.add({ revision, steps: batch.map(({ at }) => at) });
      for (const { link } of batch) if (link) this.#begun.add(link.group);
      if (this.#creates) this.#unchecked.set(revision, batch);
    },
    // No comparison shows that a missing key was created and deleted again. The history does.
    onReached: async (revision) => {
      if (!this.#creates) return 0;
      await this.#journal.follow(this.#etcd, revision);
      const reached = [...this.#unchecked].filter(([at]) => at <= revision);
      for (const [at] of reached) this.#unchecked.delete(at);
      const steps = reached.flatMap(([, batch]) => batch);
      return this.#takeBack(steps.filter((step) => this.#revives(step)));
    },
  };

  async *#transactions(settled: () => Promise<void>): AsyncGenerator<Step[], void> {
    await this.#takeBack(this.#revived);
    // The user may have taken long to agree.
    if (this.#creates) await this.#follow();
    let last: number | undefined;
    for (const steps of transactionsOf(this.steps())) {
      const group = steps[0]?.link?.group;
      // A conflict in the first transaction of a group still skips all of it.
      const isUndecided = group !== undefined && group === last && !this.#begun.has(group);
      if (this.#options.isWhole && isUndecided) await settled();
      last = steps.at(-1)?.link?.group;
      yield this.#open(steps);
    }
  }

  async #follow(): Promise<void> {
    const now = await currentRevision(this.#etcd, { key: this.#plan.keys.key });
    await this.#journal.follow(this.#etcd, now);
  }

  /** Compares steps with the cluster, because the journal lacks writes whose response was lost. */
  async #review(steps: readonly Step[]): Promise<void> {
    const journal = this.#journal;
    const written = steps.filter((step) => journal.writtenAt(step) !== undefined);
    this.#revived.push(...written.filter((step) => this.#revives(step)));
    const kept = written.filter(
      (step) => !this.#revives(step) && !hasPassed(step.expiry, Date.now()),
    );
    for (const step of await stillWanted(this.#source, kept))
      this.#skip({ ...step, link: undefined });
    const others = steps.filter(
      (step) => journal.writtenAt(step) === undefined && !this.#revives(step),
    );
    const deleted = steps.filter(
      (step) => journal.writtenAt(step) === undefined && this.#revives(step),
    );
    const differing = await stillWanted(this.#source, deleted);
    this.#doubtful.push(...deleted.filter((step) => !differing.includes(step)));
    const changed = await outdated(this.#source, others);
    for (const step of await stillWanted(this.#source, [...changed.keys()])) this.#skip(step);
    for (const [step, current] of changed) {
      const revision = current?.modRevision ?? journal.deletedAt(step);
      if (this.skipped.has(step.at) || revision === undefined) continue;
      journal.add({ revision, steps: [step.at] });
      written.push(step);
      this.#found++;
    }
    for (const { link } of written) if (link) this.#begun.add(link.group);
    // A group must know all of its conflicts before its first step counts as open.
    for (const step of steps) if (this.#revives(step)) this.#skip(step);
  }

  /** Whether the step creates a key that another client has deleted since the plan. */
  #revives(step: Step): boolean {
    const deleted = step.before === null ? this.#journal.deletedAt(step) : undefined;
    return deleted !== undefined && deleted < (this.#journal.writtenAt(step) ?? Infinity);
  }

  /** Deletes revived keys again, unless they have changed. @returns their number */
  async #takeBack(steps: readonly Step[]): Promise<number> {
    if (steps.length === 0) return 0;
    const journal = this.#journal;
    for (const step of steps) this.#skip(step);
    const writer = new Writer(this.#etcd, steps.length, { onConflict: skipConflicts });
    await writer.write([steps.map((step) => reversed(step, journal.writtenAt(step) ?? 0, 0))]);
    for (const revision of writer.revisions) journal.add({ revision, steps: [] });
    return steps.length;
  }

  #open(steps: readonly Step[]): Step[] {
    const unwritten = steps.filter((step) => this.#journal.writtenAt(step) === undefined);
    for (const step of unwritten) if (this.#revives(step)) this.#skip(step);
    for (const step of this.#options.isWhole ? unwritten : []) {
      const group = step.link?.group;
      if (group && this.#broken.has(group) && !this.#begun.has(group)) this.#skip(step, false);
    }
    return unwritten.filter(({ at }) => !this.skipped.has(at));
  }

  #skip({ key, at, link }: Step, hasChanged = true): void {
    if (this.skipped.has(at)) return;
    this.skipped.add(at);
    this.#options.onSkip(key, hasChanged);
    if (link === undefined) return;
    const counts = this.#broken.get(link.group) ?? new Map<number, number>();
    for (const revision of link.revisions) counts.set(revision, (counts.get(revision) ?? 0) + 1);
    this.#broken.set(link.group, counts);
  }

  /** The revisions of which some keys are skipped, while others of their group are not. */
  #partialRevisions(): number[] {
    if (this.#broken.size === 0) return [];
    const reverted = new Set(this.#begun);
    for (const { link } of this.steps()) if (link) reverted.add(link.group);
    return [...reverted]
      .flatMap((group) => [...(this.#broken.get(group) ?? [])])
      .filter(([revision, skipped]) => skipped < (this.#plan.keyCounts.get(revision) ?? 0))
      .map(([revision]) => revision);
  }
}
