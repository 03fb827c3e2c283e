import { type ChildProcess, type IOType, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { must } from '../../shared/lib/assert.ts';
import type { Address } from '../common/listen_url.ts';
import { endsAtHangup } from '../common/signals.ts';
import { freeSockets, HOST } from './ports.ts';
import { type Lookup, ResolverServer } from './system_resolver.ts';
import { type Compatibility, type WorkerdSocket, workerdConfig } from './workerd_config.ts';
import { workerdProgram } from './workerd_program.ts';

/**
 * For a million keys of usual length: a local member has a process of its own, without a 128 MB
 * limit.
 */
const versionIndexBytes = 48 * 1024 * 1024;

export interface WorkerdSpec {
  /** The bundled Worker. */
  readonly script: string;
  /** A module that serves instead of the Worker, and imports it as './worker.js'. */
  readonly entry?: string;
  /** Further modules that the Worker imports, by their names. */
  readonly modules?: Readonly<Record<string, string>>;
  readonly bindings: Record<string, string>;
  /** The directory of the Durable Object's databases. */
  readonly persistPath: string;
  readonly listeners: readonly WorkerdSocket[];
  /** Further bindings of the Worker. */
  readonly services?: Readonly<Record<string, Address>>;
  /** Resolves the member's DNS queries. Without it the member sends them over HTTPS. */
  readonly lookup?: Lookup | undefined;
  /** Flags of V8 instead of the usual ones. */
  readonly v8Flags?: readonly string[];
  /** Another release of workerd, with a date and flags that it knows. */
  readonly runtime?: Compatibility & {
    readonly program: string;
    readonly args?: readonly string[];
  };
  /** The port on loopback at which V8's inspector listens; by default there is none. */
  readonly inspectorPort?: number;
  /**
   * A terminal signals all its processes. With this option the member survives Ctrl-C and a hangup,
   * so that the caller, which handles both, can let it hand over its leadership.
   */
  readonly ignoresTerminal?: boolean;
  /** The lock of the data directory. The process inherits its descriptor, with the same number. */
  readonly lock?: { readonly descriptor: number } | undefined;
  /** Called with each line that the process writes. */
  onLine(stream: 'stdout' | 'stderr', line: string): void;
}

/** How a process ended: an exit code or a signal. */
export type Exit = { readonly code: number } | { readonly signal: NodeJS.Signals };

/** A running member. */
export interface WorkerdProcess {
  readonly pid: number;
  /** Resolves when the process has exited, for any reason. */
  readonly exited: Promise<Exit>;
  /** Ends the process. Also works after it has exited. */
  stop(): Promise<void>;
}

/** How long workerd may finish requests in flight after SIGTERM before it is killed. */
const drainMs = 500;

const CONFIG_FILE = 'config.capnp';

/**
 * Node cannot start a process that ignores signals, but a shell can. The program keeps the shell's
 * pid, and stays in our process group, so that SIGKILL for the group ends it too.
 */
function ignoring(signals: string) {
  return ['/bin/sh', '-c', `trap "" ${signals}; exec "$@"`, 'sh'] as const;
}

/** Starts a member. @throws Error when workerd does not start */
export async function startWorkerd(spec: WorkerdSpec): Promise<WorkerdProcess> {
  const resolver = spec.lookup ? await ResolverServer.listen(spec.lookup) : null;
  let directory: string | null = null;
  try {
    const variables = variablesOf(spec);
    const services = { ...spec.services, ...(resolver && { RESOLVER: resolver.address }) };
    mkdirSync(spec.persistPath, { recursive: true });
    directory = writeFiles(filesOf(spec, Object.keys(variables), services), spec.persistPath);
    const child = launch(join(directory, CONFIG_FILE), spec, variables);
    let startLines: string[] | null = [];
    forwardLines(child, (stream, line) => {
      startLines?.push(line);
      spec.onLine(stream, line);
    });
    const exited = waitForExit(child).finally(() => resolver?.close());
    const exit = await Promise.race([listening(child, spec.listeners.length), exited]);
    if (exit !== undefined) {
      throw new Error([`workerd does not start (${describeExit(exit)})`, ...startLines].join('\n'));
    }
    startLines = null;
    const stop = async (): Promise<void> => {
      child.kill('SIGTERM');
      const timer = setTimeout(() => child.kill('SIGKILL'), drainMs);
      await exited;
      clearTimeout(timer);
    };
    return { pid: must(child.pid, 'a running process has a pid'), exited, stop };
  } catch (error) {
    resolver?.close();
    throw error;
  } finally {
    if (directory !== null) remove(directory);
  }
}

function variablesOf({ bindings }: WorkerdSpec): Record<string, string> {
  return {
    EDGETCD_VERSION_INDEX_BYTES: String(versionIndexBytes),
    EDGETCD_SELF_HOSTED: 'true',
    // These members stand in for etcd's, whose operators and clients compact.
    EDGETCD_RECLAIM_SPACE: 'named',
    ...bindings,
  };
}

/** The configuration and the Worker's modules, by their names. */
function filesOf(
  spec: WorkerdSpec,
  variables: readonly string[],
  services: Record<string, Address>,
): Record<string, string> {
  const { script, entry, persistPath, listeners, runtime } = spec;
  const modules = {
    ...(entry === undefined ? {} : { 'entry.js': entry }),
    'worker.js': script,
    ...spec.modules,
  };
  const config = workerdConfig({
    modules: Object.keys(modules),
    variables,
    authorities: extraAuthorities(),
    compatibility: runtime,
    persistPath,
    listeners,
    services,
    v8Flags: spec.v8Flags ?? process.env['EDGETCD_V8_FLAGS']?.split(' ').filter(Boolean),
  });
  return { ...modules, [CONFIG_FILE]: config };
}

/**
 * workerd reads its configuration and the Worker only from files, and only when it starts. They go
 * beside the databases if the temporary directory is missing, read-only or full.
 * @returns their directory
 */
function writeFiles(files: Readonly<Record<string, string>>, persistPath: string): string {
  const writeInto = (directory: string): string => {
    try {
      mkdirSync(directory, { recursive: true, mode: 0o700 });
      for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
      return directory;
    } catch (error) {
      remove(directory);
      throw error;
    }
  };
  try {
    return writeInto(mkdtempSync(join(tmpdir(), 'edgetcd-workerd-')));
  } catch {
    return writeInto(join(persistPath, 'starting'));
  }
}

function remove(directory: string): void {
  rmSync(directory, { recursive: true, force: true });
}

function launch(path: string, spec: WorkerdSpec, variables: Record<string, string>): ChildProcess {
  const { listeners, inspectorPort, runtime, lock } = spec;
  freeSockets(listeners);
  const inspector =
    inspectorPort === undefined ? [] : [`--inspector-addr=${HOST}:${inspectorPort}`];
  const serve = [
    runtime?.program ?? workerdProgram,
    'serve',
    '--control-fd=3',
    ...inspector,
    ...(runtime?.args ?? []),
    path,
  ] as const;
  const ignored = spec.ignoresTerminal ? 'INT HUP' : endsAtHangup ? null : 'HUP';
  const [program, ...args] = ignored === null ? serve : [...ignoring(ignored), ...serve];
  const stdio: (IOType | number)[] = ['ignore', 'pipe', 'pipe', 'pipe'];
  if (lock) stdio.push(...Array(lock.descriptor - stdio.length).fill('ignore'), lock.descriptor);
  const child = spawn(program, args, { stdio, env: { ...process.env, ...variables } });
  // No member outlives the supervisor.
  const kill = (): void => void child.kill('SIGKILL');
  process.once('exit', kill);
  child.once('exit', () => process.off('exit', kill));
  return child;
}

/** Members trust the same authorities as Node, which itself warns of a missing file. */
function extraAuthorities(): string[] {
  const path = process.env['NODE_EXTRA_CA_CERTS'];
  if (path === undefined || !existsSync(path)) return [];
  const certificate = /-+BEGIN CERTIFICATE-+[^-]+-+END CERTIFICATE-+/g;
  return readFileSync(path, 'utf8').match(certificate) ?? [];
}

function forwardLines({ stdout, stderr }: ChildProcess, onLine: WorkerdSpec['onLine']): void {
  const lines = (stream: Readable | null) => createInterface(must(stream, 'the output is a pipe'));
  lines(stdout).on('line', (line) => onLine('stdout', line));
  lines(stderr).on('line', (line) => onLine('stderr', line));
}

/** Resolves when workerd has reported each of its sockets. */
function listening(child: ChildProcess, sockets: number): Promise<void> {
  return new Promise((resolve) => {
    let left = sockets;
    const reports = createInterface(
      must(child.stdio[3], 'workerd reports its sockets') as Readable,
    );
    reports.on('line', () => {
      if (--left === 0) resolve();
    });
  });
}

export function describeExit(exit: Exit): string {
  return 'signal' in exit ? `signal ${exit.signal}` : `exit code ${exit.code}`;
}

async function waitForExit(child: ChildProcess): Promise<Exit> {
  // After this event no more lines arrive. Rejects if the program cannot be executed.
  const [code, signal] = (await once(child, 'close')) as [number, null] | [null, NodeJS.Signals];
  return signal === null ? { code } : { signal };
}
