import type { Progress } from '../../browse/changes.ts';
import { type Keys, keysWith } from '../../browse/keys.ts';
import { Journal } from '../../browse/revert/journal.ts';
import type { Plan, Step } from '../../browse/revert/plan.ts';
import { planRestore } from '../../browse/revert/restore.ts';
import { Reversion } from '../../browse/revert/reversion.ts';
import { transactionsOf } from '../../browse/revert/transactions.ts';
import { planUndo } from '../../browse/revert/undo.ts';
import { type Span, spansText } from '../../browse/spans.ts';
import { Summary } from '../../browse/summary.ts';
import type { Etcd } from '../../client/index.ts';
import { printedCommand } from '../../shared/api/printed_command.ts';
import { EMPTY_BYTES, equalBytes } from '../../shared/lib/bytes.ts';
import { withoutPause } from '../activity.ts';
import { target } from '../connection.ts';
import { notify } from '../ui/notices.tsx';
import { doneAs, writeWithUndo } from '../write_with_undo.ts';

/** How many keys of each kind a confirmation lists. */
export const SHOWN_MAX = 100;

/** The revision to which the keys return, or the revisions to undo. */
export type Past = number | Span;

/** All that is left to write of a restore or an undo. */
export interface Preview {
  readonly summary: Summary;
  readonly notes: readonly string[];
  /** The keys that have changed since. The write adds those that change until then. */
  readonly skipped: readonly Uint8Array[];
  readonly isPartial: boolean;
  /**
   * The command to run instead, if the plan takes several transactions. A page may close between
   * them, when the first ones have compacted the history that the rest needs.
   */
  readonly command: string | null;
  /** @returns why the rest was not written, or null */
  write(verb: string): Promise<string | null>;
}

/** A restore or an undo. Once it has begun to write, it keeps its plan for further attempts. */
export class Recovery {
  readonly #keys: Keys;
  readonly #past: Past;
  #begun: { readonly plan: Plan; readonly journal: Journal } | null = null;

  constructor(keys: Keys, past: Past) {
    this.#keys = keys;
    this.#past = past;
  }

  async preview(etcd: Etcd, isWhole = false, progress: Progress = () => {}): Promise<Preview> {
    const begun = this.#begun;
    const plan = begun?.plan ?? (await withoutPause(() => this.#plan(etcd, progress)));
    const journal = begun?.journal ?? new Journal(plan);
    const skipped: Uint8Array[] = [];
    const onSkip = (key: Uint8Array) => skipped.push(key);
    const reversion = new Reversion(etcd, plan, journal, { isWhole, onSkip });
    await reversion.prepare(begun !== null);
    const [steps, summary] = [[...reversion.steps()], new Summary(SHOWN_MAX)];
    summary.add(steps);
    const [, second] = transactionsOf(steps);
    const notes = [...plan.notes, ...reversion.notes()];
    const write: Preview['write'] = async (verb) => {
      this.#begun = { plan, journal };
      const problem = await writeWithUndo(steps, doneAs(verb), {
        parts: reversion.supply,
        hooks: reversion.hooks,
      });
      for (const note of reversion.notes()) if (!notes.includes(note)) notify(note, null, true);
      return problem;
    };
    return {
      ...{ summary, notes, skipped, write },
      isPartial: reversion.isPartial,
      command: second ? this.#command(isWhole) : null,
    };
  }

  #plan(etcd: Etcd, progress: Progress): Promise<Plan> {
    const pages: (readonly Step[])[] = [];
    return typeof this.#past === 'number'
      ? planRestore(etcd, this.#keys, this.#past, { pages, progress })
      : planUndo(etcd, this.#keys, [this.#past], { pages, progress });
  }

  /** Only a folder takes several transactions. */
  #command(isWhole: boolean): string {
    const [past, { key, rangeEnd = EMPTY_BYTES }] = [this.#past, this.#keys];
    const prefix = equalBytes(rangeEnd, keysWith(key).rangeEnd) ? key : EMPTY_BYTES;
    const words = [
      ...(typeof past === 'number' ? ['restore', `--rev=${past}`] : ['undo', spansText([past])]),
      ...(isWhole ? ['--whole-revisions'] : []),
    ];
    return printedCommand(target.value, ['npx', 'edgetcd', ...words, '--prefix'], [prefix]);
  }
}
