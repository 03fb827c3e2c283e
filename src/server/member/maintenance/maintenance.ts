import type { Levels } from '../../../shared/metrics/releases.ts';
import type { MemberEnvironment } from '../environment.ts';
import type { Part } from '../part.ts';
import type { Node } from '../raft_node/node.ts';
import { AutoCompactor } from './auto_compaction.ts';
import { BackupTask } from './backup_task.ts';
import { ChecksumResponder, CorruptionChecker } from './corruption_checker.ts';
import { CHECKSUM_PATH, decodeChecksumRequest, encodeChecksum } from './state_checksum.ts';
import { FEATURE_LEVEL_PATH, VersionMonitor } from './version_monitor.ts';

/**
 * Maintains the database of one member: compacts old versions, saves backups, and compares the
 * content with that of other members.
 */
export class Maintenance {
  /** What has a time: the comparison of members, the cluster's version, compaction and backups. */
  readonly parts: readonly Part[];
  /** Null without a bucket. */
  readonly backups: BackupTask | null;
  readonly #versionMonitor: VersionMonitor;
  readonly #checksums: ChecksumResponder;

  constructor(environment: MemberEnvironment, node: Node) {
    this.#checksums = new ChecksumResponder(environment, node);
    this.#versionMonitor = new VersionMonitor(environment, node);
    const { autoCompaction, quotaNotice } = environment.config;
    const { backupBucket } = environment;
    this.backups = backupBucket && new BackupTask(environment, node, backupBucket);
    this.parts = [
      ...[new CorruptionChecker(environment, node), this.#versionMonitor],
      ...(autoCompaction ? [new AutoCompactor(environment, node, autoCompaction)] : []),
      ...(this.backups ? [this.backups] : []),
    ];
    if (quotaNotice !== null) environment.log('warn', quotaNotice);
  }

  get levels(): Levels {
    return this.#versionMonitor.levels;
  }

  /** Responds to a peer's call, or returns null if the call is not about maintenance. */
  answerPeer(path: string, request: Uint8Array): Uint8Array | null {
    if (path === FEATURE_LEVEL_PATH) return this.#versionMonitor.encodeLevels();
    if (path !== CHECKSUM_PATH) return null;
    return encodeChecksum(this.#checksums.checksum(decodeChecksumRequest(request)));
  }
}
