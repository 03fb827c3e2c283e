import type { ErrorName } from '../../../src/shared/api/errors/error.ts';
import type { Command, LeaseExpire } from '../../../src/shared/api/gen/command_pb.ts';
import {
  type CompactionRequest,
  type Compare,
  type DeleteRangeRequest,
  type IncrementRequest,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  Compare_CompareResult as Result,
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
  type TxnRequest,
} from '../../../src/shared/api/gen/rpc_pb.ts';
import { LEVEL_MARK } from '../../../src/shared/api/protobuf/command_codec.ts';
import { mapKey, utf8 } from '../../../src/shared/lib/bytes.ts';
import { ModelTree } from '../../support/state/model_tree.ts';
import type { ModelAnswer } from './answer.ts';
import { type ModelRights, NO_RIGHTS, refusal, withChange } from './auth.ts';
import { ModelMembers } from './members.ts';
import { configured, covers, type ModelSeal, NO_PREFIXES } from './seal.ts';
import { ModelStore, type ModelVersion } from './store.ts';

/** The part of the state after an entry on which responses depend. */
export interface ModelMoment {
  readonly revision: number;
  /** -1 before the first compaction. */
  readonly compactRevision: number;
  /** The index of the v2 tree. */
  readonly treeIndex: number;
}

const EVERYTHING = new Uint8Array([0]);

/** Thrown when a command fails without effect. Not an Error, because no caller needs its stack. */
class ModelError {
  readonly error: ErrorName;

  constructor(error: ErrorName) {
    this.error = error;
  }
}

/** etcd's state machine, written for simplicity: it applies one command after another. */
export class ModelMachine {
  readonly store = new ModelStore();
  /** The tree of the v2 API. */
  readonly tree = new ModelTree();
  readonly members: ModelMembers;
  /** The current rights of the users. */
  rights: ModelRights = NO_RIGHTS;
  seal: ModelSeal = NO_PREFIXES;
  #compactRevision = -1;
  readonly #leases = new Map<bigint, number>();
  /** The number of leases granted so far. It distinguishes leases with the same id. */
  #generation = 0;
  /** The number of deadlines so far, which is the end of the next one's id. */
  #deadlineCount = 0n;
  /** The ids that have been those of leases. Any other id of a key is a deadline. */
  readonly #leaseIds = new Set<bigint>();
  #timeMs = 0;
  /** The last command of each member's stream. Applying it again has no effect. */
  readonly #origins = new Map<string, { readonly epoch: bigint; readonly sequence: bigint }>();

  constructor(founders: readonly bigint[]) {
    this.members = new ModelMembers(founders);
  }

