import type { KeyValue } from '../../../shared/api/gen/kv_pb.ts';
import {
  type RangeRequest,
  type RangeResponse,
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
} from '../../../shared/api/gen/rpc_pb.ts';
import { limits } from '../../../shared/config.ts';
import { must } from '../../../shared/lib/assert.ts';
import { bytesOfMapKey, mapKey } from '../../../shared/lib/bytes.ts';
import type { Sliced } from '../../../shared/lib/sliced.ts';
import type { Run } from '../run.ts';
import type { KeyRange } from '../store/table_store.ts';
import { asksForEnd, CreationOrder } from './creation_order.ts';
import { keyRangeOf } from './key_range.ts';
import { type KeyVersion, type Need, toKeyValue } from './key_version.ts';
import type { Mvcc } from './mvcc.ts';
import type { CutPage } from './page_counts.ts';
import { Ranking } from './ranking.ts';
import type { ResponseRoom } from './response_room.ts';
import { countForPage, countKeys, scanVersions, versionAt } from './scan.ts';

/**
 * Evaluates a validated range request at its revision. A response that exceeds the room may be
 * incomplete: the member rejects it, or, in a stream, continues after its last key.
 * @throws EtcdError
 */
export function* evaluateRange(run: Run, request: RangeRequest): Sliced<RangeResponse> {
  const { mvcc, leases, room, view } = run;
  const revision = request.revision > 0n ? Number(request.revision) : view.currentRevision;
  mvcc.checkReadable(revision, view);
  if (room.isExceeded) return response([], false, 0);
  const isPoint = request.rangeEnd.length === 0 && revision === mvcc.currentRevision;
  const found = isPoint ? readKey(run, request) : yield* readRange(run, request, revision);
  for (const kv of request.withDeadlines ? found.kvs : []) {
    leases.settleDeadline(kv, mvcc);
    if (!isPoint && run.mustPause) yield;
  }
  return found;
}

function* readRange(run: Run, request: RangeRequest, revision: number): Sliced<RangeResponse> {
  const { mvcc, room } = run;
  const range = keyRangeOf(request.key, request.rangeEnd);
  if (request.countOnly) return response([], false, yield* countKeys(mvcc, range, revision));
  const limit = request.limit > 0n ? Number(request.limit) : Number.POSITIVE_INFINITY;
  const read = isKeyOrder(request) ? readInKeyOrder : readSorted;
  return yield* read(mvcc, range, revision, request, limit, room);
}

/** @param count the number of keys in the range, regardless of limit and filters */
function response(kvs: KeyValue[], more: boolean, count: number): RangeResponse {
  return { $typeName: 'etcdserverpb.RangeResponse', kvs, more, count: BigInt(count) };
}

function readKey({ mvcc, room }: Run, request: RangeRequest): RangeResponse {
  if (request.countOnly) return response([], false, mvcc.summary(request.key) === null ? 0 : 1);
  const version = request.keysOnly ? mvcc.head(request.key) : mvcc.newest(request.key);
  if (version === null) return response([], false, 0);
  if (!passes(version, request)) return response([], false, 1);
  const kv = toKeyValue(version, request.keysOnly, request.withDeadlines);
  return response([room.keep(kv)], false, 1);
}

/** As in etcd, NONE sorts by key if the target is the key, and ascending for other targets. */
function isKeyOrder({ sortTarget }: RangeRequest): boolean {
  return sortTarget === SortTarget.KEY;
}

/** Stops one key after the limit, which sets `more`. */
function* readInKeyOrder(
  mvcc: Mvcc,
  range: KeyRange,
  revision: number,
  request: RangeRequest,
  limit: number,
  room: ResponseRoom,
): Sliced<RangeResponse> {
  const reverse = request.sortOrder === SortOrder.DESCEND;
  const kvs: KeyValue[] = [];
  const firstKeys: Uint8Array[] = [];
  let seen = 0;
  /** The first key after a full page, whether or not it passes the filters. */
  let cut = null as Pick<CutPage, 'nextKey' | 'passed'> | null;
  let more = false;
  const needOf = (version: KeyVersion): Need => {
    if (!passesMod(version, request)) return 'key';
    if (request.minCreateRevision || request.maxCreateRevision) return 'head';
    return kvs.length === limit ? 'key' : needFor(request);
  };
  yield* scanVersions(mvcc, { range, revision, reverse, wanted: limit + 1, needOf }, (version) => {
    if (kvs.length === limit) cut ??= { nextKey: version.key, passed: seen };
    if (++seen <= 2) firstKeys.push(version.key);
    if (!passes(version, request)) return true;
    more = cut !== null;
    if (more) return false;
    const shown = mvcc.values.read(version, needFor(request));
    kvs.push(room.keep(toKeyValue(shown, request.keysOnly, request.withDeadlines)));
    return !room.isExceeded;
  });
  if (!more || cut === null) return response(kvs, false, seen);
  const page = { range, revision, reverse, firstKeys, ...cut };
  return response(kvs, true, request.withoutCount ? 0 : yield* countForPage(mvcc, page));
}

