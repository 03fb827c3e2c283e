import type { CommandLine } from '../shared/lib/command.ts';
import { badArguments } from './failure.ts';

/** The flags and arguments of a command. */
export interface Parsed {
  readonly line: CommandLine;
  /** The arguments, those after `--` included. */
  readonly args: readonly string[];
  /** The arguments after `--`; null without one. */
  readonly rest: readonly string[] | null;
  /** The flags on the command line, without those that a variable has set. */
  readonly typed: ReadonlySet<string>;
}

/** The value of a flag; 0 if it is not set. @throws Failure */
export function wholeNumber({ line }: Pick<Parsed, 'line'>, flag: string): number {
  const text = line.optional(flag, (given) => given) ?? '0';
  const value = Number(text);
  if (/^[+-]?\d+$/.test(text) && Number.isSafeInteger(value)) return value;
  throw badArguments(`--${flag} must be a whole number, not "${text}"`);
}
