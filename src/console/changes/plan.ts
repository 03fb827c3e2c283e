import type { Progress } from '../../browse/changes.ts';
import type { Reversion, ReversionOptions } from '../../browse/restore.ts';
import { Summary } from '../../browse/summary.ts';
import { noLosses, notesOf } from '../../shared/records/ended_leases.ts';
import type { Change } from '../../shared/records/record.ts';
import { withoutPause } from '../activity.ts';
import { writeWithUndo } from '../write_with_undo.ts';

/** How many keys of each kind a confirmation lists. */
export const SHOWN_MAX = 100;

/** All that a restore or an undo will write. */
export interface Plan {
  readonly summary: Summary;
  readonly notes: readonly string[];
  /** The keys that have changed since. The write adds those that change until then. */
  readonly skipped: readonly Uint8Array[];
  /** @returns why the rest was not written, or null */
  write(done: (written: number) => string, progress?: Progress): Promise<string | null>;
}

export async function planOf(
  open: (options: ReversionOptions) => Reversion,
  progress: Progress = () => {},
): Promise<Plan> {
  const [losses, summary] = [noLosses(), new Summary(SHOWN_MAX)];
  const skipped: Uint8Array[] = [];
  const onConflict = (key: Uint8Array) => skipped.push(key);
  const reversion = open({ losses, onConflict, progress });
  const parts: (readonly Change[])[] = [];
  await withoutPause(async () => {
    for await (const changes of reversion.changes()) {
      summary.add(changes);
      parts.push(changes);
    }
  });
  const write: Plan['write'] = (done, show) =>
    writeWithUndo(parts.flat(), done, {
      parts: reversion.checked(parts),
      progress: ({ written }) => show?.(written),
      onConflict,
    });
  const way = losses.ended > 0 ? ['The command line brings them back with --ttl'] : [];
  return { summary, notes: [...notesOf(losses), ...way], skipped, write };
}