  get moment(): ModelMoment {
    const { revision } = this.store;
    const { index: treeIndex } = this.tree;
    return { revision, compactRevision: this.#compactRevision, treeIndex };
  }

  /**
   * The response to the command in an entry of this term; null if the command was applied before,
   * or is not valid in this term.
   * @param recorded the response that its idempotency key decides, if it does
   * @param index of the entry, which numbers a seal
   */
  apply(
    command: Command,
    term: number,
    recorded: ModelAnswer | null = null,
    index = 0,
  ): ModelAnswer | null {
    const { memberId, epoch, sequence, onlyInTerm } = command;
    const last = this.#origins.get(memberId);
    const isNext =
      last === undefined ||
      epoch > last.epoch ||
      (epoch === last.epoch && sequence > last.sequence);
    if (!isNext) return null;
    this.#origins.set(memberId, { epoch, sequence });
    try {
      const isBound = onlyInTerm !== 0n && onlyInTerm < LEVEL_MARK;
      if (isBound && Number(onlyInTerm) !== term) throw new ModelError('notLeader');
      const keysOf = (id: bigint) => this.keysOf(id);
      const refused = refusal(this.rights, command, command.request, keysOf);
      if (refused !== null) throw new ModelError(refused);
      this.#timeMs = Number(command.timeMs);
      if (!recorded && this.#meetsOverdue(command.request)) return { type: 'overdue' };
      const answer = recorded ?? this.#execute(command.request, Number(command.timeMs), index);
      if (this.#changesCoveredKeys() && this.seal.phase !== 'open') return this.#mustWait();
      this.store.commit();
      return answer;
    } catch (error) {
      if (!(error instanceof ModelError)) throw error;
      this.store.rollback();
      return { type: 'error', error: error.error };
    }
  }

  /** Applies a membership change. It has its own kind of entry, and is proposed only once. */
  changeMembers(request: Command['request']): ModelAnswer {
    const error = this.members.change(request);
    return error === null ? { type: 'done' } : { type: 'error', error };
  }

  /** The ids of the existing leases. */
  get leases(): bigint[] {
    return [...this.#leases.keys()].sort((a, b) => order(a, b));
  }

  /** The keys that are attached to the lease, sorted. */
  keysOf(id: bigint): string[] {
    const live = this.store.range(EVERYTHING, EVERYTHING, this.store.revision);
    return live.filter(({ lease }) => lease === id).map(({ key }) => key);
  }

  /** When a key with this lease id expires; Infinity if it has no deadline. */
  deadlineOf(lease: bigint): number {
    return lease === 0n || this.#leaseIds.has(lease) ? Infinity : Number(lease >> 21n);
  }

  /** The live keys of the range whose deadlines have passed. */
  overdue(key: Uint8Array, rangeEnd: Uint8Array, timeMs: number): ModelVersion[] {
    const live = this.store.range(key, rangeEnd, this.store.revision);
    return live.filter(({ lease }) => this.deadlineOf(lease) <= timeMs);
  }

  #meetsOverdue(request: Command['request'] | RequestOp['request']): boolean {
    if (this.#deadlineCount === 0n) return false;
    const meets = ({
      key,
      rangeEnd = new Uint8Array(0),
    }: {
      key: Uint8Array;
      rangeEnd?: Uint8Array;
    }) => this.overdue(key, rangeEnd, this.#timeMs).length > 0;
    const isOverdue = (id: bigint) =>
      this.deadlineOf(id) <= this.#timeMs && this.keysOf(id).length > 0;
    switch (request.case) {
      case 'txn':
      case 'requestTxn': {
        const { compare, success, failure } = request.value;
        const ops = [...success, ...failure];
        return compare.some(meets) || ops.some((op) => this.#meetsOverdue(op.request));
      }
      case 'requestRange':
        return request.value.revision <= 0n && meets(request.value);
      case 'leaseRevoke':
        return isOverdue(request.value.ID);
      case 'deadlinesToLeases':
        return request.value.leaseIds.some(isOverdue);
      case 'readLeases':
        return this.overdue(EVERYTHING, EVERYTHING, this.#timeMs).some(({ key }) =>
          request.value.declare.some((prefix) => key.startsWith(mapKey(prefix))),
        );
      default:
        return request.value !== undefined && 'key' in request.value && meets(request.value);
    }
  }

  /** The response to a range that was served outside the log, from the state at this moment. */
  range(request: RangeRequest, moment: ModelMoment): ModelAnswer {
    try {
      return this.#range(request, moment);
    } catch (error) {
      if (!(error instanceof ModelError)) throw error;
      return { type: 'error', error: error.error };
    }
  }

  #execute(request: Command['request'], timeMs: number, index: number): ModelAnswer {
    switch (request.case) {
      case 'put':
        return this.#put(request.value);
      case 'deleteRange':
        return this.#delete(request.value);
      case 'increment':
        return this.#increment(request.value);
      case 'txn':
        return this.#txn(request.value);
      case 'compaction':
        return this.#compact(request.value);
      case 'leaseGrant':
        if (this.#leases.has(request.value.ID)) throw new ModelError('leaseExists');
        this.#grant(request.value.ID);
        return { type: 'done' };
      case 'keysExpire':
        for (const { key, lease } of this.overdue(EVERYTHING, EVERYTHING, timeMs)) {
          if (request.value.leaseIds.includes(lease)) this.store.delete(key);
        }
        return { type: 'done' };
      case 'deadlinesToLeases':
        for (const id of request.value.leaseIds) if (this.#isDeadline(id)) this.#grant(id);
        return { type: 'done' };
      case 'leaseRevoke':
        return this.#revoke(request.value.ID);
      case 'leaseExpire':
        return this.#expire(request.value);
      case 'v2Change':
        return { type: 'tree', outcome: this.tree.apply(request.value) };
      case 'v2Expire':
        this.tree.expire(timeMs, request.value.countMax);
        return { type: 'done' };
      case 'readLeases':
        return this.#configure(configured(this.seal, request.value));
      case 'seal':
        if (this.seal.phase === 'open' && this.seal.prefixes.length > 0) {
          this.seal = { ...this.seal, phase: 'sealed', generation: index };
        }
        return { type: 'done' };
      case 'sealOpen':
        if (
          this.seal.phase === 'closing' &&
          this.seal.generation === Number(request.value.generation)
        ) {
          this.seal = { ...this.seal, phase: 'open' };
        }
        return { type: 'done' };
      case 'memberPublish':
        if (!this.members.isMember(request.value.memberId)) throw new ModelError('memberNotFound');
        return { type: 'done' };
      case 'authLogin':
      case 'authTokensExpire':
        return { type: 'done' };
      default:
        return request.case?.startsWith('auth') ? this.#changeRights(request) : { type: 'done' };
    }
  }

  #grant(id: bigint): void {
    this.#leases.set(id, ++this.#generation);
    this.#leaseIds.add(id);
  }

  #isDeadline(id: bigint): boolean {
    return this.deadlineOf(id) < Infinity && this.keysOf(id).length > 0;
  }

  #configure(seal: ModelSeal): ModelAnswer {
    if (seal === this.seal) return { type: 'done' };
    const leased = this.leases.flatMap((id) => this.keysOf(id));
    if (leased.some((key) => covers(seal, key))) throw new ModelError('prefixHasLeases');
    if (this.seal.phase !== 'open') return this.#mustWait();
    this.seal = seal;
    return { type: 'done' };
  }

  /** @throws ModelError if the running command gives such a key a lease */
  #changesCoveredKeys(): boolean {
    const covered = this.store.written.filter(({ key }) => covers(this.seal, key));
    if (covered.some(({ lease }) => lease !== 0n)) throw new ModelError('leaseUnderSeal');
    return covered.length > 0;
  }

  #mustWait(): ModelAnswer {
    this.store.rollback();
    this.seal = { ...this.seal, phase: 'closing' };
    return { type: 'sealed' };
  }

  #changeRights(request: Command['request']): ModelAnswer {
    const changed = withChange(this.rights, request);
    if (changed === null) return { type: 'refused' };
    this.rights = changed;
    return { type: 'done' };
  }

  #put(request: PutRequest): ModelAnswer {
    this.#checkLease(request.lease);
    const { key, value, ttlMs } = request;
    const atMs = BigInt(this.#timeMs) + ttlMs;
    const lease = ttlMs === 0n ? request.lease : (atMs << 21n) | this.#deadlineCount++;
    const previous = this.store.put(mapKey(key), value, lease);
    return { type: 'put', previous: request.prevKv ? previous : null };
  }

  /** The workloads keep only numbers in counters, and set no bounds. */
  #increment({ key, step }: IncrementRequest): ModelAnswer {
    const old = this.store.get(mapKey(key), this.store.visibleRevision);
    const value = BigInt(old?.value ? mapKey(old.value) : 0) + (step.value ?? 1n);
    this.store.put(mapKey(key), utf8(`${value}`), old?.lease ?? 0n);
    return { type: 'increment', value };
  }

