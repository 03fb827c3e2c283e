import { type CommandRequest, isUrgent, requestBytes } from '../../../shared/api/command.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { type Command, type V2Change, V2Method } from '../../../shared/api/gen/command_pb.ts';
import {
  type AlarmMember,
  AlarmType,
  type IncrementRequest,
  type PutRequest,
  type TxnRequest,
} from '../../../shared/api/gen/rpc_pb.ts';
import { hasOperation } from '../../../shared/api/txn_operations.ts';
import type { Space } from '../../../shared/config/space/space_of.ts';
import { limits, requestTimeoutMs } from '../../../shared/config.ts';
import { inBackground } from '../../../shared/lib/background.ts';
import { textOf, utf8 } from '../../../shared/lib/bytes.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import type { MemberEnvironment } from '../environment.ts';
import { idFromUint64, idToUint64 } from '../identity.ts';
import type { KeyExpirer } from '../raft_node/key_expirer.ts';
import type { Node } from '../raft_node/node.ts';
import { KeptWrites } from '../read_lease/kept_writes.ts';
import type { CompactionTask } from './compaction_task.ts';
import { disarm, raiseNoSpace } from './own_commands.ts';
import { mayFree, weighHistory } from './reclaimable.ts';
import { reclaimSpace } from './space_reclaim.ts';

/** The path of a peer's question whether this member's alarm may be disarmed. */
export const ROOM_PATH = 'edgetcd.Member/Room';

/** etcd's estimates: the overhead of a key beside its bytes, and the size of a lease. */
const KEY_OVERHEAD_BYTES = 256;
const LEASE_BYTES = 64;

/** The deletion of a gigabyte outlasts the default timeout of the command line. */
const DELETE_COMMAND = 'edgetcd del PREFIX --prefix --command-timeout 10m';

/** The space that a command may need, by etcd's rules. 0: the quota never rejects it. */
export function costBytes(request: Command['request']): number {
  switch (request.case) {
    case 'put':
      return costOfPut(request.value);
    case 'increment':
      return costOfIncrement(request.value);
    case 'txn':
      return costOfTxn(request.value);
    case 'leaseGrant':
      return LEASE_BYTES;
    case 'v2Change':
      return costOfChange(request.value);
    default:
      return 0;
  }
}

function costOfPut({ key, value }: PutRequest): number {
  return KEY_OVERHEAD_BYTES + key.length + value.length;
}

function costOfIncrement({ key }: IncrementRequest): number {
  return KEY_OVERHEAD_BYTES + key.length;
}

/** A deletion frees space, and a refresh takes none. An empty node takes a row like any other. */
function costOfChange({ method, refresh, path, value }: V2Change): number {
  if (method === V2Method.DELETE || refresh) return 0;
  return KEY_OVERHEAD_BYTES + path.length + value.length;
}

/** Either branch may run, so the larger one counts. */
function costOfTxn({ success, failure }: TxnRequest): number {
  return Math.max(costOfAll(success), costOfAll(failure));
}

function costOfAll(ops: TxnRequest['success']): number {
  let cost = 0;
  for (const { request } of ops) {
    if (request.case === 'requestPut') cost += costOfPut(request.value);
    else if (request.case === 'requestIncrement') cost += costOfIncrement(request.value);
    else if (request.case === 'requestTxn') cost += costOfTxn(request.value);
  }
  return cost;
}

function isDeletion(request: Command['request']): boolean {
  if (request.case === 'txn') return hasOperation(request.value, 'requestDeleteRange');
  return request.case === 'deleteRange';
}

/** Called once: without an error when the member may propose the command, at once. */
type Admission = (error: EtcdError | null) => void;

/** Checks that the sender may make the write. @throws EtcdError */
type PermissionCheck = () => void;

/** How an attempt has ended. `denied`: its write is not permitted, so it has dropped nothing. */
type Result = 'room' | 'full' | 'denied' | EtcdError;

/** One attempt to make room. */
interface Reclaim {
  /** The bytes that it makes room for. */
  readonly cost: number;
  /** Writes no longer wait for it. */
  isOverdue: boolean;
  /** A later command may have freed space, or taken it. */
  isOutdated: boolean;
}

