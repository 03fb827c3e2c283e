import {
  type Change,
  KeysChangedError,
  type Parts,
  type Progress,
  Writer,
} from '../../shared/browse/changes.ts';
import { asFailure, Exit, Failure } from '../failure.ts';
import type { Task } from '../task.ts';
import { hasTerminal, isConfirmed } from '../terminal.ts';
import { printChanges } from './changes.ts';
import { counted, quoted } from './go_text.ts';

/** Writes many keys for a user: it asks first, shows progress, and says how far it has come. */

/** Shows the changes. @returns false if the user only wanted to see them @throws Failure */
export async function isAgreed(
  task: Task,
  changes: readonly Change[],
  verb: string,
): Promise<boolean> {
  const { out, err, line } = task;
  if (line.isOn('dry-run')) {
    printChanges(out, changes);
    return false;
  }
  if (changes.length > 0 && asks(task)) {
    printChanges(err, changes);
    await confirm(task, `${verb} ${counted(changes.length, 'key')}`);
  }
  return true;
}

export function asks(task: Task): boolean {
  return hasTerminal(task) && !task.line.isOn('yes');
}

/** @throws Failure unless the user agrees */
export async function confirm(task: Task, action: string): Promise<void> {
  if (await isConfirmed(task, `${task.target.urls}: ${action}?`)) return;
  throw new Failure('nothing was written');
}

const PROGRESS_MS = 2_000;

/** Prints a line from time to time, so short work prints none. */
export function progressOf({ err }: Task, all: number, verb: string): Progress {
  let shownMs = Date.now();
  return (done) => {
    if (Date.now() - shownMs < PROGRESS_MS || done === all) return;
    shownMs = Date.now();
    err.line(`${done.toLocaleString('en')} of ${counted(all, 'key')} ${verb}`);
  };
}

function leftOut(count: number): string {
  if (count === 0) return '';
  return `; ${counted(count, 'key')} had expired and ${count === 1 ? 'was' : 'were'} left out`;
}

const SIGNALS = ['SIGINT', 'SIGTERM'] as const;

/**
 * @param parts of the changes, each of which is written before the next is taken
 * @param all how many changes there are at most
 * @param placeOf says where a change comes from @throws Failure
 */
export async function writeAll<T extends Change>(
  task: Task,
  parts: Parts<T>,
  all: number,
  placeOf: (change: T) => string = () => '',
): Promise<void> {
  const show = progressOf(task, all, 'written');
  const writer = new Writer<T>(await task.etcd(), all);
  let isInterrupted = false;
  // The request in progress ends first, so that the count is exact. A second signal does not wait.
  const interrupt = (): void => {
    isInterrupted = true;
  };
  for (const signal of SIGNALS) process.once(signal, interrupt);
  try {
    await writer.write(parts, () => {
      if (isInterrupted && writer.done < all) throw new Failure('interrupted', Exit.interrupted);
      show(writer.written);
    });
    const { done, written, revision } = writer;
    const last = revision === 0 ? '' : ` at revision ${revision}`;
    task.err.line(`${counted(written, 'key')} written${last}${leftOut(done - written)}`);
  } catch (error) {
    const failure = asFailure(error, task.hasWritten);
    if (failure === null || error instanceof KeysChangedError) throw error;
    const { next, written } = writer;
    const rest = next && failure.exit === Exit.unknown ? ', and perhaps those of that request' : '';
    const lines = [
      failure.message,
      ...(next
        ? [`The request that begins with the key ${quoted(next.key)}${placeOf(next)} was next.`]
        : []),
      `${written.toLocaleString('en')} of ${counted(all, 'key')} are written${rest}.`,
      'Remove the cause and repeat the command: it continues with the keys that still differ.',
    ];
    throw new Failure(lines.join('\n'), failure.exit);
  } finally {
    for (const signal of SIGNALS) process.off(signal, interrupt);
  }
}
