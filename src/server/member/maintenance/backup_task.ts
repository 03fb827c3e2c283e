import {
  type Backup,
  type BackupBucket,
  backupName,
  listBackups,
  ownBackupsAfterMs,
} from '../../../shared/api/backup/backup.ts';
import { bucketRetry, type Retry } from '../../../shared/api/backup/bucket_retry.ts';
import { limits } from '../../../shared/config.ts';
import { utf8 } from '../../../shared/lib/bytes.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import { FIRST_INDEX } from '../../state/v2/event_history.ts';
import type { MemberEnvironment } from '../environment.ts';
import { idToUint64 } from '../identity.ts';
import type { Part } from '../part.ts';
import type { Node } from '../raft_node/node.ts';
import { type BackupRecord, decodeBackupRecord, NO_BACKUP } from './backup_record.ts';
import { BackupUpload } from './backup_upload.ts';
import { openSnapshotFile } from './snapshot_rpc.ts';

/** The names of backups have whole seconds. */
const SECOND_MS = 1_000;

/**
 * Saves the state to an R2 bucket: at the leader, a chosen time after the last backup, and only if
 * something has changed since.
 *
 * The bucket knows best which backups exist, because each leader adds to it. The member's own row
 * spares an instance that wakes up from reading the list, and tells it of an attempt that has
 * reset the member. Backups of another owner, or of none, neither count nor expire.
 */
