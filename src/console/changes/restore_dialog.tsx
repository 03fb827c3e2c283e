import { useState } from 'preact/hooks';
import type { Keys } from '../../browse/keys.ts';
import { restoreOf } from '../../browse/restore.ts';
import { type Span, Undo } from '../../browse/undo.ts';
import { Dialog } from '../ui/dialog.tsx';
import { Problem } from '../ui/screen.tsx';
import { counted, number } from '../ui/text.tsx';
import { useData } from '../ui/use_data.ts';
import { type Plan, planOf } from './plan.ts';
import { PlannedChanges, SkippedKeys } from './planned_changes.tsx';

/** The revision to which the keys return, or the revisions to undo. */
export type Past = number | Span;

interface Props {
  readonly keys: Keys;
  readonly past: Past;
  readonly close: () => void;
}

/** Shows what a restore or an undo would change, and then writes exactly that. */
export function RestoreDialog({ keys, past, close }: Props) {
  const [status, setStatus] = useState('');
  const { value: plan, problem, reload } = usePlan(keys, past, setStatus);
  const [failure, setFailure] = useState<string | null>(null);
  const [result, setResult] = useState<Plan | null>(null);
  const { title, verb, done } = wordsOf(past);
  const total = plan?.summary.total ?? 0;
  const write = async (shown: Plan): Promise<void> => {
    const known = shown.skipped.length;
    const failed = await shown.write(
      (count) => `${counted(count, 'key')} ${done}`,
      (count) => setStatus(`${number(count)} of ${counted(total, 'key')} written`),
    );
    setFailure(failed);
    setStatus('');
    if (failed === null && shown.skipped.length === known) close();
    else if (failed === null) setResult(shown);
  };
  const lookAgain = (): void => {
    setFailure(null);
    reload();
  };
  const reason = failure ?? problem;
  return (
    <Dialog title={title} close={close}>
      {reason !== null && <Problem text={reason} retry={lookAgain} />}
      {result ? (
        <SkippedKeys keys={result.skipped} verb="Skipped" />
      ) : (
        plan && <Preview plan={plan} />
      )}
      <p class="muted" role="status">
        {status}
      </p>
      <div class="buttons">
        <button type="button" onClick={close}>
          {result ? 'Close' : 'Cancel'}
        </button>
        {result === null && (
          <button
            type="button"
            class={plan?.summary.counts.delete ? 'danger' : 'primary'}
            disabled={status !== '' || reason !== null || total === 0}
            onClick={() => plan && void write(plan)}
          >
            {total === 0 ? verb : `${verb} ${counted(total, 'key')}`}
          </button>
        )}
      </div>
    </Dialog>
  );
}

function usePlan(keys: Keys, past: Past, show: (status: string) => void) {
  return useData((etcd, signal) => {
    show('Comparing with the current keys…');
    return planOf(
      (options) =>
        typeof past === 'number'
          ? restoreOf(etcd, keys, past, options)
          : new Undo(etcd, keys, past, options),
      (count) => {
        signal.throwIfAborted();
        show(`${counted(count, 'version')} read…`);
      },
    ).finally(() => show(''));
  });
}

function wordsOf(past: Past) {
  if (typeof past === 'number') {
    const to = `to revision ${number(past)}`;
    return { title: `Restore ${to}`, verb: 'Restore', done: `restored ${to}` };
  }
  const [first, last] = [past.first, past.last].map(number);
  const which = first === last ? `revision ${first}` : `revisions ${first} to ${last}`;
  return { title: `Undo ${which}`, verb: 'Revert', done: 'reverted' };
}

function Preview({ plan: { summary, skipped, notes } }: { readonly plan: Plan }) {
  return (
    <>
      {summary.total === 0 && <p>There is nothing to write.</p>}
      <PlannedChanges summary={summary} />
      <SkippedKeys keys={skipped} verb="Skips" />
      {notes.map((note) => (
        <p>{note}.</p>
      ))}
    </>
  );
}
