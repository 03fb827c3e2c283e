import { parseDuration } from './duration.ts';
import { withoutPasswords } from './passwords.ts';
import { hintOf, parseBoolean } from './values.ts';

/** The configuration is invalid: the member reports it and does not start. */
export class SettingsError extends Error {
  override readonly name = 'SettingsError';
  /** One or more messages, each with the variable, its value and what is valid. */
  readonly problems: readonly string[];

  constructor(...problems: readonly string[]) {
    const shown = problems.map(withoutPasswords);
    super(shown.join('; '));
    this.problems = shown;
  }
}

/** Environment variables. An empty one counts as not set. */
type Variables = { readonly [name: string]: unknown };

/**
 * Reads variables as etcd reads its flags. It collects all problems, so that `check` reports them
 * together; until then the default replaces an invalid value.
 */
export class EnvReader<N extends string> {
  readonly #variables: Variables;
  readonly problems: string[] = [];

  constructor(variables: { readonly [name in N]?: unknown }) {
    this.#variables = variables;
  }

  /** Null if the variable is not set. */
  text(name: N): string | null {
    const value = this.#variables[name];
    return typeof value === 'string' && value !== '' ? value : null;
  }

  /** An integer. @param what the unit for the message, such as `a number of milliseconds` */
  number(name: N, fallback: number, least = 0, what = 'a number'): number {
    const text = this.text(name);
    if (text === null) return fallback;
    const value = Number(text);
    if (/^-?\d+$/.test(text) && Number.isSafeInteger(value) && value >= least) return value;
    const bound = least > 0 ? ` of at least ${least}` : '';
    return this.#wrong(name, `${what}${bound}`, text, fallback);
  }

  /** The milliseconds of a Go duration: `1h30m`, `100ms`, `0`. */
  durationMs(name: N, fallbackMs: number, leastMs = 0): number {
    const text = this.text(name);
    if (text === null) return fallbackMs;
    const ms = parseDuration(text);
    if (ms !== null && ms >= leastMs) return ms;
    const bound = leastMs === 0 ? '' : ` of at least ${leastMs}ms`;
    return this.#wrong(name, `a duration${bound}, as 5m or 1.5s`, text, fallbackMs);
  }

  /** A boolean of Go's flags: 1, t, T, true, TRUE, True and their opposites. */
  flag(name: N, fallback: boolean): boolean {
    const text = this.text(name);
    if (text === null) return fallback;
    return parseBoolean(text) ?? this.#wrong(name, 'true or false', text, fallback);
  }

  /** One of several fixed values. */
  choice<C extends string>(name: N, known: readonly C[], fallback: C): C {
    const text = this.text(name) ?? fallback;
    const found = known.find((each) => each === text);
    return found ?? this.#wrong(name, `one of ${known.join(', ')}`, text, fallback);
  }

  refuse(...problems: readonly string[]): void {
    this.problems.push(...problems.map(withoutPasswords));
  }

  /** Returns the result of `read`, or null if it throws a SettingsError, which is collected. */
  attempt<T>(read: () => T): T | null {
    try {
      return read();
    } catch (error) {
      if (!(error instanceof SettingsError)) throw error;
      this.refuse(...error.problems);
      return null;
    }
  }

  /** @throws SettingsError with all problems so far */
  check(): void {
    if (this.problems.length > 0) throw new SettingsError(...this.problems);
  }

  #wrong<T>(name: N, wanted: string, text: string, fallback: T): T {
    this.refuse(`${name} must be ${wanted}, not "${text}"${hintOf(text)}`);
    return fallback;
  }
}
