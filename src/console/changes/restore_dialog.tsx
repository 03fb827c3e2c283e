import { useState } from 'preact/hooks';
import type { Keys } from '../../shared/browse/keys.ts';
import { planRestore, type RestorePlan } from '../../shared/browse/restore.ts';
import { Dialog } from '../ui/dialog.tsx';
import { Problem } from '../ui/screen.tsx';
import { Bytes, counted, number } from '../ui/text.tsx';
import { useData } from '../ui/use_data.ts';
import { writeWithUndo } from '../write_with_undo.ts';
import { Kind } from './compared_keys.tsx';
import { Brief } from './difference.tsx';
import { differenceOf } from './listed_change.ts';

interface Props {
  readonly keys: Keys;
  readonly revision: number;
  readonly close: () => void;
}

const SHOWN_CHANGES = 100;

/** Shows what a restore would change, and then writes exactly that. */
export function RestoreDialog({ keys, revision, close }: Props) {
  const { value: plan, problem, reload } = useData((etcd) => planRestore(etcd, keys, revision));
  const [failure, setFailure] = useState<string | null>(null);
  const [isBusy, setBusy] = useState(false);
  const changes = plan?.changes ?? [];
  const write = async (): Promise<void> => {
    setBusy(true);
    const done = `${counted(changes.length, 'key')} restored to revision ${number(revision)}`;
    const failed = await writeWithUndo(changes, done);
    setFailure(failed);
    setBusy(false);
    if (failed === null) close();
  };
  const lookAgain = (): void => {
    setFailure(null);
    reload();
  };
  const reason = failure ?? problem;
  return (
    <Dialog title={`Restore to revision ${number(revision)}`} close={close}>
      {reason !== null && <Problem text={reason} retry={lookAgain} />}
      {plan === null && problem === null && <p class="muted">Comparing with the current keys…</p>}
      {plan !== null && <Plan {...plan} />}
      <div class="buttons">
        <button type="button" onClick={close}>
          Cancel
        </button>
        <button
          type="button"
          class="primary"
          disabled={isBusy || reason !== null || changes.length === 0}
          onClick={() => void write()}
        >
          {changes.length === 0 ? 'Restore' : `Restore ${counted(changes.length, 'key')}`}
        </button>
      </div>
    </Dialog>
  );
}

function Plan({ changes, withoutLease }: RestorePlan) {
  if (changes.length === 0) return <p>Nothing has changed since then.</p>;
  return (
    <>
      <ul class="plan">
        {changes.slice(0, SHOWN_CHANGES).map(({ key, before, after }) => {
          const difference = differenceOf(key, before?.value ?? null, after);
          return (
            <li>
              <Kind of={difference} />
              <span class="name">
                <Bytes bytes={key} />
              </span>
              <Brief of={difference} />
            </li>
          );
        })}
      </ul>
      {changes.length > SHOWN_CHANGES && (
        <p class="muted">and {counted(changes.length - SHOWN_CHANGES, 'more key')}</p>
      )}
      {withoutLease > 0 && (
        <p>
          {counted(withoutLease, 'key')} had a lease. Restored keys have none, so they stay until
          somebody deletes them.
        </p>
      )}
    </>
  );
}
