import type { Change } from '../../shared/browse/changes.ts';
import { type Keys, keysAt, keysWith } from '../../shared/browse/keys.ts';
import { withoutPause } from '../activity.ts';
import { client, problemOf } from '../connection.ts';
import { ActionDialog } from '../ui/action_dialog.tsx';
import { notify } from '../ui/notices.tsx';
import { Bytes, counted } from '../ui/text.tsx';
import { writeOrNotify } from '../write_with_undo.ts';
import type { Folder } from './folder.ts';

interface Props {
  readonly folder: Folder;
  readonly close: () => void;
}

/** Says what would be deleted, and afterwards offers to bring it back. */
export function DeleteFolder({ folder: { prefix, keyCount, attributeKeys }, close }: Props) {
  const isAll = prefix.length === 0;
  const keys = keysWith(prefix);
  return (
    <ActionDialog
      title="Delete folder"
      action="Delete"
      isDangerous
      run={async (etcd) => {
        const attributes = attributeKeys.size;
        const { deleted, header } = await etcd.call('/v3/kv/deleterange', keys);
        const before = (header?.revision ?? 0) - 1;
        notify(`${counted(Math.max(0, deleted - attributes), 'key')} deleted`, {
          label: 'Undo',
          run: () => void bringBack(keys, before),
        });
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
    </ActionDialog>
  );
}

/** Creates the keys of a revision again. If somebody has created one meanwhile, it stays. */
async function bringBack(keys: Keys, revision: number): Promise<void> {
  const etcd = client.value;
  if (etcd === null) return;
  const changes: Change[] = [];
  try {
    await withoutPause(async () => {
      for await (const { key, value, lease } of keysAt(etcd, keys, revision)) {
        changes.push({ key, before: null, after: value, lease });
      }
    });
  } catch (error) {
    return notify(problemOf(error) ?? 'Nothing was restored.', null, true);
  }
  // A deadline has ended with its key, like a lease that has expired since.
  await writeOrNotify(changes, (count) => {
    const lost = count < changes.length ? `; the time of ${changes.length - count} has ended` : '';
    return `${counted(count, 'key')} restored${lost}`;
  });
}
