import { type Flag, type FlagSection, flagLines, parseFlags, variableOf } from './flags.ts';
import { asTyped } from './typed_command.ts';
import { hintOf, parseBoolean } from './values.ts';

/** A command as its help text describes it. */
export interface Command {
  /** What the user types before the flags: `npm start --`. */
  readonly name: string;
  readonly about: string;
  /** The usage text after the name. */
  readonly usage: string;
  readonly flags: readonly FlagSection[];
  /** Flags that are accepted but not listed. */
  readonly others?: readonly Flag[];
  /** Lines below the flags. */
  readonly notes?: readonly string[];
  readonly examples: readonly string[];
}

export type Environment = Readonly<Record<string, string | undefined>>;

/** Variables that are equivalent to flags: ETCD_A_B to `--a-b`. */
export interface Variables {
  readonly values: Environment;
  /**
   * The configuration file whose keys they are. With a file, flags that have a variable are
   * ignored.
   */
  readonly file: string | null;
  /** The variables that hold defaults, by flag. The flag and its own variable override them. */
  readonly defaults?: Readonly<Record<string, string>>;
}

/** The command line is invalid: one line for each problem, and how to print the help text. */
export class CommandError extends Error {
  override readonly name = 'CommandError';
}

/** An invalid value. The message completes "--flag must be …". */
export class Wanted extends Error {
  override readonly name = 'Wanted';
}

interface Given {
  readonly text: string;
  /** The flag, variable or key that set the value. */
  readonly name: string;
}

export function helpText(command: Command): string {
  const { name, about, usage, notes, examples } = command;
  const lines = [
    about,
    '',
    'Usage:',
    `  ${name} ${usage}`,
    '',
    ...flagLines(command.flags),
    ...(notes === undefined ? [] : [...notes, '']),
    'Examples:',
    ...examples.map((example) => `  ${example}`),
  ];
  return asTyped(lines.join('\n'));
}

/**
 * Reads the values of a command line. It collects the errors, with defaults in place of invalid
 * values, and `check` reports them all at once.
 */
export class CommandLine {
  readonly help: boolean;
  readonly args: readonly string[];
  /** Remarks for the user that are not errors. */
  readonly notes: string[] = [];
  readonly #command: Command;
  readonly #flags: ReadonlyMap<string, Flag>;
  readonly #given = new Map<string, Given>();
  readonly #defaults = new Map<string, Given>();
  readonly #problems: string[];

  /** @param variables settings from the environment or a file */
  constructor(command: Command, argv: readonly string[], variables: Variables | null = null) {
    const flags = allFlags(command);
    const { help, values, args, problems } = parseFlags(argv, flags);
    this.#command = command;
    this.#flags = new Map(flags.map((flag) => [flag.flag, flag]));
    this.#problems = [...problems];
    this.help = help;
    this.args = args;
    for (const [flag, texts] of values) {
      const isList = this.#flags.get(flag)?.isList === true;
      const text = isList ? texts.filter((each) => each !== '').join() : (texts.at(-1) ?? '');
      const isAlone = variables === null || this.#flags.get(flag)?.isOwn === true;
      if (!isAlone && variables.file !== null) {
        this.notes.push(`--${flag} is ignored: ${variables.file} decides`);
        continue;
      }
      if (texts.length > 1 && !isList) {
        if (isAlone) this.refuse(`--${flag} is given more than once`);
        else this.notes.push(`--${flag} is given more than once; the last counts: ${text}`);
      }
      this.#given.set(flag, { text, name: `--${flag}` });
    }
    if (variables !== null) this.#takeVariables(flags, variables);
  }

  /** Whether the user has set the flag. An empty value counts as not set. */
  has(flag: string): boolean {
    return Boolean(this.#given.get(flag)?.text);
  }

  /** Whether the user has given the flag an empty value, as an unset variable of a script does. */
  isEmpty(flag: string): boolean {
    return this.#given.get(flag)?.text === '';
  }

  /**
   * The value, parsed by a function that throws {@link Wanted}; the flag's default if it is not
   * set.
   */
  value<T>(flag: string, read: (text: string) => T): T {
    return this.optional(flag, read) ?? read(this.#flags.get(flag)?.fallback ?? '');
  }

  /** Like `value`, but null if the flag is not set and no variable holds a default for it. */
  optional<T>(flag: string, read: (text: string) => T): T | null {
    const given = (this.has(flag) ? this.#given : this.#defaults).get(flag);
    if (given === undefined) return null;
    const { text, name } = given;
    if (text === '') return null;
    try {
      return read(text);
    } catch (error) {
      if (!(error instanceof Wanted)) throw error;
      this.refuse(`${name} must be ${error.message}, not "${text}"${hintOf(text)}`);
      return null;
    }
  }

  /** A variable may spell it as Go does, and a wrong spelling must not turn a switch off. */
  isOn(flag: string): boolean {
    const read = (text: string): boolean => {
      const value = parseBoolean(text);
      if (value === null) throw new Wanted('true or false');
      return value;
    };
    return this.optional(flag, read) ?? false;
  }

  /** All etcd settings that the user has given, by variable. */
  get variables(): Readonly<Record<string, string>> {
    const given = this.#settings.filter(([, { text }]) => text !== '');
    return Object.fromEntries(given.map(([flag, { text }]) => [variableOf(flag), text]));
  }

  /** Replaces the variables in a text with the names that the user has set them by. */
  named(text: string): string {
    const names = new Map(this.#settings.map(([flag, { name }]) => [variableOf(flag), name]));
    return text.replace(/\bETCD_[A-Z0-9_]+/g, (variable) => names.get(variable) ?? variable);
  }

  refuse(problem: string): void {
    if (!this.#problems.includes(problem)) this.#problems.push(problem);
  }

  /** @param argsMax how many arguments may follow the flags @throws CommandError */
  check(argsMax = 0): void {
    for (const arg of this.args.slice(argsMax)) this.refuse(`unexpected argument "${arg}"`);
    const [first, ...more] = this.#problems;
    if (first === undefined) return;
    const list =
      more.length === 0
        ? [first]
        : [`${more.length + 1} problems:`, ...[first, ...more].map((each) => `  ${each}`)];
    throw new CommandError([...list, `${this.#command.name} --help lists the flags`].join('\n'));
  }

  /** All etcd settings that the user has given, by flag. */
  get #settings(): [flag: string, given: Given][] {
    return [...this.#given].filter(([flag]) => this.#flags.get(flag)?.isOwn !== true);
  }

  /** As in etcd, a flag and its variable must not both be set, because one would be ignored. */
  #takeVariables(flags: readonly Flag[], { values, file, defaults }: Variables): void {
    for (const { flag, isOwn } of flags) {
      const variable = variableOf(flag);
      const text = values[variable];
      if (isOwn) continue;
      const name = defaults?.[flag];
      // An empty variable turns the default off, as it turns off any other variable of an image.
      if (name && text === undefined) this.#defaults.set(flag, { text: values[name] ?? '', name });
      if (!text) continue;
      if (this.#given.has(flag)) {
        this.refuse(
          `conflicting environment variable "${variable}" is shadowed by corresponding ` +
            'command-line flag (either unset environment variable or disable flag)',
        );
      } else {
        this.#given.set(flag, { text, name: file === null ? variable : `${flag} in ${file}` });
      }
    }
  }
}

export function allFlags({ flags, others = [] }: Pick<Command, 'flags' | 'others'>): Flag[] {
  return [...flags.flatMap(([, below]) => below), ...others];
}
