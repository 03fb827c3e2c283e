import { create } from '@bufbuild/protobuf';
import { type Caller, NOBODY } from '../../shared/api/auth/caller.ts';
import type { EtcdError } from '../../shared/api/errors/error.ts';
import { type Command, CommandSchema, type Idempotency } from '../../shared/api/gen/command_pb.ts';
import type { HistoryRequest, HistoryResponse } from '../../shared/api/gen/history_pb.ts';
import type {
  AlarmMember,
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
} from '../../shared/api/gen/rpc_pb.ts';
import { isEncodedPut } from '../../shared/api/protobuf/command_codec.ts';
import type { Feature } from '../../shared/config/features.ts';
import { limits } from '../../shared/config.ts';
import { assert } from '../../shared/lib/assert.ts';
import type { ApplyResult } from './apply_result.ts';
import type { AuthReader } from './auth/auth_store.ts';
import type { Authorizer } from './auth/authorizer.ts';
import type { TokenReader } from './auth/tokens.ts';
import type { VersionInfo } from './cluster_version.ts';
import { execute } from './commands.ts';
import type { DeadlineReader } from './deadlines/deadline_index.ts';
import { type KeyRequest, type KeySet, overdueFor, overdueIn } from './deadlines/overdue.ts';
import { deletionCount } from './deletion_count.ts';
import {
  type CommittedEntry,
  decodeEntry,
  isStaleTerm,
  NO_ORIGIN,
  originOf,
  STALE_TERM,
} from './entry.ts';
import { executeOnce, recall } from './idempotency/execute_once.ts';
import type { Lease } from './lease.ts';
import { membershipError } from './member_commands.ts';
import type { MemberInfo, Membership } from './member_table.ts';
import { type ChecksumAt, encodeMeta, META_KEY, type Meta, readMeta } from './meta.ts';
import { listChanges } from './mvcc/changes.ts';
import { Compactor } from './mvcc/compaction.ts';
import { EventReader } from './mvcc/event.ts';
import { type KvHash, KvHasher } from './mvcc/kv_hash.ts';
import { LargeValuesMove } from './mvcc/large_values_move.ts';
import { evaluateRange } from './mvcc/range.ts';
import type { ResponseRoom } from './mvcc/response_room.ts';
import type { RevisionInfo } from './mvcc/revision_info.ts';
import { Sizes } from './mvcc/sizes.ts';
import { rowsAt } from './mvcc/snapshot_rows.ts';
import { evaluateTxn } from './mvcc/txn.ts';
import { openSnapshot } from './open_snapshot.ts';
import { DEFAULT_OPTIONS } from './options.ts';
import { OutcomeChecksum } from './outcome_checksum.ts';
import { Pins } from './pins.ts';
import type { ProposalDedup } from './proposal_dedup.ts';
import type { SealReader } from './seal.ts';
import { GuardedStore } from './store/guarded_store.ts';
import { Store } from './store/store.ts';
import type { Row, TableName, TableStore } from './store/table_store.ts';
import type { SubscriptionReader } from './subscriptions.ts';
import type { V2Reader } from './v2/v2_store.ts';
import type { LeaseInfo, OpenHash, OpenSnapshot, StateStatus } from './views.ts';

export type { CommittedEntry } from './entry.ts';
export type { LeaseInfo, OpenHash, OpenSnapshot, StateStatus } from './views.ts';

/** A put reads its key and its lease. Other commands may read any number of rows. */
const PUT_ROWS = 2;

/**
 * The replicated state machine: the same entries produce the same state on every member. The state
 * lives in the rows of a store, with unflushed changes in memory above them. The applied index is
 * one of the rows, so after a crash the member applies the unflushed entries again.
 */
