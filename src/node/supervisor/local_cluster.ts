import { setTimeout as sleep } from 'node:timers/promises';
import { grpcProxyLimits } from '../../shared/config/node/bridge.ts';
import type { Console } from '../common/console.ts';
import { messageOf, StartError } from '../common/start_error.ts';
import type { MemberTls } from '../tls/tls_settings.ts';
import { bundleWorker, workerEntry } from './bundle.ts';
import { DataDirectory } from './data_directory.ts';
import { DirectoryLock } from './directory_lock.ts';
import { MemberPorts, type PortPlan } from './member_ports.ts';
import { SupervisedMember } from './member_process.ts';
import { HOST } from './ports.ts';
import { ProcessTls } from './process_tls.ts';
import type { Lookup } from './system_resolver.ts';

const stopTimeoutMs = 4_500;

/** The configuration of a member that is about to start. */
export interface MemberPlan extends PortPlan {
  /** Resolves the member's DNS queries. Without it the member sends them over HTTPS. */
  readonly lookup?: Lookup | undefined;
  /**
   * Called when the cluster has removed the member, which serves again only if it is added again.
   */
  readonly onRemoved?: () => void;
}

/** The members that start on one data directory. */
export interface ClusterPlan {
  readonly clusterName: string;
  readonly members: readonly MemberPlan[];
  /** Whether this is a single member, whose peers run elsewhere. */
  readonly isSingleMember: boolean;
}

export interface ClusterOptions {
  readonly dataDir: string;
  readonly restart: boolean;
  readonly tls: MemberTls | null;
  /** The hosts that a self-signed certificate names; by default those of loopback. */
  readonly hosts?: readonly string[];
}

/** The members on one data directory, each in a workerd process of its own. */
export class LocalCluster {
  readonly name: string;
  readonly isSingleMember: boolean;
  readonly directory: DataDirectory;
  readonly members: readonly SupervisedMember[];
  /** Whether the URLs of the members also serve the console. */
  readonly hasConsole: boolean;
  readonly tls: ProcessTls | null;
  private readonly lock: DirectoryLock;
  private readonly ports: readonly MemberPorts[];

  private constructor(
    { clusterName, isSingleMember, members: planned }: ClusterPlan,
    directory: DataDirectory,
    lock: DirectoryLock,
    members: readonly SupervisedMember[],
    ports: readonly MemberPorts[],
    tls: ProcessTls | null,
  ) {
    this.name = clusterName;
    this.isSingleMember = isSingleMember;
    this.directory = directory;
    this.lock = lock;
    this.members = members;
    this.hasConsole = planned.some(({ grpc }) => grpc);
    this.ports = ports;
    this.tls = tls;
  }

  /**
   * Locks the data directory and prepares the members without starting them.
   * @param plan reads or writes the directory's record, and may first add a member to its cluster
   * @throws StartError after it has unlocked the directory
   */
  static async open(
    options: ClusterOptions,
    console: Console,
    plan: (
      directory: DataDirectory,
      lock: DirectoryLock,
      tls: ProcessTls | null,
    ) => Promise<ClusterPlan>,
  ): Promise<LocalCluster> {
    const directory = new DataDirectory(options.dataDir);
    directory.create();
    const lock = await DirectoryLock.acquire(directory.path, console);
    let tls: ProcessTls | null = null;
    try {
      directory.checkComplete();
      // Before the plan, which has lasting effects.
      const script = await bundleWorker(workerEntry);
      const warn = (text: string): void => console.warning(text);
      const around = {
        directory: directory.path,
        hosts: options.hosts ?? [HOST, 'localhost'],
        warn,
      };
      tls = options.tls && (await ProcessTls.open(options.tls, around, lock));
      const planned = await plan(directory, lock, tls);
      const members: SupervisedMember[] = [];
      const allPorts: MemberPorts[] = [];
      for (const member of planned.members) {
        const { name, lookup, onRemoved } = member;
        const ports = await MemberPorts.of(member, tls);
        const { url, dial, bindings, listeners, services } = ports;
        const persistPath = directory.memberPath(name);
        allPorts.push(ports);
        members.push(
          new SupervisedMember({
            name,
            url,
            dial,
            spec: { script, bindings, persistPath, listeners, services, lookup, lock },
            restart: options.restart,
            console,
            onProcess: (pid) => recordProcess(directory, lock, name, pid),
            onRemoved,
          }),
        );
      }
      return new LocalCluster(planned, directory, lock, members, allPorts, tls);
    } catch (error) {
      tls?.close();
      lock.release();
      throw error;
    }
  }

  /** @throws StartError when a member's process does not start */
  async start(): Promise<void> {
    for (const ports of this.ports)
      await ports.open(
        this.ports.filter((it) => it !== ports),
        this.directory.path,
      );
    const starts = this.members.map((member) =>
      member.start().catch((error) => {
        throw new StartError(`${member.name} does not start: ${messageOf(error)}`);
      }),
    );
    // Waits for all members, so that none starts after a stop.
    const failed = (await Promise.allSettled(starts)).find(({ status }) => status === 'rejected');
    if (failed?.status === 'rejected') throw failed.reason;
  }

  /** Stops all members, kills those that take too long, and unlocks the directory. */
  async stop(): Promise<void> {
    await Promise.all(this.ports.map((ports) => ports.drain(grpcProxyLimits.drainMs)));
    // Several members are the cluster, or most of it, and no successor could go on without them.
    if (this.members.length === 1) await this.members[0]?.handOver();
    const stops = Promise.allSettled(this.members.map((member) => member.stop()));
    await Promise.race([stops, sleep(stopTimeoutMs, undefined, { ref: false })]);
    this.kill();
  }

  /** Kills all members and unlocks the directory. */
  kill(): void {
    for (const ports of this.ports) ports.close();
    for (const member of this.members) {
      member.kill();
      this.directory.removePid(member.name);
    }
    this.tls?.close();
    this.lock.release();
  }
}

function recordProcess(
  directory: DataDirectory,
  lock: DirectoryLock,
  member: string,
  pid: number | null,
): void {
  lock.setMember(member, pid);
  if (pid === null) directory.removePid(member);
  else directory.writePid(member, pid);
}
