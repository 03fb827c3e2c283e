import type { Caller } from '../../shared/api/auth/caller.ts';
import { ERRORS, EtcdError } from '../../shared/api/errors/error.ts';
import type { HistoryRequest, HistoryResponse } from '../../shared/api/gen/history_pb.ts';
import type {
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
} from '../../shared/api/gen/rpc_pb.ts';
import { limits } from '../../shared/config.ts';
import { assert, must } from '../../shared/lib/assert.ts';
import type { Sliced } from '../../shared/lib/sliced.ts';
import {
  type KeyRequest,
  type KeySet,
  overdueFor,
  overdueForRead,
  overdueIn,
} from './deadlines/overdue.ts';
import { attachedKey, attachmentRange, LEASE_RANGE, type Lease, leaseOfRow } from './lease.ts';
import { listChanges } from './mvcc/changes.ts';
import type { KeyMeta } from './mvcc/key_index.ts';
import { hashKeys, type KvHash } from './mvcc/kv_hash.ts';
import { Packer } from './mvcc/packed_key_values.ts';
import { evaluateRange } from './mvcc/range.ts';
import type { ResponseRoom } from './mvcc/response_room.ts';
import { evaluateTxn, isReadOnlyTxn } from './mvcc/txn.ts';
import { Run } from './run.ts';
import type { SnapshotOverlay } from './snapshot_overlay.ts';
import type { Store } from './store/store.ts';
import type { KeyRange, TableName } from './store/table_store.ts';
import type { LeaseInfo } from './views.ts';

/**
 * A permitted read of the state as it was when the read was made. The caller may start it again
 * later, if it keeps compaction from advancing.
 * @param room the response ends where this is full. By default one that is too large is refused.
 */
export type Read<T> = (room?: ResponseRoom) => Sliced<T>;

type OpenOverlay = (table: TableName, range: KeyRange) => SnapshotOverlay;

/** The reads whose work may grow with the store. All of them throw an EtcdError. */
export class Reads {
  readonly #parts: Store;
  readonly #openOverlay: OpenOverlay;

  constructor(parts: Store, openOverlay: OpenOverlay) {
    this.#parts = parts;
    this.#openOverlay = openOverlay;
  }

  range(request: RangeRequest, caller: Caller): Read<RangeResponse> {
    if (this.#parts.auth.enabled) this.#parts.authorizer.checkRange(caller, request);
    return this.#read((run) => evaluateRange(run, request));
  }

  /** A transaction without writes. */
  txn(request: TxnRequest, caller: Caller): Read<TxnResponse> {
    assert(isReadOnlyTxn(request), 'a transaction writes outside the log');
    this.#parts.authorizer.checkTxn(caller, request);
    return this.#read((run) => evaluateTxn(run, request));
  }

  /** The numbers of a key, for the member's own use. The state must not be torn. */
  summary(key: Uint8Array): KeyMeta | null {
    return this.#parts.mvcc.summary(key);
  }

  /** The changes of keys, newest first. */
  history(request: HistoryRequest, caller: Caller): Read<HistoryResponse> {
    this.#parts.authorizer.checkRead(caller, request.key, request.rangeEnd);
    const { revision } = this.#parts.mvcc;
    return () => listChanges(this.#parts, request, revision);
  }

  /** @param wanted a revision, or 0 for the latest */
  hash(wanted: number): Sliced<KvHash> {
    const { mvcc } = this.#parts;
    const revision = wanted > 0 ? wanted : mvcc.revision;
    mvcc.checkReadable(revision, mvcc.view);
    return hashKeys(mvcc, revision, mvcc.compactRevision);
  }

  /** The ids of the overdue keys that the request would meet: see {@link overdueFor}. */
  overdueFor(request: KeyRequest, nowMs: number): readonly bigint[] {
    return overdueFor(this.#parts, request, nowMs);
  }

  /** The same for a read outside the log: see {@link overdueForRead}. */
  overdueForRead(request: KeyRequest, nowMs: number): Sliced<readonly bigint[]> {
    return overdueForRead(this.#parts, request, nowMs);
  }

  /** The same for a set of keys. */
  overdueIn(set: KeySet | null, nowMs: number): readonly bigint[] {
    return overdueIn(this.#parts, set, nowMs);
  }

  lease(id: bigint): LeaseInfo | null {
    const { leases } = this.#parts;
    const lease = leases.get(id);
    if (lease) return { ttl: lease.ttlSeconds, grantedTtl: lease.grantedTtlSeconds };
    const deadline = leases.deadlines.get(id);
    if (deadline === null) return null;
    const ttl = BigInt(deadline.ttlSeconds);
    return { ttl, grantedTtl: ttl, deadlineMs: deadline.atMs };
  }

  /** All leases as of the first slice, in which the state must not be torn. */
  *leases(caller: Caller): Sliced<Lease[]> {
    const { leases, authorizer, mvcc } = this.#parts;
    const { count } = leases;
    const all = count > limits.sliceRows ? yield* this.#manyLeases() : leases.list(null, count);
    yield* authorizer.checkLeasedKeys(caller, mvcc.budget);
    return all;
  }

  *#manyLeases(): Sliced<Lease[]> {
    const overlay = this.#openOverlay('lease', LEASE_RANGE);
    const leases: Lease[] = [];
    try {
      for (const row of overlay.rows()) {
        if (row === null) yield;
        else leases.push(must(leaseOfRow(row[1]), 'the range has only leases'));
      }
      return leases;
    } finally {
      overlay.close();
    }
  }

  /** The keys of a lease as of the first slice, in which the state must not be torn. */
  *leaseKeys(id: bigint, caller: Caller): Sliced<Uint8Array[]> {
    const { leases, authorizer, mvcc } = this.#parts;
    authorizer.checkLeaseKeys(caller, id, 'read');
    const keys: Uint8Array[] = [];
    for (const key of leases.keysOf(id)) {
      if (keys.push(key) > 1 && mvcc.budget.isSpent) return yield* this.#manyLeaseKeys(id);
    }
    return keys;
  }

  *#manyLeaseKeys(id: bigint): Sliced<Uint8Array[]> {
    const overlay = this.#openOverlay('lease', attachmentRange(id));
    const [room, packer] = [this.#parts.mvcc.responseRoom(), new Packer()];
    const keys: Uint8Array[] = [];
    try {
      for (const row of overlay.rows()) {
        if (row === null) {
          yield;
          continue;
        }
        const key = packer.packBytes(attachedKey(row[1].key));
        keys.push(key);
        room.add(key.length);
        if (room.isExceeded) throw TOO_MANY_KEYS;
      }
      return keys;
    } finally {
      overlay.close();
    }
  }

  #read<T>(evaluate: (run: Run) => Sliced<T>): Read<T> {
    const { view } = this.#parts.mvcc;
    return (room) => {
      const run = new Run(this.#parts, 0, room);
      run.view = view;
      return room ? evaluate(run) : complete(evaluate(run), run.room);
    };
  }
}

const TOO_MANY_KEYS = EtcdError.constant(
  ERRORS.replyTooLarge[0],
  `${ERRORS.replyTooLarge[1]}: ask for the lease without its keys, and read those in pages`,
);

function* complete<T>(read: Sliced<T>, room: ResponseRoom): Sliced<T> {
  const response = yield* read;
  const refusal = room.refusal(false);
  if (refusal !== null) throw refusal;
  return response;
}
