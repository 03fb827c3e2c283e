import { useEffect, useRef, useState } from 'preact/hooks';
import type { messages } from '../../client/index.ts';
import { sizeText } from '../../shared/lib/size_text.ts';
import { lastHeader } from '../connection.ts';
import { ActionDialog } from '../ui/action_dialog.tsx';
import { download } from '../ui/download.ts';
import { number } from '../ui/text.tsx';

interface Props {
  readonly close: () => void;
}

export function Compact({ close }: Props) {
  const current = useRef(lastHeader.value?.revision ?? 0).current;
  return (
    <ActionDialog
      title="Compact the history"
      action="Compact"
      isDangerous
      run={async (etcd, fields) => {
        const revision = Number(fields.get('revision'));
        await etcd.maintenance.compact(revision);
        return `The history begins at revision ${number(revision)}`;
      }}
      close={close}
    >
      <label>
        Discard the history before revision
        <input name="revision" type="number" min="1" max={current} value={current} required />
      </label>
      <p>
        All keys keep their values. Older values and deleted keys are gone: nobody can read, compare
        or restore them any more. Clients that resume a watch from before it must read their keys
        again.
      </p>
    </ActionDialog>
  );
}

/** Saves the state as a file, as `edgetcd snapshot save` does. */
export function Snapshot({ close }: Props) {
  const [bytes, setBytes] = useState<number | null>(null);
  const ended = useRef(new AbortController()).current;
  useEffect(() => () => ended.abort(), []);
  return (
    <ActionDialog
      title="Download a snapshot"
      action="Download"
      run={async (etcd) => {
        // The browser can keep blobs on disk, so that a large snapshot needs little memory.
        const parts: Blob[] = [];
        let length = 0;
        for await (const part of etcd.maintenance.snapshot({ signal: ended.signal })) {
          parts.push(new Blob([part as BlobPart]));
          length += part.length;
          setBytes(length);
        }
        const revision = lastHeader.value?.revision ?? 0;
        download(`edgetcd-r${revision}.db`, new Blob(parts));
        return `Snapshot of ${sizeText(length)} downloaded`;
      }}
      close={close}
    >
      <p>
        The file has everything: all keys with their values, leases and users. Keep it as safe as
        the cluster. <code>npm run restore</code> makes a cluster from it.
      </p>
      {bytes !== null && <p role="status">{sizeText(bytes)} read…</p>}
    </ActionDialog>
  );
}

interface DisarmProps extends Props {
  readonly alarm: messages.AlarmMember;
  readonly name: string;
  readonly reload: () => void;
}

export function Disarm({ alarm: { alarm, memberID }, name, reload, close }: DisarmProps) {
  return (
    <ActionDialog
      title={`Disarm ${alarm} of ${name}`}
      action="Disarm"
      isDangerous
      run={async (etcd) => {
        await etcd.call('/v3/maintenance/alarm', { action: 'DEACTIVATE', memberID, alarm });
        reload();
        return `${alarm} of ${name} is disarmed`;
      }}
      close={close}
    >
      {alarm === 'CORRUPT' ? (
        <p>
          The data of the members differ. The cluster accepts changes again, and the difference
          stays: replace the member that differs first.
        </p>
      ) : (
        <p>
          The cluster accepts new data again. Free space first, by deleting keys and compacting the
          history. Otherwise the alarm returns with the next write.
        </p>
      )}
    </ActionDialog>
  );
}
