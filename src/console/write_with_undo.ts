import { type Change, KeysChangedError, Writer } from '../shared/browse/changes.ts';
import { withoutPause } from './activity.ts';
import { problemOf, usedClient } from './connection.ts';
import { notify } from './ui/notices.tsx';
import { counted } from './ui/text.tsx';

/**
 * Writes changes, which overwrite nobody, and offers to take them back.
 * @param done says what was written
 * @returns why the rest was not written, or null
 */
export async function writeWithUndo<T extends Change>(
  changes: readonly T[],
  done: string | ((written: number) => string),
  progress?: (writer: Writer<T>) => void,
): Promise<string | null> {
  const undo: Change[] = [];
  const action = {
    label: 'Undo',
    run: () => void writeOrNotify(undo.toReversed(), `${counted(undo.length, 'key')} as before`),
  };
  try {
    const writer = new Writer<T>(usedClient(), changes.length, undo);
    progress?.(writer);
    await withoutPause(() => writer.write([changes], () => progress?.(writer)));
    notify(typeof done === 'string' ? done : done(undo.length), action);
    return null;
  } catch (error) {
    if (undo.length > 0) {
      notify(`Only ${undo.length} of ${counted(changes.length, 'key')} written`, action, true);
    }
    return writeProblemOf(error);
  }
}

export function writeProblemOf(error: unknown): string {
  if (error instanceof KeysChangedError) {
    return 'These keys have changed meanwhile. Nothing was overwritten.';
  }
  return problemOf(error) ?? 'The connection has ended. Look at the keys, and try again.';
}

/** For writes without a place of their own for problems. */
export async function writeOrNotify(
  changes: readonly Change[],
  done: string | ((written: number) => string),
): Promise<void> {
  const problem = await writeWithUndo(changes, done);
  if (problem !== null) notify(problem, null, true);
}
