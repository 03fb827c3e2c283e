import { describedKeys } from '../../shared/browse/attributes.ts';
import { keyLine } from '../../shared/browse/key_lines.ts';
import type { Keys } from '../../shared/browse/keys.ts';
import { withoutPause } from '../activity.ts';
import { problemOf, usedClient } from '../connection.ts';
import { download } from '../ui/download.ts';
import { notify } from '../ui/notices.tsx';

/** Downloads keys in the format of `edgetcd export`. */
export async function exportKeys(keys: Keys): Promise<void> {
  try {
    const lines: string[] = [];
    await withoutPause(async () => {
      for await (const key of describedKeys(usedClient(), keys)) lines.push(`${keyLine(key)}\n`);
    });
    download('keys.jsonl', new Blob(lines));
  } catch (error) {
    notify(problemOf(error) ?? 'Nothing was exported.', null, true);
  }
}
