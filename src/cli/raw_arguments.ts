import { readFileSync } from 'node:fs';
import type { Environment } from '../shared/lib/command.ts';
import { argumentText } from './client/go_text.ts';

/** Node puts U+FFFD in place of the bytes of an argument that are not UTF-8. */
export function mayHaveLostBytes(args: readonly string[]): boolean {
  return args.some((arg) => arg.includes('\ufffd'));
}

/** The arguments of the program with all their bytes; null if the system does not have them. */
export function rawArguments(environment: Environment): string[] | null {
  // npm and npx have replaced the bytes themselves, and have overwritten their own command line.
  if (/\bedgetcd\b/.test(environment['npm_lifecycle_script'] ?? '')) return null;
  const args = process.argv.slice(2);
  // With a channel, an older Node has started this one and has passed its arguments on.
  const raw = commandLineOf(process.channel ? process.ppid : process.pid).slice(-args.length);
  const isSame = args.length > 0 && args.every((arg, i) => raw[i]?.toString() === arg);
  return isSame ? raw.map(argumentText) : null;
}

/** Empty on systems other than Linux. */
function commandLineOf(pid: number): Buffer[] {
  try {
    const words = readFileSync(`/proc/${pid}/cmdline`, 'latin1').split('\0').slice(0, -1);
    return words.map((word) => Buffer.from(word, 'latin1'));
  } catch {
    return [];
  }
}
