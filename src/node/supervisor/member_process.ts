import { setTimeout as sleep } from 'node:timers/promises';
import type { Console } from '../common/console.ts';
import { originOf } from '../common/listen_url.ts';
import { messageOf } from '../common/start_error.ts';
import type { Dial } from '../front/endpoints.ts';
import { whenClockIsSetBack } from './clock_steps.ts';
import {
  type DiskFault,
  diskFaultIn,
  FREE_BYTES_MIN,
  findDiskFault,
  freeBytesOf,
  hasDatabases,
} from './disk_fault.ts';
import { handOver } from './hand_over.ts';
import { requestMember } from './member_request.ts';
import { type Probe, probeMember } from './probe.ts';
import { sendSignal } from './process.ts';
import { serveUnavailable } from './unavailable_server.ts';
import { describeExit, startWorkerd, type WorkerdProcess, type WorkerdSpec } from './workerd.ts';

/** How often to check the disk of a member. */
const diskTrialMs = 1_000;

/**
 * The delay before a restart: it doubles with every exit and resets after a life of this length.
 */
export const backoff = { firstMs: 500, maxMs: 10_000, resetAfterMs: 30_000 } as const;

/**
 * A service manager may send SIGTERM to the members as well as to the supervisor. After an exit the
 * supervisor waits this long for its own signal before it reports a crash.
 */
const signalDelayMs = 150;
const probeEveryMs = 100;
const probeTimeoutMs = 2_000;
/** An object that is being reset also reports odd reasons, but for less than a second. */
const refusalsMin = 10;
/** With ETCD_ROOT_PASSWORD the first leader enables authentication, but not immediately. */
const closedProbesMin = 30;

/** The delay after the next exit, given the last delay and the lifetime of the process. */
export function nextBackoffMs(lastMs: number | null, livedMs: number): number {
  if (lastMs === null || livedMs >= backoff.resetAfterMs) return backoff.firstMs;
  return Math.min(lastMs * 2, backoff.maxMs);
}

export interface SupervisedMemberOptions {
  readonly name: string;
  /** The URL for clients. */
  readonly url: string;
  /** Connects to the member's process, if not by that URL. */
  readonly dial?: Dial;
  readonly spec: Omit<WorkerdSpec, 'onLine'>;
  readonly restart: boolean;
  readonly console: Console;
  /** Called with the pid of each new process, and with null when there is none. */
  onProcess(pid: number | null): void;
  /** Called when the member reports that the cluster has removed it. */
  readonly onRemoved?: (() => void) | undefined;
}

/** A member and its successive processes. */
export class SupervisedMember {
  readonly name: string;
  readonly url: string;
  pid: number | null = null;
  private readonly options: SupervisedMemberOptions;
  private readonly stopping = new AbortController();
  private lastRefusal: string | null = null;
  private current: WorkerdProcess | null = null;
  private supervision: Promise<void> | null = null;
  /** The disk fault that prevents the member from running, or null. */
  private fault: DiskFault | null = null;

  constructor(options: SupervisedMemberOptions) {
    this.options = options;
    this.name = options.name;
    this.url = options.url;
  }

  /**
   * Starts the first process and supervises the member from then on. @throws Error when the process
   * does not start
   */
  async start(): Promise<void> {
    const first = await this.launch();
    this.supervision = this.supervise(first).catch((error) => {
      this.options.console.error(`${this.name} is no longer supervised: ${messageOf(error)}`);
    });
  }

  /** Waits a bounded time until the member does not lead. */
  async handOver(): Promise<void> {
    const { spec, dial } = this.options;
    if (this.pid !== null) await handOver(originOf(this.url), spec.bindings, dial);
  }

  /** Ends the process and the supervision. */
  async stop(): Promise<void> {
    this.stopping.abort();
    await this.current?.stop();
    await this.supervision;
    this.setPid(null);
  }

  /** Kills the process without waiting or cleaning up. */
  kill(): void {
    this.stopping.abort();
    if (this.pid !== null) sendSignal(this.pid, 'SIGKILL');
  }

  /** Probes the member until it has a leader or refuses to serve, or until `isOver` is true. */
  async waitUntilReady(isOver: () => boolean): Promise<Probe> {
    let probe: Probe = { state: 'waiting', reason: 'not probed yet' };
    let refusals = 0;
    let closures = 0;
    while (!isOver() && !this.stopping.signal.aborted) {
      probe = await this.probe();
      refusals = probe.state === 'refused' ? refusals + 1 : 0;
      if (probe.state === 'ready' && !(probe.closed && ++closures < closedProbesMin)) {
        return probe;
      }
      if (probe.state === 'refused' && refusals >= refusalsMin) {
        this.reportRefusal(probe.reason, probe.isRemoved);
        return probe;
      }
      await sleep(probeEveryMs);
    }
    return probe;
  }

  /** A store that is in use stays open until the leader has applied a new root password. */
  private async probe(): Promise<Probe> {
    const { spec, dial } = this.options;
    const url = originOf(this.url);
    const first = await probeMember(url, probeTimeoutMs, dial);
    const isOpen = first.state === 'ready' && first.memberId !== null;
    if (!isOpen || !spec.bindings['ETCD_ROOT_PASSWORD']) return first;
    // Like a login, this call waits for a password that is due.
    await requestMember(`${url}/v3/auth/status`, probeTimeoutMs, { body: '{}', dial }).catch(
      () => {},
    );
    return probeMember(url, probeTimeoutMs, dial);
  }