export class BackupTask implements Part {
  readonly tasks = {
    backupHealth: { nextMs: () => 0, run: () => this.#review() },
    backup: { nextMs: () => this.dueAtMs(), run: () => this.run() },
  };
  readonly #environment: MemberEnvironment;
  readonly #node: Node;
  readonly #bucket: BackupBucket;
  readonly #retry: Retry;
  readonly #owner: string;
  #record: BackupRecord;
  /** This instance runs an attempt. */
  #isRunning = false;

  constructor(environment: MemberEnvironment, node: Node, bucket: BackupBucket) {
    this.#environment = environment;
    this.#node = node;
    this.#bucket = bucket;
    this.#retry = bucketRetry(environment);
    this.#owner = environment.backupOwner();
    const saved = decodeBackupRecord(environment.disk.loadValue('backups'));
    this.#record = saved.last === null || this.#isOwn(saved.last) ? saved : NO_BACKUP;
  }

  suspend(): void {
    this.#review();
  }

  /** When to call `run`, by the wall clock; null while there is nothing to save. */
  dueAtMs(): number | null {
    // A backup that is running may fail, or miss later changes.
    if (this.#isRunning) return this.#environment.wallClockMs() + limits.backupRetryMs;
    const plannedMs = this.#plannedMs;
    return plannedMs === null ? null : Math.max(plannedMs, this.#record.retryAtMs);
  }

  /** Saves a backup and deletes those that are too old. It logs an error, and never throws. */
  async run(): Promise<void> {
    if (this.#isRunning) return;
    this.#isRunning = true;
    try {
      // The output gate holds the first request to the bucket until this row is durable.
      this.#update({ isRunning: true, retryAtMs: this.#nextRetryMs });
      await this.#run();
    } catch (error) {
      this.#node.guard(() => this.#failed(messageOf(error)));
    } finally {
      this.#isRunning = false;
    }
  }

  async #run(): Promise<void> {
    const { config } = this.#environment;
    const nowMs = this.#environment.wallClockMs();
    const all = await this.#retry(() => listBackups(this.#bucket, config.cluster));
    const backups = all.filter((backup) => this.#isOwn(backup));
    const last = backups.at(-1);
    if (last !== undefined) {
      // Another leader may have saved this state, or an earlier one not long ago.
      const isRecent = last.atMs + config.backupIntervalMs > nowMs;
      if (isRecent || last.state === this.#state) return this.#update({ ...NO_BACKUP, last });
    }
    const saved = await this.#save(nowMs);
    this.#update({ ...NO_BACKUP, last: saved });
    this.#environment.log('info', `saved the backup ${saved.name}`);
    // A backup counts until its successor, so that a mistake after a long pause can be undone.
    const isOld = (_: Backup, i: number) =>
      (backups[i + 1] ?? saved).atMs + config.backupRetentionMs < nowMs;
    await this.#delete(backups.filter(isOld).map(({ name }) => name));
  }

  async #delete(names: readonly string[]): Promise<void> {
    try {
      // R2 deletes at most a thousand objects at once.
      for (let at = 0; at < names.length; at += 1_000) {
        await this.#retry(() => this.#bucket.delete(names.slice(at, at + 1_000)));
      }
    } catch (error) {
      this.#environment.log('warn', `old backups stay until the next one: ${messageOf(error)}`);
    }
  }

  async #save(atMs: number): Promise<Backup> {
    await this.#node.whenWhole();
    const state = this.#state;
    const owner = this.#owner;
    const name = backupName(this.#environment.config.cluster, atMs, state, owner);
    // The platform's own hash, because the CPU time of an event is limited.
    const digest = new crypto.DigestStream('SHA-256');
    const hash = digest.getWriter();
    const update = (bytes: Uint8Array): void => void hash.write(bytes).catch(() => undefined);
    const opened = openSnapshotFile(this.#environment, this.#node, { update });
    const { machine, snapshot, file } = opened;
    const upload = new BackupUpload(this.#bucket, name, this.#retry);
    try {
      for (;;) {
        if (this.#node.machine !== machine) throw new Error('a snapshot has replaced the state');
        if (snapshot.isCanceled()) throw new Error('the database had no room to keep the state');
        const piece = this.#node.guard(() => file.next());
        if (piece === null) throw new Error('the member has stopped');
        await upload.write(piece.blob);
        if (piece.isLast) break;
        if (!piece.needsPause) continue;
        await new Promise<void>((resolve) => this.#environment.nextSlice(resolve));
      }
      await hash.close();
      await upload.write(new Uint8Array(await digest.digest));
      await upload.finish();
      return { name, atMs, state, owner };
    } catch (error) {
      await upload.abort().catch(() => undefined);
      throw error;
    } finally {
      snapshot.close();
    }
  }

  /** Brings the row up to date, from which the metrics tell a failed or overdue backup. */
  #review(): void {
    if (this.#isRunning) return;
    if (this.#record.isRunning) this.#failed('the member was reset meanwhile');
    // Without a leader the backup stays due.
    if (this.#node.soft.leader === null) return;
    const plannedMs = this.#plannedMs;
    const noticedMs = this.#record.dueMs ?? this.#environment.wallClockMs();
    const dueMs = plannedMs === null ? null : Math.max(plannedMs, noticedMs);
    if (dueMs !== this.#record.dueMs) this.#update({ dueMs });
  }

  #failed(reason: string): void {
    this.#environment.log('warn', `the backup to the bucket failed: ${reason}`);
    const failures = this.#record.failures + 1;
    this.#update({ isRunning: false, failures, retryAtMs: this.#nextRetryMs });
  }

  #update(change: Partial<BackupRecord>): void {
    this.#record = { ...this.#record, ...change };
    this.#environment.disk.saveValue('backups', utf8(JSON.stringify(this.#record)));
  }

  #isOwn({ owner, atMs }: Backup): boolean {
    const afterMs = ownBackupsAfterMs(this.#environment.config.definition);
    return atMs > afterMs && owner === this.#owner;
  }

  /** When the next backup is due, failures aside; null while this member has nothing to save. */
  get #plannedMs(): number | null {
    const { backupIntervalMs } = this.#environment.config;
    if (backupIntervalMs === 0 || this.#node.soft.role !== 'leader') return null;
    // A part of the keys would be the only backup of a copy for a whole interval.
    if (this.#environment.named?.isIncomplete) return null;
    const { last } = this.#record;
    if (last === null) return this.#isEmpty ? null : this.#firstAtMs;
    return last.state === this.#state ? null : last.atMs + backupIntervalMs;
  }

  /** The time of the next attempt, if one fails now. */
  get #nextRetryMs(): number {
    const intervalMs = Math.max(this.#environment.config.backupIntervalMs, limits.backupRetryMsMin);
    const delayMs = Math.min(intervalMs, limits.backupRetryMs) * 2 ** this.#record.failures;
    return this.#environment.wallClockMs() + Math.min(delayMs, limits.backupRetryMsMax);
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
