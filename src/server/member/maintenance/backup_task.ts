import {
  type Backup,
  type BackupBucket,
  backupName,
  listBackups,
  ownBackupsAfterMs,
  parseBackupName,
} from '../../../shared/api/backup/backup.ts';
import { limits } from '../../../shared/config.ts';
import { textOf, utf8 } from '../../../shared/lib/bytes.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import { FIRST_INDEX } from '../../state/v2/event_history.ts';
import type { MemberEnvironment, TimedTask } from '../environment.ts';
import { idToUint64 } from '../identity.ts';
import type { Node } from '../raft_node/node.ts';
import { BackupUpload } from './backup_upload.ts';
import { openSnapshotFile } from './snapshot_rpc.ts';

/** The state is read in pieces, between which the member handles other events. */
const SLICE_BYTES = limits.snapshotChunkBytes;
const SLICES_PER_ALARM = Math.ceil(limits.backupAlarmBytes / SLICE_BYTES);
/** The names of backups have whole seconds. */
const SECOND_MS = 1_000;

/**
 * Saves the state to an R2 bucket: at the leader, a chosen time after the last backup, and only if
 * something has changed since.
 *
 * The bucket knows best which backups exist, because each leader adds to it. The member's own row
 * spares an instance that wakes up from reading the list.
 */
export class BackupTask implements TimedTask {
  readonly mayWait = true;
  readonly #environment: MemberEnvironment;
  readonly #node: Node;
  readonly #bucket: BackupBucket;
  #last: Backup | null;
  #isRunning = false;
  #retryAtMs = 0;

  constructor(environment: MemberEnvironment, node: Node, bucket: BackupBucket) {
    this.#environment = environment;
    this.#node = node;
    this.#bucket = bucket;
    const saved = environment.disk.loadValue('lastBackup');
    const last = saved && parseBackupName(textOf(saved));
    const isOwn = last !== null && last.atMs > ownBackupsAfterMs(environment.config.definition);
    this.#last = isOwn ? last : null;
  }

  get isPending(): boolean {
    return this.#isRunning || this.dueAtMs() !== null;
  }

  tick(): void {
    const dueMs = this.dueAtMs();
    if (dueMs !== null && dueMs <= this.#environment.wallClockMs()) void this.run();
  }

  sleep(): number | null {
    return this.leaderWakeMs;
  }

  get leaderWakeMs(): number | null {
    // A backup that is running may fail, or miss later changes.
    if (this.#isRunning) return this.#environment.wallClockMs() + limits.backupRetryMs;
    return this.dueAtMs();
  }

  /** When to call `run`, by the wall clock; null while there is nothing to save. */
  dueAtMs(): number | null {
    const { backupIntervalMs } = this.#environment.config;
    if (backupIntervalMs === 0 || this.#isRunning || this.#node.soft.role !== 'leader') return null;
    // A part of the keys would be the only backup of a copy for a whole interval.
    if (this.#environment.named?.isIncomplete) return null;
    const last = this.#last;
    if (last === null) return this.#isEmpty ? null : Math.max(this.#firstAtMs, this.#retryAtMs);
    if (last.state === this.#state) return null;
    return Math.max(last.atMs + backupIntervalMs, this.#retryAtMs);
  }

  /** Saves a backup and deletes those that are too old. It logs an error, and never throws. */
  async run(): Promise<void> {
    if (this.#isRunning) return;
    this.#isRunning = true;
    try {
      await this.#run();
    } catch (error) {
      this.#retryAtMs = this.#environment.wallClockMs() + limits.backupRetryMs;
      this.#environment.log('warn', `the backup to the bucket failed: ${messageOf(error)}`);
    } finally {
      this.#isRunning = false;
    }
  }

  async #run(): Promise<void> {
    const { config } = this.#environment;
    const nowMs = this.#environment.wallClockMs();
    const afterMs = ownBackupsAfterMs(config.definition);
    const all = await listBackups(this.#bucket, config.cluster);
    const backups = all.filter(({ atMs }) => atMs > afterMs);
    const newest = backups.at(-1);
    if (newest !== undefined) {
      // Another leader may have saved this state, or an earlier one not long ago.
      const isRecent = newest.atMs + config.backupIntervalMs > nowMs;
      if (isRecent || newest.state === this.#state) return this.#record(newest);
    }
    const saved = await this.#save(nowMs);
    this.#record(saved);
    this.#environment.log('info', `saved the backup ${saved.name}`);
    // A backup counts until its successor, so that a mistake after a long pause can be undone.
    const isOld = (_: Backup, i: number) =>
      (backups[i + 1] ?? saved).atMs + config.backupRetentionMs < nowMs;
    const old = backups.filter(isOld).map(({ name }) => name);
    // R2 deletes at most a thousand objects at once.
    while (old.length > 0) await this.#bucket.delete(old.splice(0, 1_000));
  }

  async #save(atMs: number): Promise<Backup> {
    const state = this.#state;
    const name = backupName(this.#environment.config.cluster, atMs, state);
    // The platform's own hash, because the CPU time of an event is limited.
    const digest = new crypto.DigestStream('SHA-256');
    const hash = digest.getWriter();
    const update = (bytes: Uint8Array): void => void hash.write(bytes).catch(() => undefined);
    const opened = openSnapshotFile(this.#environment, this.#node, { update });
    const { machine, snapshot, file } = opened;
    const upload = new BackupUpload(this.#bucket, name);
    try {
      for (let bytes = 0, slices = 0; ; ) {
        if (this.#node.machine !== machine) throw new Error('a snapshot has replaced the state');
        const piece = this.#node.guard(() => file.next());
        if (piece === null) throw new Error('the member has stopped');
        await upload.write(piece.blob);
        if (piece.isLast) break;
        bytes += piece.blob.length;
        if (bytes < SLICE_BYTES) continue;
        bytes = 0;
        // The alarm wakes the cluster, whose tasks set the next one when it falls asleep again.
        if (++slices % SLICES_PER_ALARM === 0) {
          this.#environment.setWakeup(this.#environment.wallClockMs());
        }
        await new Promise<void>((resolve) => this.#environment.nextSlice(resolve));
      }
      await hash.close();
      await upload.write(new Uint8Array(await digest.digest));
      await upload.finish();
      return { name, atMs, state };
    } catch (error) {
      await upload.abort().catch(() => undefined);
      throw error;
    } finally {
      snapshot.close();
    }
  }

  #record(backup: Backup): void {
    if (this.#last?.name !== backup.name) {
      this.#environment.disk.saveValue('lastBackup', utf8(backup.name));
    }
    this.#last = backup;
  }

  /**
   * The earliest time of the first backup. Its name must have a time after the cluster's creation.
   */
  get #firstAtMs(): number {
    const { config, identity } = this.#environment;
    if (config.definition === null) return 0;
    const spreadMs = Math.min(limits.firstBackupSpreadMs, config.backupIntervalMs);
    const offsetMs = Number(idToUint64(identity.clusterId) % BigInt(Math.ceil(spreadMs)));
    return config.definition.createdMs + SECOND_MS + offsetMs;
  }

  /** Whether no client has stored anything yet. */
  get #isEmpty(): boolean {
    const { revision, leaseCount, auth, v2 } = this.#node.machine;
    return revision === 1 && leaseCount === 0 && auth.revision <= 1 && v2.index === FIRST_INDEX;
  }

  /** Equal as long as no command has changed the state. */
  get #state(): string {
    const { revision, chain } = this.#node.machine;
    return `r${revision}-${chain.toString(16)}`;
  }
}
