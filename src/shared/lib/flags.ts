import { parseBoolean } from './values.ts';

/** A flag of a command. */
export interface Flag {
  readonly flag: string;
  /**
   * A placeholder for the value, such as `<ms>`. A flag without one is a switch: `--debug` is
   * `--debug=true`.
   */
  readonly value?: string;
  readonly meaning: string;
  readonly fallback?: string;
  /** One letter that is short for the flag: `w` for `-w`. */
  readonly short?: string;
  /** The flag has no equivalent variable or key of a configuration file. */
  readonly isOwn?: true;
  /** The value is a list with commas, to which a repetition of the flag adds. */
  readonly isList?: true;
}

/** A heading and the flags below it. */
export type FlagSection = readonly [heading: string, flags: readonly Flag[]];

/** The variable of a flag, by etcd's rule. */
export function variableOf(flag: string): string {
  return `ETCD_${flag.toUpperCase().replaceAll('-', '_')}`;
}

export interface ParsedFlags {
  /** The arguments include `--help` or `-h`, and nothing else matters. */
  readonly help: boolean;
  /** The values of each flag, in order. */
  readonly values: ReadonlyMap<string, readonly string[]>;
  readonly args: readonly string[];
  readonly problems: readonly string[];
}

/**
 * Parses flags by the rules of Go's `flag` package, which etcd uses: one dash or two, `--flag
 * value` or `--flag=value`, and a switch takes a value only after an equals sign. Unlike Go it
 * continues after the first error and after arguments that are not flags.
 */
export function parseFlags(
  argv: readonly string[],
  flags: readonly Pick<Flag, 'flag' | 'value'>[],
): ParsedFlags {
  const known = new Map(flags.map((flag) => [flag.flag, flag]));
  const values = new Map<string, string[]>();
  const args: string[] = [];
  const problems: string[] = [];
  let help = false;
  for (let i = 0; i < argv.length; i++) {
    const arg = argv[i] ?? '';
    if (arg === '--') {
      args.push(...argv.slice(i + 1));
      break;
    }
    const [, name, equals, after = ''] = /^--?([^-=][^=]*)(=(.*))?$/s.exec(arg) ?? [];
    const next = argv[i + 1];
    if (name === undefined) {
      args.push(arg);
      continue;
    }
    const flag = known.get(name);
    if (flag === undefined) {
      if (name === 'help' || name === 'h') help = true;
      else problems.push(unknownFlag(name, [...known.keys()]));
      // The next argument is most likely its value: report one error, not two.
      if (equals === undefined && next !== undefined && !next.startsWith('-')) i++;
      continue;
    }
    if (flag.value !== undefined && equals === undefined) i++;
    const read = readValue(flag, equals === undefined ? undefined : after, next);
    if ('problem' in read) problems.push(read.problem);
    else values.set(name, [...(values.get(name) ?? []), read.value]);
    if ('isWord' in read) i++;
  }
  return { help, values, args, problems };
}

type ReadValue = { readonly value: string } | { readonly problem: string; readonly isWord?: true };

/** @param after the text after the equals sign @param next the following argument */
function readValue(
  { flag, value }: Pick<Flag, 'flag' | 'value'>,
  after: string | undefined,
  next: string | undefined,
): ReadValue {
  if (value !== undefined) {
    const text = after ?? next;
    return text === undefined ? { problem: `--${flag} needs a value, ${value}` } : { value: text };
  }
  if (after === undefined) {
    if (next === undefined || parseBoolean(next) === null) return { value: 'true' };
    return { problem: `--${flag} ${next}: write --${flag}=${next}`, isWord: true };
  }
  const isOn = parseBoolean(after);
  if (isOn !== null) return { value: String(isOn) };
  return { problem: `--${flag} must be true or false, not "${after}"` };
}

function unknownFlag(name: string, known: readonly string[]): string {
  const near = nearest(name, known);
  return `unknown flag --${name}${near === null ? '' : `; did you mean --${near}?`}`;
}

/** Whether the argument asks for the help text. */
export function isHelp(arg: string): boolean {
  return /^--?h(elp)?$/.test(arg);
}

/** The known name that the user probably meant, or null if none is similar. */
export function nearest(name: string, known: readonly string[]): string | null {
  const distances = known.map((each) => [distance(name, each), each] as const);
  const [least, found] = distances.sort(([a], [b]) => a - b)[0] ?? [];
  if (least === undefined || found === undefined) return null;
  return least <= Math.max(1, Math.floor(name.length / 4)) ? found : null;
}

/** The edit distance: letters to insert, delete, replace or swap with their neighbour. */
function distance(a: string, b: string): number {
  let [before, last] = [[] as number[], Array.from({ length: b.length + 1 }, (_, j) => j)];
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    for (let j = 1; j <= b.length; j++) {
      const isSame = a[i - 1] === b[j - 1];
      const replaced = (last[j - 1] ?? 0) + (isSame ? 0 : 1);
      const isSwapped = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1];
      const swapped = isSwapped ? (before[j - 2] ?? 0) + 1 : replaced;
      row.push(Math.min(replaced, swapped, (last[j] ?? 0) + 1, (row[j - 1] ?? 0) + 1));
    }
    [before, last] = [last, row];
  }
  return last[b.length] ?? 0;
}

/** A few long names must not push all descriptions to the right. */
const LEFT_COLUMN_MAX = 36;

/** The section of a help text that lists flags. */
export function flagLines(sections: readonly FlagSection[]): string[] {
  const rows = sections.map(([heading, flags]) => [heading, flags.map(rowOf)] as const);
  rows[0]?.[1].push(['-h, --help', 'This text']);
  const widths = rows.flatMap(([, below]) => below.map(([left]) => left.length));
  const width = Math.min(Math.max(...widths), LEFT_COLUMN_MAX);
  return rows.flatMap(([heading, below]) => [
    `${heading}:`,
    ...below.map(([left, meaning]) => `  ${left.padEnd(width)}  ${meaning}`),
    '',
  ]);
}

function rowOf({ flag, short, value, meaning, fallback }: Flag): [left: string, meaning: string] {
  const letter = short === undefined ? '' : `-${short}, `;
  const left = `${letter}--${flag}${value === undefined ? '' : ` ${value}`}`;
  return [left, `${meaning}${fallback === undefined ? '' : ` (default: ${fallback})`}`];
}
