import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { planPorts } from '../../../src/node/supervisor/ports.ts';
import { sendSignal } from '../../../src/node/supervisor/process.ts';
import { BOOTSTRAP, type LinkFault, memberName, Shape } from './shape.ts';

/** `npm start`: a supervisor, which restarts the process of each member. */
export class LocalCluster extends Shape {
  readonly urls = planPorts(this.options.port, this.options.plan.size).map((port) =>
    this.urlAt(port),
  );
  #paused: number | null = null;

  async start(): Promise<void> {
    const { port, plan } = this.options;
    const flags = ['--port', `${port}`, '--size', `${plan.size}`, '--data-dir', this.dataDirectory];
    this.keepRunning('npm start', [BOOTSTRAP, 'start', ...flags, ...this.tlsFlagsOf(0)]);
  }

  async kill(member: number): Promise<void> {
    this.#signal(member, 'SIGKILL');
  }

  /** The supervisor chooses the peer URLs, so the test silences a member by pausing its process. */
  async setLinks(fault: { member: number; kind: LinkFault } | null): Promise<void> {
    if (this.#paused !== null) this.#signal(this.#paused, 'SIGCONT');
    this.#paused = fault?.kind === 'cut' ? fault.member : null;
    if (this.#paused !== null) this.#signal(this.#paused, 'SIGSTOP');
  }

  /** A process waits for its disk as a whole. */
  override setStall(member: number, isStalled: boolean): Promise<void> {
    return this.setLinks(isStalled ? { member, kind: 'cut' } : null);
  }

  override async wipe(member: number): Promise<void> {
    this.#signal(member, 'SIGSTOP');
    rmSync(join(this.dataDirectory, memberName(member)), { recursive: true, force: true });
    this.#signal(member, 'SIGKILL');
  }

  override async restoreOffline(file: string, bumpRevision: number): Promise<string | null> {
    await this.endAll('SIGTERM');
    rmSync(this.dataDirectory, { recursive: true });
    const { port, plan } = this.options;
    return this.command([
      ...['restore', '--snapshot', file, '--data-dir', this.dataDirectory],
      ...['--port', `${port}`, '--size', `${plan.size}`],
      ...['--bump-revision', `${bumpRevision}`, '--mark-compacted'],
    ]);
  }

  #signal(member: number, signal: NodeJS.Signals): void {
    const file = join(this.dataDirectory, `${memberName(member)}.pid`);
    try {
      const pid = Number(readFileSync(file, 'utf8'));
      if (pid > 0) sendSignal(pid, signal);
    } catch (error) {
      // The member is between two processes.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
  }
}
