import type { KeyValue } from '../../../shared/api/gen/kv_pb.ts';
import {
  type RangeRequest,
  type RangeResponse,
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
} from '../../../shared/api/gen/rpc_pb.ts';
import { must } from '../../../shared/lib/assert.ts';
import type { Leases } from '../lease.ts';
import type { KeyRange } from '../store/table_store.ts';
import { keyAfter, keyRangeOf } from './key_range.ts';
import { type KeyVersion, toKeyValue } from './key_version.ts';
import type { Mvcc } from './mvcc.ts';
import type { CutPage } from './page_counts.ts';
import { payloadBytes, Ranking } from './ranking.ts';
import type { ResponseRoom } from './response_room.ts';

/**
 * Evaluates a validated range request at its revision.
 * @param room a response that exceeds it may be incomplete: the member rejects it, or, in a stream,
 * continues after its last key
 * @throws EtcdError
 */
export function evaluateRange(
  mvcc: Mvcc,
  leases: Leases,
  request: RangeRequest,
  room: ResponseRoom = mvcc.responseRoom(),
): RangeResponse {
  const found = readRange(mvcc, request, room);
  if (request.withDeadlines) for (const kv of found.kvs) leases.settleDeadline(kv, mvcc);
  return found;
}

function readRange(mvcc: Mvcc, request: RangeRequest, room: ResponseRoom): RangeResponse {
  const wanted = Number(request.revision);
  mvcc.checkReadable(wanted > 0 ? wanted : mvcc.currentRevision);
  const revision = wanted > 0 ? wanted : mvcc.currentRevision;
  if (room.isExceeded) return response([], false, 0);
  const range = keyRangeOf(request.key, request.rangeEnd);
  if (request.rangeEnd.length === 0 && revision === mvcc.currentRevision) {
    if (request.countOnly) return response([], false, mvcc.summary(request.key) === null ? 0 : 1);
    return pointRange(mvcc.newest(request.key), request, room);
  }
  if (request.countOnly) return response([], false, mvcc.count(range, revision));
  const limit = request.limit > 0n ? Number(request.limit) : Number.POSITIVE_INFINITY;
  const found = isKeyOrder(request)
    ? readInKeyOrder(mvcc, range, revision, request, limit, room)
    : readSorted(mvcc, range, revision, request, limit, room);
  return response(found.kvs, found.more, found.count);
}

function response(kvs: KeyValue[], more: boolean, count: number): RangeResponse {
  return { $typeName: 'etcdserverpb.RangeResponse', kvs, more, count: BigInt(count) };
}

interface Found {
  readonly kvs: KeyValue[];
  readonly more: boolean;
  /** The number of keys in the range, regardless of limit and filters. */
  readonly count: number;
}

function pointRange(
  version: KeyVersion | null,
  request: RangeRequest,
  room: ResponseRoom,
): RangeResponse {
  if (version === null) return response([], false, 0);
  if (!passes(version, request)) return response([], false, 1);
  const kv = toKeyValue(version, request.keysOnly, request.withDeadlines);
  room.add(payloadBytes(kv));
  return response([kv], false, 1);
}

/** As in etcd, NONE sorts by key if the target is the key, and ascending for other targets. */
function isKeyOrder({ sortTarget }: RangeRequest): boolean {
  return sortTarget === SortTarget.KEY;
}

/** Stops one key after the limit, which sets `more`. */
function readInKeyOrder(
  mvcc: Mvcc,
  range: KeyRange,
  revision: number,
  request: RangeRequest,
  limit: number,
  room: ResponseRoom,
): Found {
  const reverse = request.sortOrder === SortOrder.DESCEND;
  const kvs: KeyValue[] = [];
  const firstKeys: Uint8Array[] = [];
  let seen = 0;
  /** The first key after a full page, whether or not it passes the filters. */
  let cut: Pick<CutPage, 'nextKey' | 'passed'> | null = null;
  for (const version of mvcc.range(range, revision, reverse, limit + 1)) {
    if (kvs.length === limit) cut ??= { nextKey: version.key, passed: seen };
    if (++seen <= 2) firstKeys.push(version.key);
    if (!passes(version, request)) continue;
    if (cut !== null) {
      const page = { range, revision, reverse, firstKeys, ...cut };
      const count = request.withoutCount ? 0 : mvcc.countFor(page);
      return { kvs, more: true, count };
    }
    const kv = toKeyValue(version, request.keysOnly, request.withDeadlines);
    kvs.push(kv);
    room.add(payloadBytes(kv));
    if (room.isExceeded) break;
  }
  return { kvs, more: false, count: seen };
}

/** Any other order needs the whole range. Ties stay in key order. */
function readSorted(
  mvcc: Mvcc,
  range: KeyRange,
  revision: number,
  request: RangeRequest,
  limit: number,
  room: ResponseRoom,
): Found {
  const ranking = new Ranking(request, limit, room.bytesMax, (key) => {
    const [version] = mvcc.range({ start: key, end: keyAfter(key) }, revision, false, 1);
    return must(version, 'a key of the range has a version').value;
  });
  let passed = 0;
  let count = 0;
  for (const version of mvcc.range(range, revision)) {
    count++;
    if (!passes(version, request)) continue;
    passed++;
    ranking.add(version);
    if (ranking.isHopeless) break;
  }
  const kvs = ranking.result();
  for (const kv of kvs) room.add(payloadBytes(kv));
  return { kvs, more: passed > limit, count };
}

function passes({ modRevision, createRevision }: KeyVersion, request: RangeRequest): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request;
  return (
    (minModRevision === 0n || modRevision >= minModRevision) &&
    (maxModRevision === 0n || modRevision <= maxModRevision) &&
    (minCreateRevision === 0n || createRevision >= minCreateRevision) &&
    (maxCreateRevision === 0n || createRevision <= maxCreateRevision)
  );
}
