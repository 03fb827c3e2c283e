import { recordsOf } from '../../server/state/mvcc/history.ts';
import { toKeyValue } from '../../server/state/mvcc/key_version.ts';
import { AS_SENT } from '../../server/state/mvcc/stored_form.ts';
import { decodeRecord } from '../../server/state/mvcc/version_codec.ts';
import { SnapshotReceiver } from '../../server/state/snapshot.ts';
import { SnapshotStream } from '../../shared/api/backup/snapshot_stream.ts';
import { textOf } from '../../shared/lib/bytes.ts';

/** The live keys of a small snapshot file, as text. @throws Error if the file is damaged */
export function snapshotKeys(file: Uint8Array): Map<string, string> {
  const keys = new Map<string, string>();
  const receiver = new SnapshotReceiver(
    {
      stagePut(table, rows) {
        if (table !== 'history') return;
        for (const version of rows
          .flatMap(({ value }) => [...recordsOf(value)])
          .map(decodeRecord)) {
          if (version.deleted) keys.delete(textOf(version.key));
          else keys.set(textOf(version.key), textOf(toKeyValue(version, false, true).value));
        }
      },
    },
    AS_SENT,
  );
  const stream = new SnapshotStream();
  for (const chunk of [...stream.push(file), ...stream.finish()]) receiver.write(chunk);
  receiver.finish();
  return keys;
}
