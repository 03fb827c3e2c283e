import { stillWanted } from '../browse/changes.ts';
import { sourceOf } from '../browse/records.ts';
import {
  KeysChangedError,
  type Supply,
  skipConflicts,
  Writer,
  type WriterOptions,
} from '../browse/writer.ts';
import { notesOf } from '../shared/records/ended_leases.ts';
import type { Change } from '../shared/records/record.ts';
import { withoutPause } from './activity.ts';
import { problemOf, usedClient } from './connection.ts';
import { notify } from './ui/notices.tsx';
import { counted, number, plainText } from './ui/text.tsx';

type Done = (written: number, expired: number) => string;

/** `3 keys restored, 1 had expired` */
export function doneAs(verb: string): Done {
  return (written, expired) =>
    `${counted(written, 'key')} ${verb}${expired > 0 ? `, ${number(expired)} had expired` : ''}`;
}

interface Writing<T extends Change> {
  readonly progress?: (writer: Writer<T>) => void;
  /** The changes, if they are checked on their way to the writer. */
  readonly parts?: Supply<T>;
  readonly hooks?: WriterOptions<T>;
}

/**
 * Writes changes, which overwrite nobody, and offers to take them back.
 * @param done says what was written
 * @returns why the rest was not written, or null
 */
export async function writeWithUndo<T extends Change>(
  changes: readonly T[],
  done: string | Done,
  { progress, parts = [changes], hooks }: Writing<T> = {},
): Promise<string | null> {
  const undo: Change[] = [];
  const action = {
    label: 'Undo',
    run: () => void takeBack(undo.toReversed()),
  };
  try {
    const writer = new Writer<T>(usedClient(), changes.length, { ...hooks, undo });
    progress?.(writer);
    await withoutPause(() => writer.write(parts, () => progress?.(writer)));
    notify(typeof done === 'string' ? done : done(writer.written, writer.expired), action);
    for (const note of notesOf(writer.losses)) notify(note);
    return null;
  } catch (error) {
    if (undo.length > 0) {
      notify(`Only ${undo.length} of ${counted(changes.length, 'key')} written`, action, true);
    }
    return writeProblemOf(error);
  }
}

async function takeBack(undo: readonly Change[]): Promise<void> {
  const skipped: Uint8Array[] = [];
  const onConflict = async (changed: readonly Change[], batch: readonly Change[]) => {
    for (const { key } of await stillWanted(sourceOf(usedClient()), changed)) skipped.push(key);
    return skipConflicts(changed, batch);
  };
  await writeOrNotify(undo, doneAs('as before'), { hooks: { onConflict } });
  notifySkipped(skipped);
}

const NAMED_MAX = 3;

export function notifySkipped(keys: readonly Uint8Array[]): void {
  if (keys.length === 0) return;
  const names = keys.slice(0, NAMED_MAX).map(plainText).join(', ');
  const more = keys.length > NAMED_MAX ? ', …' : '';
  notify(`Skipped ${counted(keys.length, 'key')} that changed since: ${names}${more}`, null, true);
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
  done: string | Done,
  writing?: Writing<Change>,
): Promise<void> {
  const problem = await writeWithUndo(changes, done, writing);
  if (problem !== null) notify(problem, null, true);
}
