import { useEffect } from 'preact/hooks';
import { indexWarning } from '../../browse/collections/indexes.ts';
import { keysWith } from '../../browse/keys.ts';
import { Recovery } from '../changes/plan.ts';
import { client, problemOf } from '../connection.ts';
import { goTo } from '../route.ts';
import { ActionDialog } from '../ui/action_dialog.tsx';
import { notify } from '../ui/notices.tsx';
import { Bytes, counted } from '../ui/text.tsx';
import { notifySkipped } from '../write_with_undo.ts';
import type { Folder } from './folder.ts';
import { useIndexWarning } from './use_index_warning.tsx';

interface Props {
  readonly folder: Folder;
  readonly close: () => void;
}

/** Says what would be deleted, and afterwards offers to bring it back. */
export function DeleteFolder({ folder, close }: Props) {
  void folder.version.value;
  const { prefix, keyCount, attributeKeys } = folder;
  useEffect(() => {
    if (keyCount === null) folder.readMore();
  }, []);
  const { isDone, notice } = useIndexWarning(
    (etcd) => indexWarning(etcd, prefix, 'delete'),
    folder,
  );
  const isAll = prefix.length === 0;
  const keys = keysWith(prefix);
  return (
    <ActionDialog
      title="Delete folder"
      action="Delete"
      isDangerous
      isReady={isDone}
      run={async (etcd) => {
        const attributes = attributeKeys.size;
        const { deleted, header } = await etcd.call('/v3/kv/deleterange', keys);
        notify(
          `${counted(Math.max(0, deleted - attributes), 'key')} deleted`,
          // Without a deletion, the revision is that of another write.
          deleted === 0
            ? null
            : {
                label: 'Undo',
                run: () => void bringBack(prefix, header?.revision ?? 0),
              },
        );
        close();
        return null;
      }}
      close={close}
    >
      <p>
        This deletes {keyCount === null ? 'all keys' : counted(keyCount, 'key')}{' '}
        {isAll ? 'of the cluster' : 'below '}
        {!isAll && (
          <code>
            <Bytes bytes={prefix} />
          </code>
        )}
        . The history keeps them until the next compaction.
      </p>
      {notice}
    </ActionDialog>
  );
}

/** Undoes the deletion. If somebody has created one of its keys meanwhile, that one stays. */
async function bringBack(prefix: Uint8Array, revision: number): Promise<void> {
  const etcd = client.value;
  if (etcd === null) return;
  try {
    const span = { first: revision, last: revision };
    const plan = await new Recovery(keysWith(prefix), span).preview(etcd);
    if (plan.command !== null) {
      notify(
        'This undo needs the command line. "Undo this revision" shows the command.',
        null,
        true,
      );
      return goTo('changes', { prefix, rev: revision });
    }
    const problem = await plan.write('restored');
    if (problem !== null) notify(problem, null, true);
    for (const note of plan.notes) notify(note);
    notifySkipped(plan.skipped);
  } catch (error) {
    notify(problemOf(error) ?? 'Nothing was restored.', null, true);
  }
}
