import type { Command } from '../../api/gen/command_pb.ts';
import type { KvHash } from '../../state/mvcc/kv_hash.ts';
import type { MemberEnvironment, TimedTask } from '../environment.ts';
import type { Node } from '../raft_node/node.ts';
import { AutoCompactor } from './auto_compaction.ts';
import { BackupTask } from './backup_task.ts';
import type { CompactionTask } from './compaction_task.ts';
import { ChecksumResponder, CorruptionChecker } from './corruption_checker.ts';
import { Quota } from './quota.ts';
import { CHECKSUM_PATH, decodeChecksumRequest, encodeChecksum } from './state_checksum.ts';
import { hashKeys, hashTables } from './state_hash.ts';
import { encodeFeatureLevel, FEATURE_LEVEL_PATH, VersionMonitor } from './version_monitor.ts';

/**
 * Maintains the database of one member: enforces the quota, compacts old versions, and compares
 * the content with that of other members.
 */
export class Maintenance {
  readonly #environment: MemberEnvironment;
  readonly #node: Node;
  readonly #compaction: CompactionTask;
  readonly #quota: Quota;
  /** What has a time: the comparison of members, the cluster's version, compaction and backups. */
  readonly tasks: readonly TimedTask[];
  readonly #versionMonitor: VersionMonitor;
  readonly #checksums: ChecksumResponder;

  constructor(environment: MemberEnvironment, node: Node, compaction: CompactionTask) {
    this.#environment = environment;
    this.#node = node;
    this.#compaction = compaction;
    this.#quota = new Quota(environment, node);
    this.#checksums = new ChecksumResponder(environment, node);
    this.#versionMonitor = new VersionMonitor(environment, node);
    const { autoCompaction, quotaNotice } = environment.config;
    const { backupBucket } = environment;
    this.tasks = [
      ...[new CorruptionChecker(environment, node), this.#versionMonitor],
      ...(autoCompaction ? [new AutoCompactor(environment, node, autoCompaction)] : []),
      ...(backupBucket ? [new BackupTask(environment, node, backupBucket)] : []),
    ];
    if (quotaNotice !== null) environment.log('warn', quotaNotice);
  }

  /** This member has become the leader. */
  promoted(): void {
    this.#versionMonitor.tick();
  }

  /** Whether the quota has room for the command. */
  admits(request: Command['request']): boolean {
    return this.#quota.admits(request);
  }

  /** Rejects a command for lack of space. @throws EtcdError always */
  refuse(request: Command['request']): Promise<never> {
    return this.#quota.refuse(request);
  }

  /** A command has been applied without an error. */
  applied(request: Command['request']): void {
    this.#quota.applied(request);
  }

  /** @param revision 0 for the newest. @throws EtcdError */
  hashKeys(revision: number): Promise<KvHash> {
    return hashKeys(this.#environment, this.#node, revision);
  }

  /** The hash of all tables. @throws EtcdError */
  async hashTables(): Promise<number> {
    const { hash } = await hashTables(this.#environment, this.#node);
    return hash;
  }

  /**
   * Flushes the changes in memory and returns when no row of a compacted version is left. There is
   * nothing else to do: the platform reclaims free pages itself, and its SQLite forbids VACUUM.
   */
  async defragment(): Promise<void> {
    this.#node.guard(() => this.#node.machine.flush());
    await this.#compaction.run();
  }

  /** Responds to a peer's call, or returns null if the call is not about maintenance. */
  answerPeer(path: string, request: Uint8Array): Uint8Array | null {
    if (path === FEATURE_LEVEL_PATH) return encodeFeatureLevel();
    if (path !== CHECKSUM_PATH) return null;
    return encodeChecksum(this.#checksums.checksum(decodeChecksumRequest(request)));
  }
}
