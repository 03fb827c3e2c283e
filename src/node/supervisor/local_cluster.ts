import { setTimeout as sleep } from 'node:timers/promises';
import { must } from '../../lib/assert.ts';
import type { Console } from '../common/console.ts';
import { type Listener, reachableHost } from '../common/listen_url.ts';
import { messageOf, StartError } from '../common/start_error.ts';
import { bundleWorker, workerEntry } from './bundle.ts';
import { type ClientPort, divideListeners } from './client_port.ts';
import { DataDirectory } from './data_directory.ts';
import { DirectoryLock, killOrphans } from './directory_lock.ts';
import { SupervisedMember } from './member_process.ts';
import type { Lookup } from './system_resolver.ts';
import { memberUrl } from './worker_bindings.ts';

const stopTimeoutMs = 4_500;

/** The configuration of a member that is about to start. */
export interface MemberPlan {
  readonly name: string;
  readonly clientListeners: readonly Listener[];
  readonly peerListeners: readonly Listener[];
  /** Whether the client listeners also serve gRPC. */
  readonly grpc: boolean;
  /** The variables of the Worker. */
  readonly variables: Readonly<Record<string, string>>;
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

/** The members on one data directory, each in a workerd process of its own. */
export class LocalCluster {
  readonly name: string;
  readonly isSingleMember: boolean;
  readonly directory: DataDirectory;
  readonly members: readonly SupervisedMember[];
  private readonly lock: DirectoryLock;
  private readonly clientPorts: readonly ClientPort[];

  private constructor(
    { clusterName, isSingleMember }: ClusterPlan,
    directory: DataDirectory,
    lock: DirectoryLock,
    members: readonly SupervisedMember[],
    clientPorts: readonly ClientPort[],
  ) {
    this.name = clusterName;
    this.isSingleMember = isSingleMember;
    this.directory = directory;
    this.lock = lock;
    this.members = members;
    this.clientPorts = clientPorts;
  }

  /**
   * Locks the data directory and prepares the members without starting them.
   * @param plan reads or writes the directory's record, and may first add a member to its cluster
   * @throws StartError after it has unlocked the directory
   */
  static async open(
    options: { readonly dataDir: string; readonly restart: boolean },
    console: Console,
    plan: (directory: DataDirectory, lock: DirectoryLock) => Promise<ClusterPlan>,
  ): Promise<LocalCluster> {
    const directory = new DataDirectory(options.dataDir);
    directory.create();
    const lock = DirectoryLock.acquire(directory.path);
    try {
      await killOrphans(lock, console);
      directory.checkComplete();
      // Before the plan, which has lasting effects.
      const script = await bundleWorker(workerEntry);
      const planned = await plan(directory, lock);
      const members: SupervisedMember[] = [];
      const clientPorts: ClientPort[] = [];
      for (const member of planned.members) {
        const { name, clientListeners, variables: bindings, lookup, onRemoved } = member;
        const { host, port } = must(clientListeners[0], 'a member has a client listener');
        const own = await divideListeners(member);
        const persistPath = directory.memberPath(name);
        clientPorts.push(...own.clientPorts);
        members.push(
          new SupervisedMember({
            name,
            url: memberUrl(port, reachableHost(host)),
            spec: { script, bindings, persistPath, listeners: own.listeners, lookup },
            restart: options.restart,
            console,
            onProcess: (pid) => recordProcess(directory, lock, name, pid),
            onRemoved,
          }),
        );
      }
      return new LocalCluster(planned, directory, lock, members, clientPorts);
    } catch (error) {
      lock.release();
      throw error;
    }
  }

  /** Whether the URLs of the members also serve the console. */
  get hasConsole(): boolean {
    return this.clientPorts.length > 0;
  }

  /** @throws StartError when a member's process does not start */
  async start(): Promise<void> {
    for (const port of this.clientPorts) await port.open();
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
    await Promise.all(this.clientPorts.map((port) => port.drain()));
    // Several members are the cluster, or most of it, and no successor could go on without them.
    if (this.members.length === 1) await this.members[0]?.handOver();
    const stops = Promise.allSettled(this.members.map((member) => member.stop()));
    await Promise.race([stops, sleep(stopTimeoutMs, undefined, { ref: false })]);
    this.kill();
  }

  /** Kills all members and unlocks the directory. */
  kill(): void {
    for (const port of this.clientPorts) port.close();
    for (const member of this.members) {
      member.kill();
      this.directory.removePid(member.name);
    }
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
