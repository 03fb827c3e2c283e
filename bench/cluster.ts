import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { urlOf } from '../src/node/common/listen_url.ts';
import { HOST, planPeerPorts, planPorts } from '../src/node/supervisor/ports.ts';
import { must } from '../src/shared/lib/assert.ts';
import { type BenchMember, findFirstPort, leaderFirst, type System } from './system.ts';

const root = fileURLToPath(new URL('..', import.meta.url));
/** How long members may take to shut down. */
const stopTimeoutMs = 8_000;

/** A cluster that the benchmark has started. */
export interface OwnSystem extends System {
  /** The current process of a member; null while it has none. */
  readonly processOf: (name: string) => number | null;
  readonly dataDir: string;
}

export interface ClusterOptions {
  /** The number of members. */
  readonly size?: number;
  /** Whether the supervisor restarts a member that has died. */
  readonly restart?: boolean;
  /** Additional environment variables for the members. */
  readonly env?: Readonly<Record<string, string>>;
  /** Which lines of the members' logs are shown. */
  readonly logLevel?: string;
  /** The root of the checkout that runs it. */
  readonly checkout?: string;
  /** The flags for TLS. */
  readonly tls?: readonly string[] | null;
}

/** Runs `npm start` in a separate process, with a temporary directory. */
export async function startCluster(
  signal: AbortSignal,
  options: ClusterOptions = {},
): Promise<OwnSystem> {
  const { size = 3 } = options;
  const dataDir = mkdtempSync(join(tmpdir(), 'edgetcd-bench-'));
  const port = await findFirstPort((first) => {
    const ports = planPorts(first, size);
    return [...ports, ...planPeerPorts(ports)];
  });
  const child = launch(port, dataDir, options);
  const processOf = (name: string): number | null => readPid(join(dataDir, `${name}.pid`));
  const killNow = (): void => {
    child.kill('SIGKILL');
    for (let i = 1; i <= size; i++) kill(processOf(`m${i}`));
    rmSync(dataDir, { recursive: true, force: true });
  };
  process.on('exit', killNow);
  const stop = async (): Promise<void> => {
    await ended(child);
    killNow();
    process.off('exit', killNow);
  };
  try {
    await ready(child, signal);
    const ports = planPorts(port, size);
    const members = ports.map((each, i): BenchMember => {
      const name = `m${i + 1}`;
      const url = urlOf({ host: HOST, port: each, isTls: Boolean(options.tls) });
      const ownUrl = `http://${HOST}:${planPeerPorts(ports)[i]}`;
      return { name, url, ownUrl, pid: must(processOf(name), 'a member has a process') };
    });
    const front = { name: 'front', pid: must(child.pid, 'it was started') };
    const ordered = await leaderFirst(members, signal);
    return { name: 'ours', members: ordered, front, stop, processOf, dataDir };
  } catch (error) {
    await stop();
    throw error;
  }
}

/** Starts a cluster of another checkout, as the rival. */
export async function startOther(
  checkout: string,
  signal: AbortSignal,
  options: ClusterOptions,
): Promise<System> {
  return { ...(await startCluster(signal, { ...options, checkout })), name: 'rival' };
}

function launch(
  port: number,
  dataDir: string,
  { size = 3, restart = false, env = {}, logLevel = 'warn', checkout = root, tls }: ClusterOptions,
): ChildProcess {
  const place = ['--port', String(port), '--data-dir', dataDir];
  const flags = [...place, '--size', String(size), '--log-level', logLevel, ...(tls ?? [])];
  const command = join(checkout, 'src', 'node', 'bootstrap.mjs');
  const args = [command, 'start', ...flags, ...(restart ? [] : ['--no-restart'])];
  const options = { env: { ...process.env, ...env } };
  return spawn(process.execPath, args, { ...options, stdio: ['ignore', 'pipe', 'inherit'] });
}

/** Waits until the cluster reports that it is ready. @throws if it exits first */
async function ready(child: ChildProcess, signal: AbortSignal): Promise<void> {
  const output = must(child.stdout, 'its output is a pipe');
  let text = '';
  const told = new Promise<void>((resolve, reject) => {
    output.on('data', (bytes: Buffer) => {
      if (text.length < 4_096) text += bytes.toString();
      if (text.includes(' is ready')) resolve();
    });
    child.once('error', reject);
    child.once('exit', () => reject(new Error(`the cluster does not start: ${text.trim()}`)));
    signal.addEventListener('abort', () => reject(signal.reason), { once: true });
  });
  await told;
}

async function ended(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null || child.pid === undefined) return;
  const exit = once(child, 'exit');
  child.kill('SIGTERM');
  const late = setTimeout(() => child.kill('SIGKILL'), stopTimeoutMs);
  await exit;
  clearTimeout(late);
}

function readPid(path: string): number | null {
  try {
    return Number(readFileSync(path, 'utf8')) || null;
  } catch {
    return null;
  }
}

function kill(pid: number | null): void {
  try {
    if (pid !== null) process.kill(pid, 'SIGKILL');
  } catch {
    // The process has already exited.
  }
}
