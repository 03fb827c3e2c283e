import { EtcdError } from '../../../shared/api/errors/error.ts';
import type {
  HistoryRequest,
  HistoryResponse,
  KeyChange,
} from '../../../shared/api/gen/history_pb.ts';
import { Event_EventType } from '../../../shared/api/gen/kv_pb.ts';
import { historyLimits as limits } from '../../../shared/config/history.ts';
import { must } from '../../../shared/lib/assert.ts';
import { BinaryReader } from '../../../shared/lib/binary.ts';
import { equalBytes } from '../../../shared/lib/bytes.ts';
import type { Sliced } from '../../../shared/lib/sliced.ts';
import type { Leases } from '../lease.ts';
import { isUnindexed } from '../meta.ts';
import type { KeyRange } from '../store/table_store.ts';
import { previousOf } from './event.ts';
import { isInRange, keyRangeOf } from './key_range.ts';
import {
  compareRevisions,
  type KeyVersion,
  type Revision,
  revisionOf,
  toKeyValue,
} from './key_version.ts';
import type { Mvcc } from './mvcc.ts';

/** Above the number of changes in any revision. */
const LAST_SUB = 0xffff_ffff;

/**
 * The changes of a range of keys, newest first, in pages of bounded size. History before the
 * compact revision has gaps, so the list ends there. A page may pass a whole revision of any size.
 * @throws EtcdError
 */
export function* listChanges(
  { mvcc, leases }: { readonly mvcc: Mvcc; readonly leases: Leases },
  request: HistoryRequest,
  currentRevision: number,
): Sliced<HistoryResponse> {
  const { compactRevision } = mvcc;
  const revision = request.maxRevision > 0n ? Number(request.maxRevision) : currentRevision;
  if (revision > currentRevision) throw EtcdError.of('futureRevision');
  const oldest = Math.max(Number(request.minRevision), compactRevision, 1);
  const page = new Page(mvcc, leases, request);
  const visited = revision < oldest ? [] : visits(mvcc, request, revision);
  const end = yield* fill(mvcc, page, visited, oldest);
  if (end === null) return yield* listChanges({ mvcc, leases }, request, currentRevision);
  return {
    $typeName: 'edgetcd.HistoryResponse',
    changes: page.changes,
    nextRevision: BigInt(end.next),
    compactRevision: BigInt(Math.max(compactRevision, 0)),
    more: end.more,
  };
}

/** Where a page ends: see proto/history.proto. */
interface PageEnd {
  readonly next: number;
  readonly more: boolean;
}

const COMPLETE: PageEnd = { next: 0, more: false };

/**
 * Ends a page between two revisions, unless a single one is too large.
 * @returns null after a compaction in a pause, because later changes would lack previous versions
 */
function* fill(
  mvcc: Mvcc,
  page: Page,
  visited: Iterable<Visit>,
  oldest: number,
): Sliced<PageEnd | null> {
  const { budget, compactRevision } = mvcc;
  let open = Number.POSITIVE_INFINITY;
  let bytes = 0;
  for (const { revision, version, size } of visited) {
    if (revision < oldest) break;
    if (revision < open) {
      if (page.isFull || bytes > limits.scanBytesMax) return { next: revision, more: false };
      page.closeRevision();
      open = revision;
    }
    bytes += size;
    if (version !== null && !page.add(version)) {
      if (page.dropRevision()) return { next: revision, more: false };
      return { next: revision > oldest ? revision - 1 : 0, more: true };
    }
    budget.chargeObjects(1);
    if (budget.isSpent) yield;
    if (mvcc.compactRevision !== compactRevision) return null;
  }
  return COMPLETE;
}

/** The changes of one response. */
class Page {
  readonly changes: KeyChange[] = [];
  readonly #mvcc: Mvcc;
  readonly #leases: Leases;
  readonly #request: HistoryRequest;
  readonly #limit: number;
  #bytes = 0;
  /** The number of changes before those of the current revision. */
  #closed = 0;

  constructor(mvcc: Mvcc, leases: Leases, request: HistoryRequest) {
    this.#mvcc = mvcc;
    this.#leases = leases;
    this.#request = request;
    const { limit } = request;
    const max = limits.changesMax;
    this.#limit = limit > 0n && limit < max ? Number(limit) : max;
  }

  get isFull(): boolean {
    return this.changes.length >= this.#limit || this.#bytes >= limits.pageBytes;
  }

  closeRevision(): void {
    this.#closed = this.changes.length;
  }