  #delete(request: DeleteRangeRequest): ModelAnswer {
    const { key, rangeEnd, prevKv } = request;
    const found = this.store.range(key, rangeEnd, this.store.visibleRevision);
    for (const version of found) this.store.delete(version.key);
    return { type: 'delete', deleted: found.length, previous: prevKv ? found : [] };
  }

  #compact({ revision }: CompactionRequest): ModelAnswer {
    if (Number(revision) <= this.#compactRevision) throw new ModelError('compacted');
    if (Number(revision) > this.store.revision) throw new ModelError('futureRevision');
    this.#compactRevision = Number(revision);
    return { type: 'done' };
  }

  /** Deletes all keys of the lease in one revision. */
  #revoke(id: bigint): ModelAnswer {
    if (!this.#leases.delete(id) && !this.#isDeadline(id)) throw new ModelError('leaseNotFound');
    for (const key of this.keysOf(id)) this.store.delete(key);
    return { type: 'done' };
  }

  /**
   * Expires the lease only if it is the one that the leader has timed, not a later one with its id.
   */
  #expire({ leaseId, generation }: LeaseExpire): ModelAnswer {
    const isSame = this.#leases.get(leaseId) === Number(generation);
    if (!isSame) throw new ModelError('leaseNotFound');
    return this.#revoke(leaseId);
  }

  /** etcd evaluates every comparison, also in nested transactions, before it changes anything. */
  #chooseBranches(txn: TxnRequest): Branch {
    const succeeded = txn.compare.every((compare) => this.#compare(compare));
    const ops = succeeded ? txn.success : txn.failure;
    const nested = ops.map(({ request }) =>
      request.case === 'requestTxn' ? this.#chooseBranches(request.value) : null,
    );
    return { succeeded, ops, nested };
  }

  #txn(request: TxnRequest): ModelAnswer {
    const branch = this.#chooseBranches(request);
    // etcd checks all puts before all ranges, and rejects the transaction as a whole before any
    // change.
    for (const op of operationsOf(branch)) {
      if (op.case === 'requestPut') this.#checkLease(op.value.lease);
    }
    for (const op of operationsOf(branch)) {
      if (op.case === 'requestRange') this.#checkRevision(op.value, this.moment);
    }
    return this.#run(branch);
  }

  #run({ succeeded, ops, nested }: Branch): ModelAnswer {
    const answers = ops.map((op, i) => this.#operation(op, nested[i] ?? null));
    return { type: 'txn', succeeded, answers };
  }

  #operation({ request }: RequestOp, branch: Branch | null): ModelAnswer {
    switch (request.case) {
      case 'requestRange':
        return this.#range(request.value, {
          ...this.moment,
          revision: this.store.visibleRevision,
        });
      case 'requestPut':
        return this.#put(request.value);
      case 'requestDeleteRange':
        return this.#delete(request.value);
      case 'requestIncrement':
        return this.#increment(request.value);
      case 'requestTxn':
        if (branch !== null) return this.#run(branch);
    }
    throw new Error('the workload made an empty operation');
  }

  #range(request: RangeRequest, moment: ModelMoment): ModelAnswer {
    this.#checkRevision(request, moment);
    const wanted = request.revision > 0n ? Number(request.revision) : moment.revision;
    const found = this.store.range(request.key, request.rangeEnd, wanted);
    const count = found.length;
    const { keysOnly } = request;
    if (request.countOnly) return { type: 'range', kvs: [], more: false, count, keysOnly };
    sortVersions(found, request);
    const limit = request.limit > 0n ? Number(request.limit) : count;
    return { type: 'range', kvs: found.slice(0, limit), more: count > limit, count, keysOnly };
  }

  #checkLease(lease: bigint): void {
    if (lease !== 0n && !this.#leases.has(lease)) throw new ModelError('leaseNotFound');
  }

  #checkRevision(request: RangeRequest, { revision, compactRevision }: ModelMoment): void {
    const wanted = request.revision > 0n ? Number(request.revision) : revision;
    if (wanted > revision) throw new ModelError('futureRevision');
    if (wanted < compactRevision) throw new ModelError('compacted');
  }

  #compare(compare: Compare): boolean {
    const { key, rangeEnd } = compare;
    const found = this.store.range(key, rangeEnd, this.store.revision);
    if (found.length > 0) return found.every((version) => compareVersion(compare, version));
    // For a missing key every field is zero, but comparisons of its value are false.
    return compare.targetUnion.case !== 'value' && compareVersion(compare, null);
  }
}

