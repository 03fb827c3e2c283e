import { type Change, KeysChangedError, type WriteProgress, write } from '../browse/changes.ts';
import { withoutPause } from './activity.ts';
import { problemOf, usedClient } from './connection.ts';
import { notify } from './ui/notices.tsx';
import { counted } from './ui/text.tsx';

/**
 * Writes changes, which overwrite nobody, and offers to take them back.
 * @param done says what was written
 * @returns why the rest was not written, or null
 */
export async function writeWithUndo(
  changes: readonly Change[],
  done: string | ((written: number) => string),
  progress?: WriteProgress,
): Promise<string | null> {
  const undo: Change[] = [];
  const action = {
    label: 'Undo',
    run: () => void writeOrNotify(undo.toReversed(), `${counted(undo.length, 'key')} as before`),
  };
  try {
    await withoutPause(() => write(usedClient(), changes, undo, progress));
    notify(typeof done === 'string' ? done : done(undo.length), action);
    return null;
  } catch (error) {
    if (undo.length > 0) {
      notify(`Only ${undo.length} of ${counted(changes.length, 'key')} written`, action, true);
    }
    if (!(error instanceof KeysChangedError)) {
      return problemOf(error) ?? 'The connection has ended. Look at the keys, and try again.';
    }
    return 'These keys have changed meanwhile. Nothing was overwritten.';
  }
}

/** For writes without a place of their own for problems. */
export async function writeOrNotify(changes: readonly Change[], done: string): Promise<void> {
  const problem = await writeWithUndo(changes, done);
  if (problem !== null) notify(problem, null, true);
}
