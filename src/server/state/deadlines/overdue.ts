import { timeOfId } from '../../../shared/api/deadline.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import type { Command } from '../../../shared/api/gen/command_pb.ts';
import type {
  LeaseTimeToLiveRequest,
  RequestOp,
  TxnRequest,
} from '../../../shared/api/gen/rpc_pb.ts';
import { limits } from '../../../shared/config.ts';
import { EMPTY_BYTES } from '../../../shared/lib/bytes.ts';
import { ALL_KEYS, isInRange, keyRangeOf, prefixRange } from '../mvcc/key_range.ts';
import type { Mvcc } from '../mvcc/mvcc.ts';
import type { KeyRange } from '../store/table_store.ts';
import type { DeadlineReader } from './deadline_index.ts';

/**
 * A key is overdue from its deadline until a command has deleted it. A request must not see such a
 * key, and must not miss it either while it exists at the revision of the response. So the member
 * finds the overdue keys that the request would meet, and deletes them first.
 */

/** The outcome of a command that meets an overdue key. Its proposer deletes the key first. */
export const OVERDUE = EtcdError.constant(
  Code.unavailable,
  'edgetcd: the write waits for an expiry',
);

/** A command, or a read outside the log. */
export type KeyRequest =
  | Command['request']
  | RequestOp['request']
  | { readonly case: 'leaseTimeToLive'; readonly value: LeaseTimeToLiveRequest };

/** Some keys, in the two forms that the search needs. */
export interface KeySet {
  has(key: Uint8Array): boolean;
  ranges(): Iterable<KeyRange>;
}

interface Parts {
  readonly mvcc: Mvcc;
  readonly deadlines: DeadlineReader;
}

/**
 * The ids of the overdue keys that a request reads or writes in any of its branches. All members
 * find the same in the same state.
 * @returns none only if there is none. With `limits.expiriesPerCommand` ids there may be more.
 */
export function overdueFor(parts: Parts, request: KeyRequest, nowMs: number): readonly bigint[] {
  if (parts.deadlines.firstMs > nowMs) return NONE;
  const { keys, ranges, leases } = targetsOf(request, { keys: [], ranges: [], leases: [] });
  for (const key of keys) leases.push(parts.mvcc.summary(key)?.lease ?? 0n);
  const ids = leases.filter((id) => isOverdue(parts, id, nowMs));
  if (ranges.length > 0) {
    const has = (key: Uint8Array) => ranges.some((range) => isInRange(key, range));
    ids.push(...overdueIn(parts, { has, ranges: () => ranges }, nowMs));
  }
  return [...new Set(ids)].slice(0, limits.expiriesPerCommand);
}

/**
 * Like {@link overdueFor}. It reads either all overdue keys or all keys of the set. If both are too
 * many, it returns the oldest overdue keys, whose deletion brings the answer closer.
 * @param set null: all keys, the oldest deadlines first
 */
export function overdueIn(parts: Parts, set: KeySet | null, nowMs: number): readonly bigint[] {
  const [oldest, inSet]: [bigint[], bigint[]] = [[], []];
  for (const { id, key } of parts.deadlines.upTo(nowMs)) {
    if (oldest.length === limits.expiriesPerCommand) {
      return (set && search(parts, set, nowMs)) ?? oldest;
    }
    oldest.push(id);
    if (set === null || set.has(key)) inSet.push(id);
  }
  return inSet;
}

const NONE: readonly bigint[] = [];

/** Null if the set is too large. */
function search(parts: Parts, set: KeySet, nowMs: number): bigint[] | null {
  const ids = new Set<bigint>();
  let [keys, bytes] = [0, 0];
  for (const range of set.ranges()) {
    keys++;
    for (const { lease, payloadBytes } of parts.mvcc.kv.scan(range)) {
      if (isOverdue(parts, lease, nowMs)) ids.add(lease);
      if (ids.size === limits.expiriesPerCommand) return [...ids];
      bytes += payloadBytes;
      if (++keys > limits.overdueSearchKeysMax || bytes > limits.overdueSearchBytesMax) return null;
    }
    if (keys > limits.overdueSearchKeysMax) return null;
  }
  return [...ids];
}

function isOverdue({ deadlines }: Parts, id: bigint, nowMs: number): boolean {
  return timeOfId(id) <= nowMs && deadlines.get(id) !== null;
}

interface Targets {
  readonly keys: Uint8Array[];
  readonly ranges: KeyRange[];
  readonly leases: bigint[];
}

/** Adds what the request names to the targets. */
function targetsOf(request: KeyRequest, targets: Targets): Targets {
  switch (request.case) {
    case 'put':
    case 'requestPut':
      targets.leases.push(request.value.lease);
      return withKeys(targets, request.value);
    case 'requestRange':
      // A past revision keeps its keys.
      return request.value.revision > 0n ? targets : withKeys(targets, request.value);
    case 'increment':
    case 'requestIncrement':
    case 'deleteRange':
    case 'requestDeleteRange':
      return withKeys(targets, request.value);
    case 'txn':
    case 'requestTxn':
      return withTxn(targets, request.value);
    case 'leaseRevoke':
    case 'leaseTimeToLive':
      targets.leases.push(request.value.ID);
      return targets;
    case 'deadlinesToLeases':
      targets.leases.push(...request.value.leaseIds);
      return targets;
    case 'downgradeInfoSet':
      // It turns the last deadlines into leases, which would bring overdue keys back.
      if (request.value.enabled) targets.ranges.push(ALL_KEYS);
      return targets;
    case 'readLeases':
      for (const prefix of request.value.declare) targets.ranges.push(prefixRange(prefix));
      return targets;
    default:
      return targets;
  }
}

function withTxn(targets: Targets, { compare, success, failure }: TxnRequest): Targets {
  for (const each of compare) withKeys(targets, each);
  for (const { request } of [...success, ...failure]) targetsOf(request, targets);
  return targets;
}

function withKeys(
  targets: Targets,
  { key, rangeEnd = EMPTY_BYTES }: { readonly key: Uint8Array; readonly rangeEnd?: Uint8Array },
): Targets {
  if (rangeEnd.length === 0) targets.keys.push(key);
  else targets.ranges.push(keyRangeOf(key, rangeEnd));
  return targets;
}