/** The operations of a transaction that run. */
interface Branch {
  readonly succeeded: boolean;
  readonly ops: readonly RequestOp[];
  readonly nested: readonly (Branch | null)[];
}

/** All operations that run, with those of nested transactions in their place. */
function* operationsOf({ ops, nested }: Branch): Generator<RequestOp['request']> {
  for (const [i, op] of ops.entries()) {
    const branch = nested[i] ?? null;
    if (branch === null) yield op.request;
    else yield* operationsOf(branch);
  }
}

function sortVersions(versions: ModelVersion[], { sortTarget, sortOrder }: RangeRequest): void {
  const sign = sortOrder === SortOrder.DESCEND ? -1 : 1;
  const by = (version: ModelVersion): number | string => {
    if (sortTarget === SortTarget.VERSION) return version.version;
    if (sortTarget === SortTarget.CREATE) return version.createRevision;
    if (sortTarget === SortTarget.MOD) return version.modRevision;
    if (sortTarget === SortTarget.VALUE) return mapKey(version.value ?? new Uint8Array(0));
    return version.key;
  };
  versions.sort((a, b) => sign * order(by(a), by(b)));
}

function order<T extends number | string | bigint>(a: T, b: T): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

function compareVersion({ result, targetUnion }: Compare, version: ModelVersion | null): boolean {
  const found = difference(targetUnion, version);
  if (result === Result.EQUAL) return found === 0;
  if (result === Result.NOT_EQUAL) return found !== 0;
  return result === Result.GREATER ? found > 0 : found < 0;
}

/** Compares the stored field with the requested one. */
function difference(target: Compare['targetUnion'], version: ModelVersion | null): number {
  switch (target.case) {
    case 'version':
      return order(BigInt(version?.version ?? 0), target.value);
    case 'createRevision':
      return order(BigInt(version?.createRevision ?? 0), target.value);
    case 'modRevision':
      return order(BigInt(version?.modRevision ?? 0), target.value);
    case 'lease':
      return order(version?.lease ?? 0n, target.value);
    case 'value':
      return order(mapKey(version?.value ?? new Uint8Array(0)), mapKey(target.value));
    case undefined:
      throw new Error('the workload made an empty comparison');
  }
}
