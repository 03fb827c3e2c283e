import type { ChildProcess } from 'node:child_process';
import { format, stripVTControlCharacters } from 'node:util';

/**
 * A test that passes must not hide an exception. So each error that the product logs fails the
 * running test, unless that has announced it. fail_on_errors.ts does that for every suite.
 */

interface Announcement {
  readonly patterns: readonly RegExp[];
  readonly logged: string[];
}

/** The sender of a batch gets its reply after other requests in that batch have ended. */
export const LATE_BATCH =
  /Warning: A promise was resolved or rejected from a different request context/;

const announcements: Announcement[] = [];
const unexpected: string[] = [];

/**
 * Announces errors: for the running test, or outside a test for the rest of the file.
 * @returns the texts of those errors, as they are logged
 */
export function allowErrors(...patterns: RegExp[]): readonly string[] {
  const logged: string[] = [];
  announcements.push({ patterns, logged });
  return logged;
}

/** Takes the place of `console.error`. */
export function logError(...values: unknown[]): void {
  const text = format(...values);
  const matching = announcements.filter(({ patterns }) => patterns.some((one) => one.test(text)));
  for (const { logged } of matching) logged.push(text);
  if (matching.length === 0) unexpected.push(text);
}

/**
 * Begins a test or a file.
 * @returns a function that ends it and its announcements, and throws if others were logged
 */
export function beginScope(outer = announcements.length): () => void {
  return () => {
    announcements.length = Math.min(outer, announcements.length);
    const texts = [...new Set(unexpected.splice(0))];
    if (texts.length === 0) return;
    throw new Error(`errors that no allowErrors() has announced:\n${texts.join('\n')}`);
  };
}

const STACK_FRAME = /^(\S+ \| )? +at .*(:\d+:\d+|<anonymous>)\)?$/;
const ERROR_LINE = /\[ERROR\]|\bUncaught\b|^\S+ \| (\[?error\b|\S+:\d+: error)/;

/**
 * Finds the errors in the output of a process: wrangler's and workerd's, and every exception. The
 * supervisor's output does not tell a member's other errors from its warnings.
 * @returns a function that takes the output in any pieces
 */
export function scanOutput(found: (text: string) => void = logError): (text: string) => void {
  let [rest, previous] = ['', ''];
  return (text) => {
    const lines = (rest + text).split('\n');
    rest = lines.pop() ?? '';
    for (const line of lines.map(stripVTControlCharacters).filter((each) => each.trim())) {
      const beginsStack = STACK_FRAME.test(line) && !STACK_FRAME.test(previous);
      if (ERROR_LINE.test(line)) found(line);
      else if (beginsStack && !ERROR_LINE.test(previous)) found(`${previous}\n${line}`);
      previous = line;
    }
  };
}

/** Fails the running test at an error in the output of the process. */
export function watchErrors({ stdout, stderr }: ChildProcess): void {
  for (const stream of [stdout, stderr]) {
    const scan = scanOutput();
    stream?.on('data', (chunk: Buffer) => scan(chunk.toString()));
  }
}
