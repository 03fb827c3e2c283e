import { parseDuration } from '../shared/lib/duration.ts';
import { type Access, resolveAccess } from './access.ts';
import { Exit, Failure } from './failure.ts';
import { FORMATS, type Format } from './global_flags.ts';
import type { Output } from './output.ts';
import type { Parsed } from './parsed.ts';
import { Target } from './target.ts';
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
  readonly isOfEtcdctl: boolean;
  /** All that the command has used. */
  readonly targets: Target[] = [];
  #target: Target | null = null;

  constructor({ line, args, rest, typed }: Parsed, streams: Streams, isOfEtcdctl = false) {
    const { out, err, input, environment } = streams;
    this.isOfEtcdctl = isOfEtcdctl;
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
    this.#target ??= this.targetOf(resolveAccess(this, this.environment));
    return this.#target;
  }

  /** The same cluster, for requests that also accept the operator's token. @throws Failure */
  asOperator(): Promise<Target> {
    return this.targetOf(resolveAccess(this, this.environment, true)).settled();
  }

  /** @throws Failure */
  targetOf(access: Access): Target {
    const target = new Target(access, this);
    if (this.targets.push(target) > 1) return target;
    const { dev } = access;
    if (dev?.hidden)
      this.err.line(`edgetcd dev runs here: --remote selects the profile ${dev.hidden}`);
    return target;
  }

  /** For a command that saves data: a job must not back up another cluster unnoticed. */
  announceLogin(): void {
    if (this.target.access.name && !this.line.has('endpoints')) this.target.announce();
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