  /** @returns null when {@link fault} prevents the start */
  private async launch(freeBytesMin = 0): Promise<WorkerdProcess | null> {
    const { spec } = this.options;
    this.current = null;
    this.fault = findDiskFault(spec.persistPath, freeBytesMin);
    if (this.fault !== null) return null;
    const onLine: WorkerdSpec['onLine'] = (stream, line) => this.handleLine(stream, line);
    const started = await startWorkerd({ ...spec, onLine, ignoresTerminal: true });
    this.current = started;
    this.setPid(started.pid);
    // A stop during the start found no process to end.
    if (this.stopping.signal.aborted || this.fault !== null) await started.stop();
    return started;
  }

  /**
   * Prints a line of the member. If it reports a disk fault, a restart is futile: the process ends.
   */
  private handleLine(stream: 'stdout' | 'stderr', line: string): void {
    if (this.stopping.signal.aborted || this.fault !== null) return;
    this.options.console.memberLine(this.name, stream, line);
    this.stopAtFault(line);
  }

  private stopAtFault(report: string): void {
    this.fault ??= diskFaultIn(report, this.options.spec.persistPath);
    if (this.fault !== null) void this.current?.stop();
  }

  /**
   * A write that fails at its commit ends the instance without a line in the log. So a member with
   * little space is asked for its health. It goes on as long as its files have room.
   */
  private async checkDisk(): Promise<void> {
    const { spec, dial } = this.options;
    if (freeBytesOf(spec.persistPath) >= FREE_BYTES_MIN) return;
    const { body } = await requestMember(`${originOf(this.url)}/health`, diskTrialMs, { dial });
    this.stopAtFault(body);
  }

  private async supervise(first: WorkerdProcess | null): Promise<void> {
    let running: WorkerdProcess | null = first;
    let waitMs: number | null = null;
    while (!this.stopping.signal.aborted) {
      const bornMs = performance.now();
      const cause: string | null =
        running === null ? `${this.name} does not start` : await this.waitForDeath(running);
      if (this.stopping.signal.aborted) return;
      if (this.fault !== null || cause === null) {
        if (this.fault !== null) await this.standIn(this.fault);
        running = await this.relaunch();
        continue;
      }
      if (!this.options.restart) {
        this.options.console.warning(`${cause}; it stays down (--no-restart)`);
        return;
      }
      waitMs = nextBackoffMs(waitMs, performance.now() - bornMs);
      this.options.console.warning(`${cause}; starting again in ${waitMs / 1_000} s`);
      await sleep(waitMs, undefined, { signal: this.stopping.signal }).catch(() => undefined);
      running = await this.relaunch();
    }
  }

  /** Responds with the reason on the member's ports until the disk lets the member run. */
  private async standIn({ reason, isFinal }: DiskFault): Promise<void> {
    const { spec, console } = this.options;
    const { signal } = this.stopping;
    this.reportRefusal(reason);
    const standIn = await serveUnavailable(
      spec.listeners,
      reason,
      isFinal ? 'failed' : 'starting',
    ).catch((error: unknown) => {
      console.warning(`${this.name}: ${messageOf(error)}`);
      return null;
    });
    const isFaulty = (): boolean =>
      isFinal
        ? hasDatabases(spec.persistPath)
        : findDiskFault(spec.persistPath, FREE_BYTES_MIN) !== null;
    do await sleep(diskTrialMs, undefined, { signal }).catch(() => undefined);
    while (!signal.aborted && isFaulty());
    standIn?.close();
    this.lastRefusal = null;
  }

  /**
   * Waits until the process exits.
   * @returns a description for the operator; null if the supervisor has ended it for a restart
   */
  private async waitForDeath(running: WorkerdProcess): Promise<string | null> {
    let isRestart = false;
    const stopWatching = whenClockIsSetBack((stepMs) => {
      isRestart = true;
      const step = `the clock was set back by ${Math.round(stepMs / 1_000)} s`;
      this.options.console.warning(`${step}, which stops the timers of ${this.name}; it restarts`);
      sendSignal(running.pid, 'SIGKILL');
    });
    const checks = setInterval(() => this.checkDisk().catch(() => undefined), diskTrialMs);
    const exit = await running.exited.finally(() => {
      stopWatching();
      clearInterval(checks);
    });
    await sleep(signalDelayMs);
    if (!this.stopping.signal.aborted) await running.stop();
    this.setPid(null);
    return isRestart ? null : `${this.name} (pid ${running.pid}) died (${describeExit(exit)})`;
  }

  /** Starts a new process. @returns null when it does not start, which counts as an exit */
  private async relaunch(): Promise<WorkerdProcess | null> {
    if (this.stopping.signal.aborted) return null;
    try {
      const started = await this.launch(FREE_BYTES_MIN);
      if (started !== null) void this.reportRestart(started);
      return started;
    } catch (error) {
      this.options.console.warning(`${this.name}: ${messageOf(error)}`);
      return null;
    }
  }

  private async reportRestart(started: WorkerdProcess): Promise<void> {
    let dead = false;
    void started.exited.then(() => {
      dead = true;
    });
    const probe = await this.waitUntilReady(() => dead);
    if (probe.state !== 'ready') return;
    this.options.console.line(`${this.name} (pid ${started.pid}) is back`);
  }

  /** Reports a reason once, however many probes and restarts repeat it. */
  private reportRefusal(reason: string, isRemoved = false): void {
    if (this.lastRefusal === reason) return;
    this.lastRefusal = reason;
    if (isRemoved) this.options.onRemoved?.();
    this.options.console.warning(`${this.name} does not serve: ${reason}`);
  }

  private setPid(pid: number | null): void {
    if (this.pid === pid) return;
    this.pid = pid;
    try {
      this.options.onProcess(pid);
    } catch (error) {
      // The disk may be full. The record only matters if the supervisor is killed.
      this.options.console.warning(`${this.name}: cannot record its pid: ${messageOf(error)}`);
    }
  }
}
