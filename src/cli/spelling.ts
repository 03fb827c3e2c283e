import type { Flag } from '../shared/lib/flags.ts';

/** A flag as etcdctl's users write it. */
export interface ClientFlag extends Flag {
  /** The value if the flag stands alone, without an equals sign. Switches have `true`. */
  readonly alone?: string;
  /** Another name of the flag. */
  readonly alias?: string;
  /** A repeated flag adds to the list. Of any other flag the last value counts. */
  readonly isList?: true;
}

export interface Spelled {
  readonly values: ReadonlyMap<string, string>;
  /** The arguments, and the flags that are unknown or lack their value. */
  readonly args: readonly string[];
  /** The arguments after `--`; null without one. */
  readonly rest: readonly string[] | null;
}

/** Reads flags by the rules of etcdctl: `-w json`, `-wjson`, `--prefix 1` with an argument 1. */
export function spelled(argv: readonly string[], flags: readonly ClientFlag[]): Spelled {
  const values = new Map<string, string>();
  const args: string[] = [];
  for (let i = 0; i < argv.length; i++) {
    if (argv[i] === '--') return { values, args, rest: argv.slice(i + 1) };
    const { flag, value, uses, others = [] } = flagAt(argv, i, flags);
    for (const each of others) values.set(each, 'true');
    const earlier = flag?.isList && values.get(flag.flag);
    if (flag === undefined) args.push(argv[i] ?? '');
    else values.set(flag.flag, earlier ? `${earlier},${value}` : value);
    i += uses;
  }
  return { values, args, rest: null };
}

interface FlagAt {
  /** undefined: an argument, or an unknown flag. */
  readonly flag: ClientFlag | undefined;
  readonly value: string;
  /** How many of the following arguments belong to the flag. */
  readonly uses: number;
  /** Switches in front of the flag: `-iw json`. */
  readonly others?: readonly string[];
}

const NONE: FlagAt = { flag: undefined, value: '', uses: 0 };

export function flagAt(argv: readonly string[], at: number, flags: readonly ClientFlag[]): FlagAt {
  const arg = argv[at] ?? '';
  const next = argv[at + 1];
  // etcd's users write long flags with one dash, too.
  const [, name = null, equals, after = ''] = /^--?([^=]+)(=(.*))?$/s.exec(arg) ?? [];
  const long = flags.find(({ flag, alias }) => flag === name || alias === name);
  if (long !== undefined) {
    if (equals === undefined) return withValue(long, next);
    return { flag: long, value: after === 'true' ? (long.alone ?? after) : after, uses: 0 };
  }
  const [, letters = ''] = /^-([a-z].*)$/is.exec(arg) ?? [];
  const others: string[] = [];
  for (let i = 0; i < letters.length; i++) {
    const flag = flags.find(({ short }) => short === letters[i]);
    if (flag === undefined) return NONE;
    const below = letters.slice(i + 1);
    if (flag.value !== undefined && below !== '') {
      return { flag, value: below.replace(/^=/, ''), uses: 0, others };
    }
    if (below === '') return { ...withValue(flag, next), others };
    others.push(flag.flag);
  }
  return NONE;
}

function withValue(flag: ClientFlag, next: string | undefined): FlagAt {
  const alone = flag.value === undefined ? 'true' : flag.alone;
  if (alone !== undefined) return { flag, value: alone, uses: 0 };
  if (next === '--help') return { flag, value: '', uses: 0 };
  // Without a value the flag stays as it is, and parseFlags reports it.
  return next === undefined ? NONE : { flag, value: next, uses: 1 };
}
