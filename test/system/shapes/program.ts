import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { sendSignal } from '../../../src/node/supervisor/process.ts';
import { scanOutput } from '../../support/error_logs.ts';
import { ends } from '../patience.ts';

export interface ProgramOptions {
  readonly name: string;
  /** The arguments of Node. */
  readonly args: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  readonly cwd: string;
  readonly onLine: (line: string) => void;
  /** Gets each error in the output. By default that fails the running test of Vitest. */
  readonly onError?: ((text: string) => void) | undefined;
  /** The program has ended although the test did not end it. */
  readonly onExit?: (how: string) => void;
}

const running = new Set<Program>();
process.on('exit', () => {
  for (const program of running) sendSignal(-program.pid, 'SIGKILL');
});

/** A program in a process group of its own, so that the test can kill it like a machine. */
export class Program {
  readonly name: string;
  /** The exit code, once the program has ended and its output is read. */
  readonly exited: Promise<number | null>;
  lastLine = '';
  readonly #child: ChildProcess;
  #isEnding = false;

  constructor({ name, args, env, cwd, onLine, onError, onExit }: ProgramOptions) {
    this.name = name;
    this.#child = spawn(process.execPath, args, {
      cwd,
      env: { ...process.env, ...env },
      stdio: ['ignore', 'pipe', 'pipe'],
      detached: true,
    });
    running.add(this);
    for (const output of [this.#child.stdout, this.#child.stderr]) {
      const scan = scanOutput(onError);
      output?.setEncoding('utf8').on('data', (text: string) => {
        for (const line of text.split('\n').filter(Boolean)) {
          this.lastLine = line;
          onLine(line);
        }
        scan(text);
      });
    }
    // A child of the program would keep the output open.
    this.#child.on('exit', () => sendSignal(-this.pid, 'SIGKILL'));
    this.exited = once(this.#child, 'close').then(() => {
      running.delete(this);
      const { exitCode, signalCode } = this.#child;
      if (!this.#isEnding) onExit?.(`${exitCode ?? signalCode}: ${this.lastLine}`);
      return exitCode;
    });
  }

  get pid(): number {
    return this.#child.pid ?? Number.NaN;
  }

  get isRunning(): boolean {
    return running.has(this);
  }

  /** SIGKILL goes to all its processes, SIGTERM to the first one, as from systemd. */
  async end(signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    this.#isEnding = true;
    if (this.isRunning) sendSignal(signal === 'SIGKILL' ? -this.pid : this.pid, signal);
    await ends(`${this.name}, which has got ${signal},`, this.exited);
  }
}
