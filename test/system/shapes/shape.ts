import { join } from 'node:path';
import type { Deploy } from '../../../src/cli/conditions/conditions.ts';
import type { Issued } from '../../e2e/certificates.ts';
import { builtProgram } from '../../support/node/program.ts';
import { ends } from '../patience.ts';
import type { Plan } from '../plan.ts';
import { authority } from '../tls.ts';
import { Program } from './program.ts';

/** Trouble between one member and its peers. */
export type LinkFault = 'cut' | 'slow';

/** How the request that sends a batch can end. */
export type SenderEnd = 'without subrequests' | 'before it sends' | 'after it has sent';

/** What a slow link carries, and what the manual says is enough. */
export const SLOW_LINK_BYTES_PER_SECOND = 2_000_000 / 8;

/** The longest command, a move under faults, takes half of this. */
const COMMAND_MS = 200_000;

export interface ShapeOptions {
  readonly plan: Plan;
  /** The checkout whose product runs. */
  readonly checkout: string;
  readonly directory: string;
  /** The first of the twenty ports of this run. */
  readonly port: number;
  /** The variables of the deployment. */
  readonly env: Readonly<Record<string, string>>;
  readonly log: (line: string) => void;
  /** A program has logged an error: see {@link Program}. */
  readonly onError?: (text: string) => void;
  /** A program has ended on its own. */
  readonly crashed: (what: string) => void;
}

/** One way to run the product. Members are numbered from 0, and named m1, m2 and m3. */
export abstract class Shape {
  /** The addresses for clients: one, or one for each member. */
  abstract readonly urls: readonly string[];
  protected readonly options: ShapeOptions;
  readonly #programs = new Map<string, Program>();
  readonly #certificates = new Map<number, Issued>();
  isClosed = false;
  /** The names of the members that a move has brought; none before it has ended. */
  newcomers: readonly string[] = [];

  constructor(options: ShapeOptions) {
    this.options = options;
  }

  /** Starts what does not run. It does not wait until the members serve. */
  abstract start(): Promise<void>;

  /** Ends one member at once. It stays down until the next start, if the shape can keep it down. */
  abstract kill(member: number): Promise<void>;

  /** Begins a fault of the member's links, or ends all such faults. */
  abstract setLinks(fault: { member: number; kind: LinkFault } | null): Promise<void>;

  /** Stops one member as its operator would. Absent where only all of them stop together. */
  stop?(member: number): Promise<void>;

  /** Kills a member and deletes its data. Absent where the platform keeps the data. */
  wipe?(member: number): Promise<void>;

  /** Restores into new directories. @returns null, or why it fails. Absent on the platform. */
  restoreOffline?(file: string, bumpRevision: number): Promise<string | null>;

  /** The share of the gateway's calls that the platform fails. Absent without such a platform. */
  setPlatformErrors?(share: number): Promise<void>;

  /** Begins or ends a stall of the member's storage. Absent where its port would stall too. */
  setStall?(member: number, isStalled: boolean): Promise<void>;

  /** The platform fails the next write of the member. */
  failWrite?(member: number, at: 'statement' | 'commit'): Promise<void>;

  /** Ends the sender of the next large batch. @returns whether the work has caused one */
  endSenderDuring?(end: SenderEnd, work: () => Promise<void>): Promise<boolean>;

  /** Gives objects and gateways another version. Absent without the platform. */
  deploy?(deploy: Partial<Deploy>): Promise<void>;

  /** Begins a fault of the first replica's links, or ends it. Absent without replicas. */
  setReplicaLinks?(kind: LinkFault | null): Promise<void>;

  nameOf(member: number): string {
    return this.newcomers[member] ?? memberName(member);
  }

  grpcOf(url: string): string | null {
    return new URL(url).host;
  }

  renewCertificates(): void {
    for (const member of this.#certificates.keys()) this.#issue(member);
  }

  /** The files of a member, whose common name is its number. */
  protected certificateOf(member: number): Issued {
    return this.#certificates.get(member) ?? this.#issue(member);
  }

  protected tlsFlagsOf(member: number): string[] {
    return this.options.plan.hasTls ? authority().memberFlags(this.certificateOf(member)) : [];
  }

  protected urlAt(port: number): string {
    return localUrl(port).replace('http', this.options.plan.hasTls ? 'https' : 'http');
  }

  #issue(member: number): Issued {
    const name = `${this.options.port}-${memberName(member)}`;
    const issued = authority().files.issue(name, { commonName: String(member) });
    this.#certificates.set(member, issued);
    return issued;
  }

  /** The directory below which all databases are. */
  get dataDirectory(): string {
    return join(this.options.directory, 'data');
  }

  get processGroups(): number[] {
    return [...this.#programs.values()].map(({ pid }) => pid);
  }

  async endAll(signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    await Promise.all([...this.#programs.values()].map((program) => program.end(signal)));
  }

  /** Runs a command of edgetcd to its end. @returns null if it succeeds, else its last line */
  async command(args: readonly string[]): Promise<string | null> {
    if (this.isClosed) return 'the run is over';
    const { checkout: cwd, env, log, onError } = this.options;
    const name = `edgetcd ${args[0]}`;
    const onLine = (line: string) => log(`${name}: ${line}`);
    const program = new Program({ name, args: [BOOTSTRAP, ...args], env, cwd, onLine, onError });
    this.#programs.set(name, program);
    return (await ends(name, program.exited, COMMAND_MS)) === 0 ? null : program.lastLine;
  }

  /** Starts a program of this name, unless it runs. */
  protected keepRunning(name: string, args: readonly string[], more = {}): void {
    if (this.isClosed || this.#programs.get(name)?.isRunning) return;
    const { checkout: cwd, env, log, onError, crashed } = this.options;
    const onLine = (line: string) => log(`${name}: ${line}`);
    const onExit = (how: string) => crashed(`${name} has exited with ${how}`);
    const options = { name, args, env: { ...env, ...more }, cwd, onLine, onError, onExit };
    this.#programs.set(name, new Program(options));
  }

  protected async end(name: string, signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    await this.#programs.get(name)?.end(signal);
  }

  /** Ends everything for good. */
  async close(): Promise<void> {
    this.isClosed = true;
    await this.endAll('SIGKILL');
  }
}

export const BOOTSTRAP = builtProgram ?? 'src/node/bootstrap.mjs';

export function memberName(member: number): string {
  return `m${member + 1}`;
}

export function localUrl(port: number): string {
  return `http://127.0.0.1:${port}`;
}
