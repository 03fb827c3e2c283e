import { parseDuration } from '../shared/lib/duration.ts';
import { Exit, Failure } from './failure.ts';
import { FORMATS, type Format } from './global_flags.ts';
import type { Output } from './output.ts';
import type { Parsed } from './parsed.ts';
import { resolveAccess, Target } from './target.ts';
import type { Streams } from './terminal.ts';

/** One run of a command: its arguments, its output and its cluster. */
export class Task implements Parsed, Streams {
  readonly line: Parsed['line'];
  readonly args: Parsed['args'];
  readonly rest: Parsed['rest'];
  readonly typed: Parsed['typed'];
  readonly out: Output;
  readonly err: Output;
  readonly input: Streams['input'];
  readonly environment: Streams['environment'];
  readonly format: Format;
  readonly isHex: boolean;
  readonly timeoutMs: number;
  #target: Target | null = null;

  constructor({ line, args, rest, typed }: Parsed, { out, err, input, environment }: Streams) {
    this.line = line;
    this.args = args;
    this.rest = rest;
    this.typed = typed;
    this.out = out;
    this.err = err;
    this.input = input;
    this.environment = environment;
    this.format = formatOf(line.value('write-out', (text) => text));
    this.isHex = line.isOn('hex');
    const timeout = line.value('command-timeout', (text) => text);
    const timeoutMs = parseDuration(timeout);
    if (timeoutMs === null) {
      throw new Failure(`--command-timeout must be a duration such as 5s, not "${timeout}"`);
    }
    this.timeoutMs = timeoutMs;
  }

  /** The cluster that flags, variables and the profile name. @throws Failure */
  get target(): Target {
    this.#target ??= new Target(resolveAccess(this, this.environment), this, this.timeoutMs);
    return this.#target;
  }

  /** The same cluster, for requests that also accept the operator's token. @throws Failure */
  asOperator(): Target {
    const token = this.environment['EDGETCD_OPERATOR_TOKEN'];
    return new Target(resolveAccess(this, this.environment, token), this, this.timeoutMs);
  }

  get hasWritten(): boolean {
    return this.#target?.hasWritten === true;
  }

  /** The client of the target. */
  etcd(): ReturnType<Target['etcd']> {
    return this.target.etcd();
  }

  /** Text of a flag; null if it is not set. */
  text(flag: string): string | null {
    return this.line.optional(flag, (given) => given);
  }

  /**
   * Reports all problems of the command line at once.
   * @param names of the arguments that the command needs @throws CommandError
   */
  check(...names: readonly string[]): void {
    const { line, args } = this;
    const [missing, extra] = [names.find((_, i) => !args[i]), args[names.length]];
    if (missing !== undefined) line.refuse(`${missing} is missing`);
    if (extra !== undefined) line.refuse(`unexpected argument "${extra}"`);
    line.check(Number.POSITIVE_INFINITY);
  }
}

function formatOf(text: string): Format {
  const format = FORMATS.find((each) => each === text);
  if (format !== undefined) return format;
  const known = `the formats are ${FORMATS.join(', ')}`;
  throw new Failure(`unsupported output format "${text}": ${known}`, Exit.format);
}
