import { keyLine } from '../../browse/key_lines.ts';
import type { Keys } from '../../browse/keys.ts';
import { exportedRecords } from '../../browse/records.ts';
import { noLosses, notesOf } from '../../shared/records/ended_leases.ts';
import { withoutPause } from '../activity.ts';
import { problemOf, usedClient } from '../connection.ts';
import { download } from '../ui/download.ts';
import { notify } from '../ui/notices.tsx';

/** Downloads keys in the format of `edgetcd export`. */
export async function exportKeys(keys: Keys): Promise<void> {
  try {
    const lines: string[] = [];
    const losses = noLosses();
    await withoutPause(async () => {
      for await (const key of exportedRecords(usedClient(), keys, losses))
        lines.push(`${keyLine(key)}\n`);
    });
    download('keys.jsonl', new Blob(lines));
    for (const note of notesOf(losses)) notify(note);
  } catch (error) {
    notify(problemOf(error) ?? 'Nothing was exported.', null, true);
  }
}