/**
 * Keeps a database below its size limit. Each member checks its own size before it proposes a
 * command that needs space. The first member without space rejects the command and raises an alarm
 * by a log entry, so that all members reject such commands from the same entry on.
 *
 * A member cannot count the writes that others have in flight, and its size is out of date while it
 * lags. So the leader also raises the alarm once a write has taken it over the quota, as in etcd.
 * Databases differ in size, so any member raises it once its own is full.
 *
 * Where no operator is expected, the member first tries to make room, while the command waits. It
 * drops overdue keys and history, and disarms the alarm if that was enough. It drops no history
 * for a write that is not permitted, or that would not fit even then.
 */
export class Quota {
  readonly #environment: MemberEnvironment;
  readonly #node: Node;
  readonly #rows: CompactionTask;
  readonly #keyExpirer: KeyExpirer;
  readonly #reclaims: boolean;
  /** Later writes wait behind these, so that those of one client stay in order. */
  readonly #waiting: KeptWrites;
  readonly #compacts: boolean;
  #raising: Promise<void> | null = null;
  #reclaim: Reclaim | null = null;
  /** The attempt that has just ended. */
  #ended: { readonly reclaim: Reclaim; readonly result: Result } | null = null;

  constructor(
    environment: MemberEnvironment,
    node: Node,
    rows: CompactionTask,
    keyExpirer: KeyExpirer,
  ) {
    const { reclaimSpace: scope, definition, memory } = environment.config;
    this.#environment = environment;
    this.#node = node;
    this.#rows = rows;
    this.#keyExpirer = keyExpirer;
    this.#reclaims = scope === 'all' || (scope === 'named' && definition !== null);
    this.#compacts = this.#reclaims && !environment.config.keepsHistory;
    this.#waiting = new KeptWrites(memory.pendingProposalBytesMax);
  }

