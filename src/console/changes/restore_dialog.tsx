import { useState } from 'preact/hooks';
import type { Keys } from '../../browse/keys.ts';
import { Dialog } from '../ui/dialog.tsx';
import { Problem } from '../ui/screen.tsx';
import { counted, number } from '../ui/text.tsx';
import { useData } from '../ui/use_data.ts';
import { type Past, type Preview, Recovery } from './plan.ts';
import { PlannedChanges, SkippedKeys } from './planned_changes.tsx';

interface Props {
  readonly keys: Keys;
  readonly past: Past;
  readonly close: () => void;
}

/** Shows what a restore or an undo would change, and then writes exactly that. */
export function RestoreDialog({ keys, past, close }: Props) {
  const [status, setStatus] = useState('');
  const [isWhole, setWhole] = useState(false);
  const { value: plan, problem, reload } = usePreview({ keys, past }, isWhole, setStatus);
  const [failure, setFailure] = useState<string | null>(null);
  const [result, setResult] = useState<Preview | null>(null);
  const { title, verb, done } = wordsOf(past);
  const total = plan?.summary.total ?? 0;
  const write = async (shown: Preview): Promise<void> => {
    const known = shown.skipped.length;
    setStatus('Writing…');
    const failed = await shown.write(done);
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
      {result && <SkippedKeys keys={result.skipped} verb="Skipped" isWhole={isWhole} />}
      {!result && plan && <Planned {...{ plan, isWhole, setWhole }} isBusy={status !== ''} />}
      <p class="muted" role="status">
        {status}
      </p>
      <div class="buttons">
        <button type="button" onClick={close}>
          {result || plan?.command ? 'Close' : 'Cancel'}
        </button>
        {result === null && !plan?.command && (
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

function usePreview(
  { keys, past }: Omit<Props, 'close'>,
  isWhole: boolean,
  show: (status: string) => void,
) {
  const [recovery] = useState(() => new Recovery(keys, past));
  return useData(
    (etcd, signal) => {
      show('Comparing with the current keys…');
      const progress = (count: number): void => {
        signal.throwIfAborted();
        show(`${counted(count, 'version')} read…`);
      };
      return recovery.preview(etcd, isWhole, progress).finally(() => signal.aborted || show(''));
    },
    [isWhole],
  );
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

interface PlannedProps {
  readonly plan: Preview;
  readonly isBusy: boolean;
  readonly isWhole: boolean;
  readonly setWhole: (isWhole: boolean) => void;
}

function Planned({ plan, isBusy, isWhole, setWhole }: PlannedProps) {
  const { summary, skipped, notes, isPartial, command } = plan;
  return (
    <>
      {summary.total === 0 && <p>There is nothing to write.</p>}
      <PlannedChanges summary={summary} />
      <SkippedKeys keys={skipped} verb="Skips" isWhole={isWhole} />
      {notes.map((note) => (
        <p>{note}.</p>
      ))}
      {(isPartial || isWhole) && (
        <label class="inline">
          <input
            type="checkbox"
            checked={isWhole}
            disabled={isBusy}
            onChange={() => setWhole(!isWhole)}
          />{' '}
          Skip a whole revision if one of its keys has changed
        </label>
      )}
      {command !== null && (
        <>
          <p class="problem">
            This takes several writes, and the page could not resume them after an interruption. Run
            this command, which saves its plan first:
          </p>
          <pre class="variables command">{command}</pre>
        </>
      )}
    </>
  );
}
