import type { Command } from '../../../shared/api/gen/command_pb.ts';
import { AUTH_CACHES } from '../../../shared/config/memory.ts';
import { Alarms } from '../alarm.ts';
import { Auth } from '../auth/auth_store.ts';
import { Authorizer } from '../auth/authorizer.ts';
import { Tokens } from '../auth/tokens.ts';
import { ClusterVersion } from '../cluster_version.ts';
import { DeadlineIndex } from '../deadlines/deadline_index.ts';
import { IdempotencyRecord } from '../idempotency/record.ts';
import { Leases } from '../lease.ts';
import { MemberTable } from '../member_table.ts';
import type { Meta } from '../meta.ts';
import type { Change } from '../mvcc/change.ts';
import { LargeValues } from '../mvcc/large_values.ts';
import { Mvcc } from '../mvcc/mvcc.ts';
import { DEFAULT_OPTIONS } from '../options.ts';
import { Seal } from '../seal.ts';
import { Subscriptions } from '../subscriptions.ts';
import { V2Store } from '../v2/v2_store.ts';
import type { GuardedStore } from './guarded_store.ts';
import type { TableName } from './table_store.ts';
import { UndoLog } from './undo_log.ts';

/**
 * The tables of the state machine. A new one needs a field here, a place in `plainTables`, and
 * its commands in the table of handlers. Rollback, flush and snapshots then include it.
 */
export class Store {
  readonly undoLog = new UndoLog();
  readonly mvcc: Mvcc;
  readonly largeValues: LargeValues;
  readonly deadlines: DeadlineIndex;
  readonly leases: Leases;
  readonly alarms: Alarms;
  readonly members: MemberTable;
  readonly version: ClusterVersion;
  readonly auth: Auth;
  readonly tokens: Tokens;
  readonly authorizer: Authorizer;
  readonly v2: V2Store;
  readonly idempotency: IdempotencyRecord;
  readonly seal: Seal;
  readonly subscriptions: Subscriptions;

  constructor(store: GuardedStore, meta: Meta, options = DEFAULT_OPTIONS) {
    const { hasLargeValues } = meta;
    const isEnabled = () => this.version.supports('largeValues');
    this.largeValues = new LargeValues(store, hasLargeValues, isEnabled);
    this.mvcc = new Mvcc(store, this.undoLog, meta, options, this.largeValues);
    this.deadlines = new DeadlineIndex(store, this.undoLog);
    this.leases = new Leases(store, this.undoLog, this.deadlines, (feature) =>
      this.version.supports(feature),
    );
    this.alarms = new Alarms(store, this.undoLog);
    this.members = new MemberTable(store, this.undoLog, meta.confIndex);
    this.version = new ClusterVersion(store, this.undoLog);
    const authBytes = options.memory.authCacheBytesMax / AUTH_CACHES;
    this.auth = new Auth(store, this.undoLog, authBytes, () => this.version.supports('authCounts'));
    this.tokens = new Tokens(store, this.undoLog, authBytes);
    this.authorizer = new Authorizer(this.auth, this.leases, this.version);
    this.v2 = new V2Store(store, this.undoLog, options.memory.v2CacheBytesMax);
    this.idempotency = new IdempotencyRecord(store);
    this.seal = new Seal(store, this.undoLog);
    this.subscriptions = new Subscriptions(store, this.undoLog);
  }

  /** The tables that are only rows, without versions. */
  get plainTables() {
    const { leases, alarms, members, version, auth, tokens, seal } = this;
    return [
      leases.table,
      alarms.table,
      members.table,
      version.table,
      auth.table,
      tokens.table,
      seal.table,
      this.subscriptions.table,
      this.deadlines.table,
    ];
  }

  get unflushedRows(): number {
    const { mvcc, leases } = this;
    return mvcc.kv.dirtyCount + mvcc.tombstones.dirtyCount + leases.table.dirtyCount;
  }

  get unflushedBytes(): number {
    let bytes =
      this.mvcc.unflushedBytes + this.v2.table.dirtyBytes + this.idempotency.unflushedBytes;
    for (const table of this.plainTables) bytes += table.dirtyBytes;
    return bytes;
  }

  /**
   * Whether changes must be flushed at once. Changes of the membership are: a removed member may
   * stop as soon as another one knows of the removal, and that one must not need its vote after a
   * restart. So are changes of the version: an earlier release that starts after a downgrade must
   * not apply entries from before it again. A restore reads the seal from the rows too.
   */
  get isFlushUrgent(): boolean {
    const { members, version, seal } = this;
    return members.table.dirtyBytes + version.table.dirtyBytes + seal.table.dirtyBytes > 0;
  }

  /** The tables that a snapshot reads through an overlay. */
  get unversionedTables(): TableName[] {
    return [...this.plainTables.map(({ name }) => name), 'idempotency', 'v2'];
  }

  /**
   * Keeps the changes of the command as one revision. Returns the changed keys.
   * @param origin the time and the user of the command
   */
  commit(origin?: Pick<Command, 'timeMs' | 'username' | 'subject'>): readonly Change[] {
    this.undoLog.commit();
    const { mvcc, version } = this;
    const before = mvcc.revision;
    const changes = mvcc.commit();
    if (origin && mvcc.revision > before && version.supports('revisionInfo')) {
      const info = { timeMs: Number(origin.timeMs), user: this.#authorOf(origin) };
      mvcc.infos.add(mvcc.revision, info);
    }
    return changes;
  }

  /** Undoes the changes of the command. */
  rollback(): void {
    this.mvcc.rollback();
    this.v2.rollback();
    this.leases.takeGranted();
    this.undoLog.rollback();
  }

  /** History comes last, so that a deletion frees its pages before it takes others. */
  flush(): void {
    this.v2.flush();
    this.idempotency.flush();
    for (const table of this.plainTables) table.flush();
    this.mvcc.flush();
  }

  /** The user in the history. A subject must not pass for a user of the cluster. */
  #authorOf({ username, subject }: Pick<Command, 'username' | 'subject'>): string {
    if (subject === '' || !this.version.supports('subjects')) return username;
    return this.auth.user(subject) === null ? subject : `${username}:${subject}`;
  }
}