/** Any other order needs the whole range, unless the store has kept it. Ties stay in key order. */
function* readSorted(
  mvcc: Mvcc,
  range: KeyRange,
  revision: number,
  request: RangeRequest,
  limit: number,
  room: ResponseRoom,
): Sliced<RangeResponse> {
  const ranking = new Ranking(request, limit, room, (key, place) => {
    // A comparison cannot pause, so it must not search for the version.
    const newest = mvcc.newest(key);
    const version = newest?.modRevision === place.revision ? newest : mvcc.history.at(key, place);
    return must(version, 'a key of the range has a version').value;
  });
  const need = request.sortTarget === SortTarget.VALUE ? 'value' : needFor(request);
  const orders = asksForEnd(request) ? mvcc.creationOrders : null;
  const kept = orders?.select(range, request, revision);
  if (kept) {
    yield* rankKeys(mvcc, kept.names, revision, ranking, need);
    const count = kept.count ?? (yield* countKeys(mvcc, range, revision));
    return response(ranking.result(), kept.more, count);
  }
  const isFewOfMany = limit <= limits.scanPageRowsMax && request.sortTarget !== SortTarget.VALUE;
  if (isFewOfMany && need === 'value' && mvcc.values.exist) {
    // Only the first keys need their values.
    const keys = { ...request, keysOnly: true };
    const first = yield* readSorted(mvcc, range, revision, keys, limit, mvcc.responseRoom());
    yield* rankKeys(
      mvcc,
      first.kvs.map(({ key }) => mapKey(key)),
      revision,
      ranking,
      need,
    );
    return { ...first, kvs: ranking.result() };
  }
  const order = orders && new CreationOrder(range, request, revision);
  let passed = 0;
  let count = 0;
  const needOf = (version: KeyVersion) => (passesMod(version, request) ? need : 'key');
  yield* scanVersions(mvcc, { range, revision, needOf }, (version) => {
    count++;
    order?.collect(version, mvcc.creationOrders.bytesMax);
    if (!passes(version, request)) return true;
    passed++;
    ranking.add(version);
    return !ranking.isHopeless;
  });
  if (order && !ranking.isHopeless) orders.keep(order, range, request, mvcc);
  return response(ranking.result(), passed > limit, count);
}

function* rankKeys(
  mvcc: Mvcc,
  names: readonly string[],
  revision: number,
  ranking: Ranking,
  need: Need,
): Sliced<void> {
  for (const [at, key] of names.map(bytesOfMapKey).entries()) {
    if (at > 0 && mvcc.budget.isSpent) yield;
    const isPresent = revision === mvcc.currentRevision && need === 'value';
    const newest = isPresent ? mvcc.newest(key) : mvcc.head(key);
    const isSame = newest !== null && newest.modRevision <= revision;
    const version = isSame
      ? mvcc.values.read(newest, need)
      : yield* versionAt(mvcc, key, revision, need);
    ranking.add(must(version, 'a key of the order has a version'));
    mvcc.budget.chargeObjects(1);
  }
}

function needFor({ keysOnly }: RangeRequest): Need {
  return keysOnly ? 'head' : 'value';
}

function passesMod({ modRevision }: KeyVersion, request: RangeRequest): boolean {
  const { minModRevision, maxModRevision } = request;
  return (
    (minModRevision === 0n || modRevision >= minModRevision) &&
    (maxModRevision === 0n || modRevision <= maxModRevision)
  );
}

function passes(version: KeyVersion, request: RangeRequest): boolean {
  const { minCreateRevision, maxCreateRevision } = request;
  return (
    passesMod(version, request) &&
    (minCreateRevision === 0n || version.createRevision >= minCreateRevision) &&
    (maxCreateRevision === 0n || version.createRevision <= maxCreateRevision)
  );
}
