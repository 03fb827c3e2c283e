import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { basename, delimiter, dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { sendSignal } from '../../src/node/supervisor/process.ts';
import { assert, must } from '../../src/shared/lib/assert.ts';
import { watchErrors } from '../support/error_logs.ts';
import { eventually } from './cluster.ts';

export type Environment = Readonly<Record<string, string>>;

const root = fileURLToPath(new URL('../..', import.meta.url));

/**
 * A simulated machine or container: runs a command in a separate environment that has only the path
 * of the programs in common with ours.
 */
export class Host {
  readonly url: string;
  readonly #command: string;
  readonly #environment: Environment;
  readonly #directory: string;
  #child: ChildProcess | null = null;
  #output = '';

  /** @param directory where the commands run */
  constructor(
    command: string,
    environment: Environment,
    url: string,
    home: string,
    directory = root,
  ) {
    this.#directory = directory;
    this.url = url;
    this.#command = command;
    const path = `${dirname(process.execPath)}${delimiter}${process.env['PATH']}`;
    this.#environment = { PATH: path, HOME: home, ...environment };
  }

  /** What it has printed since its last start. */
  get output(): string {
    return this.#output;
  }

  /** Runs the command. Programs are found by name, whatever their path in the files. */
  start(): void {
    const [program = '', ...args] = this.#command.split(' ');
    const child = spawn(basename(program), args, {
      cwd: this.#directory,
      env: this.#environment,
      stdio: ['ignore', 'pipe', 'pipe'],
      // A process group of its own, so that the test can kill all its processes, as for a container
      // or a service.
      detached: true,
    });
    this.#output = '';
    const collect = (chunk: Buffer): void => {
      this.#output += chunk.toString();
    };
    child.stdout.on('data', collect);
    child.stderr.on('data', collect);
    watchErrors(child);
    this.#child = child;
  }

  async waitFor(pattern: RegExp, timeoutMs: number): Promise<void> {
    await eventually(`output ${pattern}`, timeoutMs, () => {
      const isSeen = pattern.test(this.#output);
      assert(isSeen || this.#isRunning, `it ended without ${pattern}`);
      return isSeen;
    }).catch((error) => {
      throw new Error(`${error.message}; it said:\n${this.#output}`);
    });
  }

  /**
   * Signals only the first process, like `docker stop` and `systemctl stop`. @returns its exit code
   */
  async stop(): Promise<number | null> {
    const child = must(this.#child, 'it was started');
    if (this.#isRunning) {
      child.kill('SIGTERM');
      await once(child, 'close');
    }
    return child.exitCode;
  }

  /** Signals all its processes, like Ctrl-C in a terminal, and waits until they have ended. */
  async interrupt(): Promise<void> {
    const child = must(this.#child, 'it was started');
    sendSignal(-must(child.pid, 'it has a process'), 'SIGINT');
    await once(child, 'close');
  }

  /** Kills all its processes at once. */
  async kill(): Promise<void> {
    const child = this.#child;
    if (child?.pid === undefined) return;
    const closed = this.#isRunning ? once(child, 'close') : null;
    sendSignal(-child.pid, 'SIGKILL');
    await closed;
  }

  /** Runs another command in the same environment. @returns its exit code */
  async run([program = '', ...args]: readonly string[]): Promise<number | null> {
    const child = spawn(program, args, {
      cwd: this.#directory,
      env: this.#environment,
      stdio: 'ignore',
    });
    await once(child, 'close');
    return child.exitCode;
  }

  get #isRunning(): boolean {
    return this.#child?.exitCode === null && this.#child.signalCode === null;
  }
}
