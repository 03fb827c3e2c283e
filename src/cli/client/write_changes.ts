import type { Progress } from '../../browse/changes.ts';
import { Summary } from '../../browse/summary.ts';
import { KeysChangedError, type OnConflict, type Parts, Writer } from '../../browse/writer.ts';
import type { Change } from '../../shared/records/record.ts';
import { asFailure, Exit, Failure } from '../failure.ts';
import type { Task } from '../task.ts';
import { hasTerminal, isConfirmed } from '../terminal.ts';
import { printLosses, printSummary } from './changes.ts';
import { counted, quoted } from './go_text.ts';

/** Writes many keys for a user: it asks first, shows progress, and says how far it has come. */

/** Few changes of each kind, so that the deletions are still on the screen at the question. */
export function newSummary(): Summary {
  return new Summary(10);
}

export function asks(task: Task): boolean {
  return hasTerminal(task) && !task.line.isOn('yes');
}

/** @throws Failure unless the user agrees */
export async function confirm(task: Task, verb: string, summary: Summary): Promise<void> {
  if (summary.total === 0) return;
  printSummary(task.err, summary);
  const action = `${verb} ${counted(summary.total, 'key')} (${summary.text})`;
  if (await isConfirmed(task, `${task.target.urls}: ${action}?`)) return;
  throw new Failure('nothing was written');
}

const PROGRESS_MS = 2_000;

/** Prints a line from time to time, so short work prints none. */
export function progressOf({ err }: Task, all: number | null, verb: string): Progress {
  let shownMs = Date.now();
  return (done) => {
    if (Date.now() - shownMs < PROGRESS_MS || done === all) return;
    shownMs = Date.now();
    const of = all === null ? '' : ` of ${counted(all, 'key')}`;
    err.line(`${done.toLocaleString('en')}${of} ${verb}`);
  };
}

function leftOut(count: number): string {
  if (count === 0) return '';
  return `; ${counted(count, 'key')} had expired and ${count === 1 ? 'was' : 'were'} left out`;
}

const SIGNALS = ['SIGINT', 'SIGTERM'] as const;

interface Writing<T> {
  /** Says where a change comes from. */
  readonly placeOf?: (change: T) => string;
  readonly onConflict?: OnConflict;
}

/**
 * @param parts of the changes, each of which is written before the next is taken
 * @param all how many changes there are at most
 * @throws Failure
 */
export async function writeAll<T extends Change>(
  task: Task,
  parts: Parts<T>,
  all: number,
  { placeOf = () => '', onConflict }: Writing<T>,
): Promise<void> {
  const show = progressOf(task, all, 'written');
  const writer = new Writer<T>(await task.etcd(), all, { onConflict });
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
    const { expired, written, revision } = writer;
    const last = revision === 0 ? '' : ` at revision ${revision}`;
    task.err.line(`${counted(written, 'key')} written${last}${leftOut(expired)}`);
  } catch (error) {
    const failure = asFailure(error, task.hasWritten);
    if (failure === null || error instanceof KeysChangedError) throw error;
    const { next, written } = writer;
    const rest = next && failure.exit === Exit.unknown ? ', and perhaps those of that request' : '';
    const advice = failure.exit === Exit.interrupted ? 'Repeat' : 'Remove the cause and repeat';
    const lines = [
      failure.message,
      ...(next
        ? [`The request that begins with the key ${quoted(next.key)}${placeOf(next)} was next.`]
        : []),
      `${written.toLocaleString('en')} of ${counted(all, 'key')} are written${rest}.`,
      `${advice} the command: it continues with the keys that still differ.`,
    ];
    throw new Failure(lines.join('\n'), failure.exit);
  } finally {
    printLosses(task.err, writer.losses);
    for (const signal of SIGNALS) process.off(signal, interrupt);
  }
}