  /** Removes the changes of the current revision. @returns whether others are left */
  dropRevision(): boolean {
    if (this.#closed === 0) return false;
    this.changes.length = this.#closed;
    return true;
  }

  /** @returns false if the change does not fit. The first one always does. */
  add(version: KeyVersion): boolean {
    const need = this.#request.keysOnly ? 'head' : 'value';
    const previous = previousOf(this.#mvcc, version, need);
    const kv = this.#keyValue(this.#mvcc.values.read(version, need));
    const prevKv = previous && this.#keyValue(previous);
    const payload = kv.key.length + kv.value.length + (prevKv?.value.length ?? 0);
    const bytes = this.#bytes + limits.changeBytes + payload;
    if (this.changes.length > 0 && bytes > limits.pageBytesMax) return false;
    this.#bytes = bytes;
    const { timeMs, user } = this.#mvcc.infos.at(version.modRevision) ?? { timeMs: 0, user: '' };
    const type = version.deleted ? Event_EventType.DELETE : Event_EventType.PUT;
    const change = { type, kv, ...(prevKv && { prevKv }), timeMs: BigInt(timeMs), user };
    this.changes.push({ $typeName: 'edgetcd.KeyChange', ...change });
    return true;
  }

  /** A version is a view of a whole row of history, which the response must not keep in memory. */
  #keyValue(version: KeyVersion) {
    const { keysOnly, withDeadlines } = this.#request;
    const kv = toKeyValue(version, keysOnly, withDeadlines);
    kv.key = kv.key.slice();
    if (!keysOnly) kv.value = kv.value.slice();
    return withDeadlines ? this.#leases.settleDeadline(kv, this.#mvcc) : kv;
  }
}

/** A version that the walk has passed. */
interface Visit extends Revision {
  /** Without a large value. Null: of another key, or of an earlier page. */
  readonly version: KeyVersion | null;
  readonly size: number;
}

/** The versions from the revision back. */
function visits(
  mvcc: Mvcc,
  { key, rangeEnd, afterKey }: HistoryRequest,
  revision: number,
): Iterable<Visit> {
  const from = { revision, sub: LAST_SUB };
  const range = keyRangeOf(key, rangeEnd);
  if (afterKey.length > 0) return visitRest(mvcc, range, revision, afterKey);
  // Without its tombstone, nothing leads from a key to the versions before its deletion.
  const hasLinks = rangeEnd.length === 0 && !isUnindexed(mvcc);
  return hasLinks ? visitKey(mvcc, range, from) : visitRange(mvcc, range, from);
}

/**
 * The versions behind that of a key at the revision. Clients continue with a key and not with a
 * number, because that would tell how many keys changed which the user may not read.
 */
function* visitRest(
  mvcc: Mvcc,
  range: KeyRange,
  revision: number,
  key: Uint8Array,
): Generator<Visit> {
  if (!isInRange(key, range)) return;
  const version = recentVersion(mvcc, key, { revision, sub: LAST_SUB });
  const isKnown = version?.modRevision === revision;
  let isBehind = false;
  // Compaction removes the link to a deletion at its revision: then the whole revision is searched.
  const from = isKnown ? revisionOf(version) : { revision, sub: LAST_SUB };
  for (const visit of visitRange(mvcc, range, from)) {
    if (!isBehind && visit.revision < revision) return;
    yield isBehind ? visit : { ...visit, version: null, size: 0 };
    isBehind ||= visit.version !== null && equalBytes(visit.version.key, key);
  }
}

/** Reads the history of all keys. */
function* visitRange(mvcc: Mvcc, range: KeyRange, from: Revision): Generator<Visit> {
  for (const record of mvcc.history.backFrom(from)) {
    const { revision, sub, body } = record;
    // A compaction may have removed its large value since the row was read.
    if (revision < mvcc.compactRevision) return;
    const key = new BinaryReader(body).bytes();
    const version = isInRange(key, range) ? mvcc.history.versionOf(record, 'head') : null;
    yield { revision, sub, version, size: version?.payloadBytes ?? body.length };
  }
}

/** Follows the links from each version of the key to the one before. */
function* visitKey(mvcc: Mvcc, range: KeyRange, from: Revision): Generator<Visit> {
  const { compactRevision } = mvcc;
  let version = recentVersion(mvcc, range.start, from);
  if (version === undefined) {
    for (const visit of visitRange(mvcc, range, from)) {
      version = visit.version;
      if (version !== null) break;
      yield visit;
    }
  }
  let last = Number.POSITIVE_INFINITY;
  while (version) {
    const { sub, payloadBytes: size } = version;
    last = version.modRevision;
    yield { revision: last, sub, version, size };
    version = changeBefore(mvcc, version);
  }
  // Compaction removes the link to a deletion at the compact revision, but not the deletion.
  if (compactRevision < 1 || last <= compactRevision) return;
  const revision = Math.min(compactRevision, from.revision);
  yield* visitRange(mvcc, range, { revision, sub: LAST_SUB });
}

/**
 * The version of the key at that place. Undefined if so many are newer that it is faster to look
 * for it in the history of all keys.
 */
function recentVersion(
  mvcc: Mvcc,
  key: Uint8Array,
  place: Revision,
): KeyVersion | null | undefined {
  let version = mvcc.latestOf(key);
  for (let steps = 0; version !== null; steps++) {
    if (compareRevisions(revisionOf(version), place) <= 0) return version;
    if (steps === limits.stepsMax) return undefined;
    version = changeBefore(mvcc, version);
  }
  return null;
}

function changeBefore(mvcc: Mvcc, { key, previous }: KeyVersion): KeyVersion | null {
  if (previous === null || previous.revision < mvcc.compactRevision) return null;
  const version = mvcc.history.at(key, previous, 'head');
  return must(version, 'history is complete from the compact revision on');
}