  /** Whether the member may propose the command now. If not, {@link awaitRoom} decides. */
  admits(request: Command['request']): boolean {
    if (this.#waiting.count > 0 && !isUrgent(request)) return false;
    const cost = costBytes(request);
    if (cost === 0) return !this.#awaitsCompaction(request);
    return !this.isDisarmable && cost < this.#space.admittedBytes;
  }

  /** Whether NOSPACE is active, and this member would disarm it if it had room. */
  get isDisarmable(): boolean {
    return this.#reclaims && this.#node.machine.alarms().some(isOfFullMember);
  }

  /**
   * Whether the data that the cluster cannot drop by itself nearly fills the member's space. Null
   * while the member weighs its history.
   */
  isNearlyFull(): boolean | null {
    const [environment, node] = [this.#environment, this.#node];
    const { lackingBytes } = this.#space;
    if (lackingBytes <= 0 || !this.#compacts) return lackingBytes > 0;
    if (node.machine.compactionPending) return null;
    const verdict = node.guard(() => weighHistory(environment, node, lackingBytes));
    if (typeof verdict === 'boolean') return !verdict;
    environment.nextSlice(() => mayFree(environment, node, () => lackingBytes).catch(() => {}));
    return null;
  }

  /** Makes room for a command that is not admitted, or raises the alarm and rejects it. */
  awaitRoom(request: CommandRequest, check: PermissionCheck, done: Admission): void {
    if (costBytes(request) > 0) this.#retryLimit();
    if (this.#isLimitDoubtful) return done(EtcdError.of('unconfirmedLimit'));
    if (!this.#compacts && this.#awaitsCompaction(request)) return done(this.#uncompacted);
    if (!this.#reclaims) return this.#refuse(request, EtcdError.of('noSpace'), done);
    const { electionTimeoutMs, quotaBackendBytes } = this.#environment.config;
    // No compaction could help, so the cluster keeps its history.
    if (costBytes(request) >= quotaBackendBytes) {
      const cause = `the request is larger than the quota of ${quotaBackendBytes} bytes`;
      return done(EtcdError.of('noSpace').withDetail(`${cause}; raise ${this.#setting}`));
    }
    this.#wait(
      request,
      check,
      this.#environment.nowMs() + requestTimeoutMs(electionTimeoutMs),
      done,
    );
  }

  /** A command has been applied without an error. */
  applied({ command: { request }, error, changes }: ApplyResult): void {
    const { soft, machine } = this.#node;
    if (this.#isLimitDoubtful) return this.#retryLimit();
    if (error) return;
    const isLeader = soft.role === 'leader';
    // An entry of an earlier term may be followed by a compaction that has made room.
    const isOwn = machine.appliedTerm === soft.term;
    const { isFull, freeBytes } = this.#space;
    const isOver =
      isOwn &&
      (isFull || (isLeader && freeBytes <= 0)) &&
      (costBytes(request) > 0 || (isFull && changes.length > 0));
    // Members with room would admit writes while this one compacts.
    const isUrgent = !this.#reclaims || (isFull && machine.members().length > 1);
    if (isOver && isUrgent) inBackground(this.#raise());
    // The member that has just raised the alarm has looked for room.
    const isRaising = isOwn && request.case === 'alarm';
    const disarms = this.isDisarmable && !isRaising && (isLeader || this.#isRaised);
    if ((isOver && this.#reclaims) || disarms) this.#lookForRoom();
  }

  /** This member has become the leader, perhaps after a deploy that raised the quota. */
  promoted(): void {
    if (this.isDisarmable) this.#lookForRoom();
  }

  /**
   * @param request the revision of the peer, whose deletions this member may not have applied yet
   * @returns `room`, `behind` or `compacting` @throws EtcdError if the database stays full
   */
  answerPeer(request: Uint8Array): Uint8Array {
    const { revision, sizes } = this.#node.machine;
    if (!this.#space.isFull) return utf8('room');
    this.#retryLimit();
    if (this.#isLimitDoubtful) return utf8('behind');
    if (revision < Number(textOf(request))) return utf8('behind');
    if (!this.#compacts || sizes.isCompacted) throw this.#full;
    this.#lookForRoom();
    return utf8('compacting');
  }

  /** A member that is silent or stays behind is in the minority, and must not stop the others. */
  async #askRaiser({ memberID }: AlarmMember): Promise<void> {
    const environment = this.#environment;
    const request = utf8(String(this.#node.machine.revision));
    const caller = { username: '', authRevision: 0 };
    const body = { kind: 'call', path: ROOM_PATH, request, caller } as const;
    const endMs = environment.nowMs() + requestTimeoutMs(environment.config.electionTimeoutMs);
    for (const raiser = idFromUint64(memberID); raiser !== environment.identity.memberId; ) {
      const answer = (await environment.links.request(raiser, body).catch(() => null))?.call;
      if (answer && 'code' in answer && answer.code === Code.resourceExhausted) {
        throw EtcdError.reported(answer.code, answer.message);
      }
      const state = answer && 'response' in answer && textOf(answer.response);
      if (state !== 'compacting' && (state !== 'behind' || environment.nowMs() >= endMs)) return;
      await new Promise<void>((resolve) =>
        environment.nextSlice(resolve, limits.reclaimWaitMs / 4),
      );
    }
  }

  get #isLimitDoubtful(): boolean {
    return this.#environment.databaseLimit?.isConfirmed() === false;
  }

  /** The restart would cut off the client of a long deletion, which makes room anyway. */
  #retryLimit(): void {
    if (this.#node.machine.isMidEntry) return;
    this.#node.guard(() => this.#environment.databaseLimit?.retry());
  }

  #lookForRoom(): void {
    if (this.#isLimitDoubtful) return;
    if (this.#reclaim === null) this.#begin(KEY_OVERHEAD_BYTES);
    else this.#reclaim.isOutdated = true;
  }

  /**
   * Scattered keys free no page until they are compacted, so their deletions could use up the
   * headroom. A key with a lease or a deadline also frees its row there, and may always end.
   */
  #awaitsCompaction(request: Command['request']): boolean {
    const { pendingBytes, machine } = this.#node;
    const mayFreeMore = pendingBytes > 0 || !machine.sizes.isCompacted;
    return isDeletion(request) && mayFreeMore && !this.#space.mayFree;
  }

  #wait(
    request: CommandRequest,
    check: PermissionCheck,
    deadlineMs: number,
    done: Admission,
  ): void {
    const earlier = this.#reclaim;
    if (earlier?.isOverdue) return done(EtcdError.of('reclaimingSpace'));
    const cost = costBytes(request);
    const decide = (error: EtcdError | null): void => {
      const ended = this.#ended;
      // The storage of an instance that has ended meanwhile throws, even for its size.
      const space = this.#node.guard(() => this.#space);
      if (space === null) return done(error ?? EtcdError.of('stopped'));
      if (error || this.admits(request)) return done(error);
      // An attempt that began before the command may have missed a deletion, or a new permission.
      const needsRoom = cost > 0 || this.#awaitsCompaction(request);
      const isCurrent = ended !== null && ended.reclaim !== earlier && needsRoom;
      const denial = isCurrent ? this.#denial(check) : null;
      if (denial !== null) return done(denial);
      if (isCurrent && ended.result instanceof EtcdError) return done(ended.result);
      // An attempt for a larger write may have kept the history that makes room for this one.
      const isFinal = isCurrent && ended.result === 'full' && cost >= ended.reclaim.cost;
      const { freeBytes, raisesAlarm } = space;
      if (!isFinal || cost === 0 || cost < freeBytes) this.#wait(request, check, deadlineMs, done);
      else if (raisesAlarm) this.#refuse(request, this.#full, done);
      else done(this.#full);
    };
    const write = { bytes: requestBytes(request), deadlineMs, isUrgent: isUrgent(request) };
    this.#waiting.add({ ...write, done: decide }, this.#environment.nowMs());
    if (earlier === null) this.#begin(cost, check);
  }

  /** Why the state machine would reject a write that needs space, even if there were room. */
  #denial(check: PermissionCheck): EtcdError | null {
    return this.#node.guard(() => {
      try {
        check();
      } catch (error) {
        if (error instanceof EtcdError) return error;
        throw error;
      }
      return this.#node.machine.alarms().some(isOfOperator) ? EtcdError.of('noSpace') : null;
    });
  }

  /** @param check null if no write asks for the room */
  #begin(cost: number, check: PermissionCheck | null = null): void {
    const environment = this.#environment;
    const reclaim = { cost, isOverdue: false, isOutdated: false };
    this.#reclaim = reclaim;
    // Not now: the node may be in the middle of a turn.
    environment.setTimer(async () => {
      const result = await this.#makeRoom(cost, check).catch((error: EtcdError) => error);
      cancelWait();
      this.#reclaim = null;
      this.#ended = { reclaim, result };
      this.#waiting.settle(environment.nowMs(), true);
      this.#ended = null;
      if (reclaim.isOutdated && this.isDisarmable) this.#lookForRoom();
    }, 0);
    const cancelWait = environment.setTimer(() => {
      reclaim.isOverdue = true;
      this.#waiting.settle(environment.nowMs(), true);
    }, limits.reclaimWaitMs);
  }

  /** @throws EtcdError */
  async #makeRoom(cost: number, check: PermissionCheck | null): Promise<Result> {
    const [environment, node] = [this.#environment, this.#node];
    // In a full database, a mass expiry needs the compaction to run beside it.
    const swept = this.#keyExpirer.sweep();
    if (!this.#space.isFull) await swept;
    // A member that lags has missed permissions, deletions, or a compaction that has made room.
    const timeoutMs = requestTimeoutMs(environment.config.electionTimeoutMs);
    await new Promise<void>((resolve, reject) =>
      node.barrier(timeoutMs, (error) => (error ? reject(error) : resolve())),
    );
    if (check !== null && this.#denial(check) !== null) return 'denied';
    await reclaimSpace(environment, node, this.#rows, () => cost + 1 - this.#space.freeBytes);
    await this.#raising;
    if (cost >= this.#space.freeBytes) {
      if (this.#space.freeBytes <= 0) await this.#raise();
      return 'full';
    }
    const alarms = node.machine.alarms().filter(isOfFullMember);
    const release = (alarm: AlarmMember) =>
      this.#askRaiser(alarm).then(() => disarm(environment, node, alarm));
    await Promise.all(alarms.map(release));
    // Writes in flight may be refused, so the member waits for them and drops nothing.
    const isTaken = node.pendingBytes >= this.#space.freeBytes;
    if (isTaken) await new Promise<void>((resolve) => environment.nextSlice(resolve));
    return 'room';
  }

  /**
   * Raises the alarm, and then rejects the command. Writes in flight alone raise none, because they
   * may turn out to need no space.
   */
  #refuse(request: Command['request'], error: EtcdError, done: Admission): void {
    // The command is rejected even if the alarm cannot be replicated: this member has no space.
    const raised = costBytes(request) >= this.#space.freeBytes ? this.#raise() : Promise.resolve();
    inBackground(raised.then(() => done(error)));
  }

  get #setting(): string {
    const { definition } = this.#environment.config;
    return definition ? 'limits.bytes of the cluster' : 'ETCD_QUOTA_BACKEND_BYTES';
  }

  get #full(): EtcdError {
    const { quotaBackendBytes, hasDefaultQuota, isOnFreePlan, keepsHistory } =
      this.#environment.config;
    const setting = this.#setting;
    const [content, freeing] = keepsHistory
      ? ['ETCD_AUTO_COMPACTION_RETENTION=0 keeps all history, which', 'compact']
      : ['live data', 'delete keys'];
    const upgrading = `leave the Free plan and ${hasDefaultQuota ? 'set' : 'change'} ${setting}`;
    const raising = isOnFreePlan ? upgrading : `raise ${setting}`;
    const { raisesAlarm, isQuotaNearer: isQuota } = this.#space;
    const verb = raisesAlarm ? 'fills' : 'leaves no room for this request in';
    const limit = isQuota ? `the quota of ${quotaBackendBytes} bytes` : "the platform's database";
    const remedy = isQuota || isOnFreePlan ? `${freeing}, or ${raising}` : freeing;
    const command =
      (isOnFreePlan || !isQuota) && !keepsHistory ? `; to delete: ${DELETE_COMMAND}` : '';
    return EtcdError.of('noSpace').withDetail(`${content} ${verb} ${limit}; ${remedy}${command}`);
  }

  get #uncompacted(): EtcdError {
    const { revision, compactRevision } = this.#node.machine;
    if (revision === compactRevision) return EtcdError.of('reclaimingSpace');
    const remedy = `run edgetcd compaction ${revision} --physical, and delete again`;
    return EtcdError.of('noSpace').withDetail(`the database has no room for tombstones; ${remedy}`);
  }

  get #space(): Space {
    const { machine, pendingBytes } = this.#node;
    const quotaBytes = this.#environment.config.quotaBackendBytes;
    return machine.space({ quotaBytes, pendingBytes, isOverdue: !!this.#reclaim?.isOverdue });
  }

  async #raise(): Promise<void> {
    if (this.#raising === null && this.#isRaised) return;
    this.#raising ??= raiseNoSpace(this.#environment, this.#node)
      .catch(() => undefined)
      .finally(() => {
        this.#raising = null;
      });
    await this.#raising;
  }

  get #isRaised(): boolean {
    const id = idToUint64(this.#environment.identity.memberId);
    const alarms = this.#node.machine.alarms();
    return alarms.some(({ alarm, memberID }) => alarm === AlarmType.NOSPACE && memberID === id);
  }
}

/** An alarm without a member comes from an operator, and stays until the operator disarms it. */
function isOfOperator({ alarm, memberID }: AlarmMember): boolean {
  return alarm === AlarmType.NOSPACE && memberID === 0n;
}

function isOfFullMember({ alarm, memberID }: AlarmMember): boolean {
  return alarm === AlarmType.NOSPACE && memberID !== 0n;
}