export class StateMachine {
  readonly #store: GuardedStore;
  readonly #parts: Store;
  readonly #overlayBytesMax: number;
  readonly #compactor: Compactor;
  readonly largeValues: LargeValuesMove;
  readonly events: EventReader;
  readonly #origins: ProposalDedup;
  #appliedIndex: number;
  #appliedTerm: number;
  readonly #chain: OutcomeChecksum;
  #unflushedCommands = 0;
  #unflushedExpiries = 0;
  #replayRows = 0;
  readonly #pins = new Pins();
  #wasCompactionHeld: boolean;
  /** The size of the tables as last measured; null when rows have been written since. */
  #sizeBytes: number | null = null;

  /** Restores the machine from its rows. */
  constructor(store: TableStore, options = DEFAULT_OPTIONS) {
    this.#store = new GuardedStore(store);
    const meta = readMeta(this.#store);
    this.#parts = new Store(this.#store, meta, options);
    this.#overlayBytesMax = options.memory.overlayBytesMax;
    const { historyCacheBytesMax } = options.memory;
    this.#compactor = new Compactor(this.#store, this.#parts.mvcc, meta, historyCacheBytesMax);
    // A reader of the previous instance, or of the snapshot's sender, may have held it up.
    this.#wasCompactionHeld = this.#compactor.pending;
    this.largeValues = new LargeValuesMove(this.#store, this.#parts.mvcc, this.#parts.largeValues);
    this.events = new EventReader(this.#parts.mvcc, this.#parts.largeValues, this.#parts.leases);
    this.#origins = meta.origins;
    this.#appliedIndex = meta.appliedIndex;
    this.#appliedTerm = meta.appliedTerm;
    this.#chain = new OutcomeChecksum(meta.chain, meta.appliedIndex);
  }

  get appliedIndex(): number {
    return this.#appliedIndex;
  }

  /** The state up to this entry is in rows, whatever has caused the flush. */
  get flushedIndex(): number {
    return this.#appliedIndex - this.#unflushedCommands;
  }

  /** About how many rows a new instance would read to apply the unflushed entries again. */
  get replayRows(): number {
    return this.#replayRows;
  }

  get appliedTerm(): number {
    return this.#appliedTerm;
  }

  get revision(): number {
    return this.#parts.mvcc.revision;
  }

  get keyCount(): number {
    return this.#parts.mvcc.keyCount;
  }

  /** -1 before the first compaction. */
  get compactRevision(): number {
    return this.#parts.mvcc.compactRevision;
  }

  /** The sequence number of the last applied command of that member's instance, or 0. */
  lastSequence(memberId: string, epoch: number): number {
    return this.#origins.lastSequence(memberId, epoch);
  }

  /**
   * A checksum over the outcomes of all commands: equal on all members at the same applied index.
   */
  get chain(): number {
    return this.#chain.sum.value;
  }

  /** The checksum after that entry; null if it is not applied yet, or too old. */
  chainAt(index: number): ChecksumAt | null {
    return this.#chain.at(index);
  }

  /**
   * Applies the next committed entry completely or not at all. Null if it has no effect of its own:
   * the entry that opens a term, or a command that was applied before.
   */
  apply({ index, term, data, confChange = false }: CommittedEntry): ApplyResult | null {
    const follows = index === this.#appliedIndex + 1 && term >= this.#appliedTerm;
    if (!follows) assert(false, this.#misplaced(index, term));
    this.#appliedIndex = index;
    this.#appliedTerm = term;
    this.#chain.next(index);
    this.#unflushedCommands++;
    this.#replayRows++;
    if (data.length === 0) return null;
    const command = decodeEntry(data, this.#origins.newest, this.#parts.version);
    const origin = command === null ? NO_ORIGIN : originOf(command);
    // A leader proposes a configuration change only once, with a sequence of its own.
    if (command !== null && !confChange && !this.#origins.isNew(origin)) return null;
    const request = command?.request ?? { case: undefined };
    if (request.case === 'keysExpire') this.#unflushedExpiries += request.value.leaseIds.length;
    const isPut = request.case === 'put' || request.case === 'increment';
    this.#replayRows += isPut ? PUT_ROWS : Number.POSITIVE_INFINITY;
    const outcome = isStaleTerm(command, term, confChange, this.#parts.version)
      ? STALE_TERM
      : command?.idempotency
        ? executeOnce(this.#parts, command, command.idempotency, index)
        : execute(this.#parts, request, command ?? undefined, index);
    this.#chain.extend(this.revision, this.#parts.auth.revision, outcome);
    if (confChange && !outcome.error) this.#parts.members.confIndex = index;
    // After an upgrade, the checksums of all members must start again at the same entry.
    if (command?.request.case === 'clusterVersionSet' && !outcome.error) this.#chain.resetBase();
    return {
      index,
      origin,
      command: command ?? create(CommandSchema),
      response: outcome.response,
      error: outcome.error,
      revision: this.revision,
      firstRevision: outcome.firstRevision ?? null,
      changes: outcome.changes,
      granted: outcome.granted,
      v2Changes: outcome.v2?.changes ?? null,
    };
  }

  /** The most keys that the command in an entry would delete if it were the next one. */
  deletionCount(data: Uint8Array): number {
    // The leader asks for every entry, and a put must not be decoded twice.
    if (isEncodedPut(data)) return 0;
    const command = decodeEntry(data, this.#origins.newest, this.#parts.version);
    return command === null ? 0 : deletionCount(this.#parts, command.request);
  }

  /** Whether to flush: the unflushed changes have reached this share of the limit. */
  needsFlush(share = 1): boolean {
    return (
      this.#unflushedCommands >= share * limits.overlayCommandsMax ||
      this.#unflushedExpiries >= share * limits.unflushedExpiriesMax ||
      this.#parts.unflushedBytes >= share * this.#overlayBytesMax ||
      this.#parts.isFlushUrgent
    );
  }

  /** Writes large values together with a batch of the log, so that nothing waits for them. */
  writeLargeValues(): void {
    this.#parts.mvcc.history.writeLargeValues();
  }

  /** Writes all changes since the last flush with the applied index, in the current transaction. */
  flush(): void {
    if (this.#unflushedCommands === 0) return;
    this.#parts.flush();
    this.#writeMeta();
    this.#unflushedCommands = 0;
    this.#unflushedExpiries = 0;
    this.#replayRows = 0;
    this.#sizeBytes = null;
  }

  /** @throws EtcdError */
  range(request: RangeRequest, caller: Caller = NOBODY, room?: ResponseRoom): RangeResponse {
    if (this.#parts.auth.enabled) this.#parts.authorizer.checkRange(caller, request);
    return evaluateRange(this.#parts.mvcc, this.#parts.leases, request, room);
  }

  /** Evaluates a transaction without writes (see isReadOnlyTxn). @throws EtcdError */
  readTxn(request: TxnRequest, caller: Caller = NOBODY): TxnResponse {
    const { mvcc, leases, undoLog, authorizer } = this.#parts;
    authorizer.checkTxn(caller, request);
    const response = evaluateTxn(mvcc, leases, request, 0);
    assert(undoLog.length === 0, 'a read-only transaction has written');
    return response;
  }

  /** The changes of keys, newest first. @throws EtcdError */
  history(request: HistoryRequest, caller: Caller = NOBODY): HistoryResponse {
    this.#parts.authorizer.checkRead(caller, request.key, request.rangeEnd);
    return listChanges(this.#parts, request, (revision) => this.revisionInfo(revision));
  }

  /** What the idempotency record says about a write that is not proposed; null: nothing. */
  recall(caller: Caller, request: Command['request'], key: Idempotency, timeMs: number) {
    return recall(this.#parts, caller, request, key, timeMs);
  }

  /** See `revisionAt` of the idempotency record. */
  keyedRevisionAt(timeMs: number): number {
    return this.#parts.idempotency.revisionAt(timeMs);
  }

  /** Keeps the rows of compacted versions until the returned function is called. */
  pin(): () => void {
    return this.#pins.pin();
  }

  /** Time and user of a revision. Null if they are unknown: it is compacted, or from before. */
  revisionInfo(revision: number): RevisionInfo | null {
    return revision < this.compactRevision ? null : this.#parts.mvcc.infos.at(revision);
  }

  /** Whether rows of compacted versions may be left. */
  get compactionPending(): boolean {
    return this.#compactor.pending;
  }

  /** Whether a reader keeps compacted versions, or has kept some that are not removed yet. */
  get isCompactionHeld(): boolean {
    return this.#compactor.pending && (this.#wasCompactionHeld || this.#pins.count > 0);
  }

  /**
   * Removes some compacted versions. @returns whether to call it again now. False while a snapshot
   * or hash needs the versions; try again later.
   */
  compactSlice(): boolean {
    this.#wasCompactionHeld = this.isCompactionHeld;
    if (!this.#compactor.pending || this.#pins.count > 0) return false;
    this.flush();
    this.#store.budget.renew();
    this.#compactor.slice();
    this.#writeMeta();
    this.#sizeBytes = null;
    this.#wasCompactionHeld &&= this.#compactor.pending;
    return this.#compactor.pending;
  }

  /** Sets where large versions belong, and moves some. Does nothing while rows are read. */
  moveLargeValues(areSeparate: boolean): void {
    if (this.#pins.count > 0) return;
    this.flush();
    this.largeValues.step(areSeparate);
    this.#writeMeta();
    this.#sizeBytes = null;
  }

  /**
   * Computes the hash in one go, for few keys. @param revision 0 for the latest. @throws EtcdError
   */
  hashKv(revision: number): KvHash {
    const hasher = new KvHasher(this.#parts.mvcc, revision);
    for (;;) {
      const hash = hasher.next();
      if (hash !== null) return hash;
    }
  }

  /**
   * Computes the hash in slices, between which commands run. Keeps the versions that it needs until
   * it is closed. @throws EtcdError
   */
  openHash(revision: number): OpenHash {
    const hasher = new KvHasher(this.#parts.mvcc, revision);
    const close = this.#pins.pin();
    return { next: () => hasher.next(), close };
  }

  get leaseCount(): number {
    return this.#parts.leases.count;
  }

  /** When the latest series of elections began that restarted the TTLs of leases. */
  get electionSeriesMs(): number {
    return this.#parts.leases.electionSeriesMs;
  }

  lease(id: bigint): Lease | null {
    return this.#parts.leases.get(id);
  }

  /** All leases by id, or up to `countMax` after the given one. */
  leases(after: bigint | null = null, countMax = Number.POSITIVE_INFINITY): Lease[] {
    return this.#parts.leases.list(after, countMax);
  }

  /** @throws EtcdError for keys that the caller may not see */
  leaseTimeToLive(id: bigint, keys: boolean, caller: Caller = NOBODY): LeaseInfo | null {
    const { leases, authorizer } = this.#parts;
    if (keys) authorizer.checkLeaseKeys(caller, id, 'read');
    const attached = keys ? [...leases.keysOf(id)] : [];
    const lease = leases.get(id);
    if (lease)
      return { ttl: lease.ttlSeconds, grantedTtl: lease.grantedTtlSeconds, keys: attached };
    const deadline = leases.deadlines.get(id);
    if (deadline === null) return null;
    const ttl = BigInt(deadline.ttlSeconds);
    return { ttl, grantedTtl: ttl, keys: attached, deadlineMs: deadline.atMs };
  }

  /** The times at which keys expire. */
  get deadlines(): DeadlineReader {
    return this.#parts.deadlines;
  }

  /** The ids of the overdue keys that the request would meet: see {@link overdueFor}. */
  overdueFor(request: KeyRequest, nowMs: number): readonly bigint[] {
    return overdueFor(this.#parts, request, nowMs);
  }

  /** The same for a set of keys. */
  overdueIn(set: KeySet | null, nowMs: number): readonly bigint[] {
    return overdueIn(this.#parts, set, nowMs);
  }

  /** Users and roles, and whether authentication is enabled. */
  get auth(): AuthReader {
    return this.#parts.auth;
  }

  /** Decides which user may read which keys. */
  get authorizer(): Authorizer {
    return this.#parts.authorizer;
  }

  /** The simple tokens and their users. */
  get tokens(): TokenReader {
    return this.#parts.tokens;
  }

  /** The tree of the v2 API. */
  get v2(): V2Reader {
    return this.#parts.v2;
  }

  get sizes(): Sizes {
    return new Sizes(this.#parts.mvcc);
  }

  /** The prefixes with read leases. */
  get seal(): SealReader {
    return this.#parts.seal;
  }

  /** The replicas to which the leader pushes. */
  get subscriptions(): SubscriptionReader {
    return this.#parts.subscriptions;
  }

  alarms(): readonly AlarmMember[] {
    return this.#parts.alarms.active;
  }

  get version(): VersionInfo {
    return this.#parts.version.info;
  }

  /** Whether all members know the feature. */
  supports(feature: Feature): boolean {
    return this.#parts.version.supports(feature);
  }

  /** The members of the cluster, by id. */
  members(): readonly MemberInfo[] {
    return this.#parts.members.all;
  }

  get membership(): Membership {
    return this.#parts.members;
  }

  /** Why a membership change would fail if it were applied now, or null. */
  membershipError(request: Command['request']): EtcdError | null {
    return membershipError(this.#parts, request);
  }

  get status(): StateStatus {
    const dbSizeBytes = this.sizeBytes;
    return {
      dbSizeBytes,
      dbSizeInUseBytes: dbSizeBytes,
      unflushedBytes: this.#parts.unflushedBytes,
      unflushedCommands: this.#unflushedCommands,
      keyCount: this.#parts.mvcc.keyCount,
      openReads: this.#pins.count,
      compactedVersions: this.#compactor.removedCount,
    };
  }

  /** The size of the state including unflushed changes. Measured only after rows were written. */
  get sizeBytes(): number {
    this.#sizeBytes ??= this.#store.sizeBytes();
    return this.#sizeBytes + this.#parts.mvcc.unflushedBytes;
  }

  /**
   * A snapshot of the current state, read in chunks while commands and flushes continue. It flushes
   * first, because the chunks are read from rows.
   */
  openSnapshot(): OpenSnapshot {
    this.flush();
    const place = { index: this.#appliedIndex, term: this.#appliedTerm };
    const captured = this.#captureSmallTables();
    const { mvcc } = this.#parts;
    const knowsInfos = () => this.supports('revisionInfo');
    const at = { revision: mvcc.revision, compactRevision: mvcc.compactRevision, knowsInfos };
    const overlays = [this.#parts.v2, this.#parts.deadlines].map((part) => part.overlays.open());
    const rows = rowsAt(mvcc, this.#store, at, captured, overlays);
    const unpin = this.#pins.pin();
    return openSnapshot(place, rows, () => {
      unpin();
      for (const overlay of overlays) overlay.close();
    });
  }

  #misplaced(index: number, term: number): string {
    return `entry ${index} of term ${term} after ${this.#appliedIndex} of ${this.#appliedTerm}`;
  }

  #captureSmallTables(): (readonly [TableName, Row])[] {
    const meta: Meta = { ...this.#meta, progress: null, deadCursor: null, hasLargeValues: false };
    return [['meta', { key: META_KEY, value: encodeMeta(meta) }], ...this.#parts.smallRows];
  }

  get #meta(): Meta {
    const { mvcc } = this.#parts;
    return {
      appliedIndex: this.#appliedIndex,
      appliedTerm: this.#appliedTerm,
      revision: mvcc.revision,
      compactRevision: mvcc.compactRevision,
      compactedRevision: mvcc.compactedRevision,
      ...this.#compactor.saved,
      chain: this.#chain.sum,
      origins: this.#origins,
      confIndex: this.#parts.members.confIndex,
      keyCount: mvcc.keyCount,
      hasLargeValues: this.#parts.largeValues.exist,
    };
  }

  #writeMeta(): void {
    this.#store.put('meta', [{ key: META_KEY, value: encodeMeta(this.#meta) }]);
  }
}
