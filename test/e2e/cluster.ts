import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { planPeerPorts, planPorts, portIsFree } from '../../src/node/supervisor/ports.ts';
import { sendSignal } from '../../src/node/supervisor/process.ts';
import { memberUrl } from '../../src/node/supervisor/worker_bindings.ts';
import { assert, must } from '../../src/shared/lib/assert.ts';
import { watchErrors } from '../support/error_logs.ts';
import { program } from '../support/node/program.ts';

export interface LaunchOptions {
  readonly dataDir: string;
  readonly port: number;
  readonly size?: number;
  readonly flags?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
}

/** Waits for a condition. The error of a timeout includes the description. */
export async function eventually(
  what: string,
  timeoutMs: number,
  condition: () => boolean | Promise<boolean>,
): Promise<void> {
  const deadlineMs = performance.now() + timeoutMs;
  while (!(await condition())) {
    assert(performance.now() < deadlineMs, `not within ${timeoutMs} ms: ${what}`);
    await sleep(50);
  }
}

/** A program in a process of its own, as a user runs it. */
export class StartedProgram {
  /** All output so far. */
  output = '';
  readonly exited: Promise<number | null>;
  readonly args: readonly string[];
  private readonly child: ChildProcess;

  /** @param cwd the working directory; by default that of the test */
  constructor(
    file: string,
    args: readonly string[],
    env: Readonly<Record<string, string>> = {},
    cwd?: string,
  ) {
    this.args = args;
    this.child = spawn(file, args, {
      cwd,
      env: { ...process.env, ...env },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    const collect = (chunk: Buffer): void => {
      this.output += chunk.toString();
    };
    this.child.stdout?.on('data', collect);
    this.child.stderr?.on('data', collect);
    watchErrors(this.child);
    // 'close' rather than 'exit', because it follows the last output.
    this.exited = once(this.child, 'close').then(() => this.child.exitCode);
  }

  get pid(): number {
    return must(this.child.pid, 'it was started');
  }

  get running(): boolean {
    return this.child.exitCode === null && this.child.signalCode === null;
  }

  async waitFor(pattern: RegExp, timeoutMs: number): Promise<void> {
    await eventually(`output ${pattern}`, timeoutMs, async () => {
      if (pattern.test(this.output)) return true;
      if (this.running) return false;
      // The last output may not have been read yet.
      await Promise.race([this.exited, sleep(2_000)]);
      assert(pattern.test(this.output), `it ended without ${pattern}`);
      return true;
    }).catch((error) => {
      throw new Error(`${error.message}; it said:\n${this.output}`);
    });
  }

  /** @returns the exit code */
  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<number | null> {
    if (this.running) this.child.kill(signal);
    return this.exited;
  }
}

/** A run of `npm start`, or of another command. */
export class StartedCommand extends StartedProgram {
  constructor(
    flags: readonly string[],
    env: Readonly<Record<string, string>> = {},
    command = 'start',
  ) {
    super(process.execPath, [program, command, ...flags], env);
  }
}

/** A running cluster that the test can damage. */
export class RunningCluster extends StartedCommand {
  readonly dataDir: string;
  readonly endpoints: readonly string[];
  readonly names: readonly string[];

  constructor(options: LaunchOptions) {
    const size = options.size ?? 3;
    const flags = ['--port', String(options.port), '--data-dir', options.dataDir];
    super([...flags, '--size', String(size), ...(options.flags ?? [])], options.env);
    const ports = planPorts(options.port, size);
    this.dataDir = options.dataDir;
    this.endpoints = ports.map((port) => memberUrl(port));
    this.names = ports.map((_, i) => `m${i + 1}`);
  }

  /** Waits until the cluster reports that it is ready. */
  async ready(): Promise<void> {
    await this.waitFor(/is ready/, 40_000);
  }

  memberPid(name: string): number {
    const text = readFileSync(join(this.dataDir, `${name}.pid`), 'utf8').trim();
    assert(/^\d+$/.test(text), `a pid file is a number, not "${text}"`);
    return Number(text);
  }

  /** Kills a member's process with SIGKILL. @returns its pid */
  killMember(name: string): number {
    const pid = this.memberPid(name);
    sendSignal(pid, 'SIGKILL');
    return pid;
  }

  /** Kills a member, and waits until the supervisor reports that its new process serves. */
  async killAndAwaitReturn(name: string): Promise<void> {
    const seen = this.output.length;
    this.killMember(name);
    const back = new RegExp(`${name} \\(pid \\d+\\) is back`);
    await eventually(`${name} is back`, 30_000, () => back.test(this.output.slice(seen)));
  }

  /** Simulates a power failure: kills the supervisor and all members at once. */
  async killEverything(): Promise<void> {
    const members = this.names.map((name) => this.memberPid(name));
    for (const pid of [this.pid, ...members]) sendSignal(pid, 'SIGKILL');
    await this.exited;
  }
}

/** The directories and processes of a test, which it removes at its end, also after a failure. */
export class Workshop {
  private readonly directories: string[] = [];
  private readonly commands: StartedProgram[] = [];

  dataDir(): string {
    const path = mkdtempSync(join(tmpdir(), 'edgetcd-e2e-'));
    this.directories.push(path);
    return path;
  }

  async launch(options: LaunchOptions): Promise<RunningCluster> {
    const cluster = this.start(options);
    await cluster.ready();
    return cluster;
  }

  /** Starts a cluster without waiting until it is ready. */
  start(options: LaunchOptions): RunningCluster {
    const cluster = new RunningCluster(options);
    this.commands.push(cluster);
    return cluster;
  }

  /** Runs a command that ends without a signal. */
  run(flags: readonly string[]): StartedCommand {
    const command = new StartedCommand(flags);
    this.commands.push(command);
    return command;
  }

  /** Starts a single member: `npm run member`. */
  member(flags: readonly string[], env: Readonly<Record<string, string>> = {}): StartedCommand {
    return this.started(new StartedCommand(flags, env, 'member'));
  }

  /** Starts `npm run proxy`, and waits until it serves at this port. */
  async proxy(port: number, flags: readonly string[]): Promise<string> {
    const url = memberUrl(port);
    const all = ['--listen-client-urls', url, ...flags];
    await this.started(new StartedCommand(all, {}, 'proxy')).waitFor(/proxy is ready/, 20_000);
    return url;
  }

  /** Starts any other program. */
  program(file: string, args: readonly string[], env: Record<string, string> = {}): StartedProgram {
    return this.started(new StartedProgram(file, args, env));
  }

  private started<T extends StartedProgram>(command: T): T {
    this.commands.push(command);
    return command;
  }

  async clear(): Promise<void> {
    await Promise.all(this.commands.splice(0).map((command) => command.stop()));
    for (const path of this.directories.splice(0)) rmSync(path, { recursive: true, force: true });
  }
}

/**
 * The test workers run concurrently, and the port of a killed member is free for a moment, so each
 * worker has its own range. A suite has up to three workers (vitest.config.ts), and `.ci/run`
 * gives the fourth range to a second suite.
 */
export const workerNumber =
  Number(process.env['FIRST_WORKER'] ?? 0) + Number(process.env['VITEST_POOL_ID'] ?? 1) - 1;
const portsOfWorker = 320;
/** `fetch` blocks these ports. */
const portsRefused = [1_719, 1_720, 1_723, 2_049];

/**
 * A first port from which all ports of a cluster are free. The ports of a third member are 30,000
 * higher, but still below 32,768, where the system's ephemeral ports begin.
 */
export async function freeFirstPort(size = 3): Promise<number> {
  const base = 1_100 + workerNumber * portsOfWorker;
  // The last cluster of the range needs six ports.
  const places = portsOfWorker - 6;
  for (let i = 0; i < places; i += 7) {
    const first = base + ((process.pid * 20 + i) % places);
    if (portsRefused.some((port) => port >= first && port < first + 5)) continue;
    // With room for another start of the same cluster, three ports higher.
    const plans = [first, first + 3].map((port) => planPorts(port, size));
    const all = plans.flatMap((ports) => [...ports, ...planPeerPorts(ports)]);
    const free = await Promise.all(all.map((port) => portIsFree(port)));
    if (free.every(Boolean)) return first;
  }
  throw new Error('no free ports');
}
