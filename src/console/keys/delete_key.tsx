import { useEffect } from 'preact/hooks';
import { indexWarning } from '../../browse/collections/indexes.ts';
import type { Change } from '../../shared/records/record.ts';
import { ActionDialog } from '../ui/action_dialog.tsx';
import { writeOrNotify } from '../write_with_undo.ts';
import { useIndexWarning } from './use_index_warning.tsx';

interface Props {
  readonly deletion: Change;
  readonly close: () => void;
  /** Called after the write. */
  readonly done: () => void;
}

/** Deletes a key at once, because Undo brings it back. Only an indexed record needs a question. */
export function DeleteKey({ deletion, close, done }: Props) {
  const { isDone, notice } = useIndexWarning((etcd) => indexWarning(etcd, deletion.key, 'delete'));
  const remove = async (): Promise<null> => {
    close();
    await writeOrNotify([deletion], 'Key deleted');
    done();
    return null;
  };
  const isHarmless = isDone && notice === null;
  useEffect(() => {
    if (isHarmless) void remove();
  }, [isHarmless]);
  if (notice === null) return null;
  return (
    <ActionDialog
      title="Delete record"
      action="Delete"
      isDangerous
      isReady={isDone}
      run={remove}
      close={close}
    >
      {notice}
    </ActionDialog>
  );
}
