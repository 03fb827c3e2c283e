import { Code, type Etcd, EtcdError } from '../client/index.ts';
import { importLimits } from '../shared/config/import.ts';
import { limits } from '../shared/config.ts';
import { mapKey } from '../shared/lib/bytes.ts';
import { type Losses, withKnownEnds } from '../shared/records/ended_leases.ts';
import { deadlineOf, hasLease, isPlace, type KeyRecord } from '../shared/records/record.ts';
import { RecordReader } from '../shared/records/record_reader.ts';
import {
  bytesIn,
  type Found,
  fittingKeys,
  type Range,
  type Source,
} from '../shared/records/source.ts';
import { currentRevision, type Keys, pagesAt } from './keys.ts';
import { PageSize } from './page_size.ts';

/** Reads records through a client. */

/** Each of these is a request, and may take a connection. */
const SINGLE_READS_AT_ONCE = 16;

/**
 * For one piece of work: it remembers what the user may not read, which takes many requests.
 * @param onRead gets the bytes that have come. What it throws ends the read.
 */
export function sourceOf(etcd: Etcd, onRead?: (bytes: number) => void): Source {
  const size = new PageSize(limits.txnOpsMax);
  const readRanges = rangeReader(etcd);
  const denied = new Set<string>();
  const nameOf = ({ key, rangeEnd = key }: Range) => `${mapKey(key)}\u0100${mapKey(rangeEnd)}`;
  /** The ranges of the next round. The first one shows how large the values are. */
  let roundRanges: number = limits.txnOpsMax;
  return {
    async read(ranges, mayBeDenied) {
      const found = new Map<Range, Found | undefined>();
      let isHalved = false;
      const read = async (some: readonly Range[]): Promise<void> => {
        try {
          const responses = await readRanges(some);
          for (const [at, range] of some.entries()) found.set(range, responses[at]);
        } catch (error) {
          const isDenied = mayBeDenied && hasCode(error, Code.permissionDenied);
          // The cluster may allow fewer operations than usual.
          if (some.length > 1 && (isDenied || hasCode(error, Code.invalidArgument))) {
            isHalved = true;
            await Promise.all(halvesOf(some).map(read));
          } else if (isDenied) for (const range of some) denied.add(nameOf(range));
          else throw error;
        }
      };
      const open =
        mayBeDenied && denied.size > 0
          ? ranges.filter((range) => !denied.has(nameOf(range)))
          : ranges;
      for (let at = 0; at < open.length; ) {
        const round = await size.read(async (count) => {
          // Halves and smaller transactions are many requests already.
          const most = isHalved || count < limits.txnOpsMax ? 1 : importLimits.readsInFlightMax;
          const some = open.slice(at, at + Math.min(most * count, roundRanges));
          await Promise.all(chunksOf(some, count).map(read));
          return some;
        }, open.length - at);
        const bytes = bytesIn(round.flatMap((range) => found.get(range)?.kvs ?? []));
        roundRanges = Math.max(limits.txnOpsMax, fittingKeys(round.length, bytes));
        at += round.length;
        onRead?.(bytes);
      }
      return ranges.map((range) => found.get(range) ?? null);
    },
    hasLease: async (ID) => (await etcd.call('/v3/lease/timetolive', { ID })).TTL >= 0,
  };
}

/** Reads ranges in one transaction, or one by one where a read-only proxy refuses transactions. */
function rangeReader(etcd: Etcd): (ranges: readonly Range[]) => Promise<(Found | undefined)[]> {
  let isRefused = false;
  return async (ranges) => {
    try {
      const success = ranges.map((requestRange) => ({ requestRange }));
      const response = isRefused ? null : await etcd.call('/v3/kv/txn', { success });
      if (response) return response.responses.map(({ responseRange }) => responseRange);
    } catch (error) {
      if (!(error instanceof EtcdError && error.httpStatus === 501)) throw error;
      isRefused = true;
    }
    const found: Found[] = [];
    while (found.length < ranges.length) {
      const some = ranges.slice(found.length, found.length + SINGLE_READS_AT_ONCE);
      found.push(...(await Promise.all(some.map((range) => etcd.call('/v3/kv/range', range)))));
    }
    return found;
  };
}

export function hasCode(error: unknown, code: Code): error is EtcdError {
  return error instanceof EtcdError && error.code === code;
}

export function halvesOf<T>(all: readonly T[]): T[][] {
  return [all.slice(0, all.length >> 1), all.slice(all.length >> 1)];
}

export function chunksOf<T>(all: readonly T[], size: number): T[][] {
  const length = Math.ceil(all.length / size);
  return Array.from({ length }, (_, at) => all.slice(at * size, (at + 1) * size));
}

/** Asks for the next item while the caller works on one. */
async function* readAhead<T>(items: AsyncIterator<T, void>): AsyncGenerator<T, void> {
  for (let next = await items.next(); !next.done; ) {
    const ahead = items.next();
    // The caller may stop before it needs that.
    ahead.catch(() => {});
    yield next.value;
    next = await ahead;
  }
}

/** null if the key does not exist. */
export async function readRecord(etcd: Etcd, key: Uint8Array): Promise<KeyRecord | null> {
  const { kvs, header } = await etcd.call('/v3/kv/range', { key, withDeadlines: true });
  return (await new RecordReader(sourceOf(etcd), header?.revision ?? 0).describe(kvs))[0] ?? null;
}

/** The records of a range at a revision, for a copy that cannot have their leases. */
export async function* recordPages(
  etcd: Etcd,
  keys: Keys,
  { revision, isPast }: { readonly revision: number; readonly isPast: boolean },
  losses: Losses,
): AsyncGenerator<KeyRecord[], void, void> {
  const source = sourceOf(etcd);
  const reader = new RecordReader(source, revision);
  for await (const page of readAhead(pagesAt(etcd, { ...keys, withDeadlines: true }, revision))) {
    const known = await withKnownEnds(source, await reader.recordsOf(page), losses, isPast);
    const records = known.filter((record) => record !== null);
    losses.withoutLease += records.filter(hasLease).length;
    yield records;
  }
}

/** @param revision 0: the current one, less the keys that expire meanwhile */
export async function* exportedRecords(
  etcd: Etcd,
  keys: Keys,
  losses: Losses,
  revision = 0,
): AsyncGenerator<KeyRecord, void, void> {
  const isPast = revision > 0;
  const at = { revision: isPast ? revision : await currentRevision(etcd, keys), isPast };
  for await (const page of recordPages(etcd, keys, at, losses)) {
    // Without its lease, an imported place would hold its lock for ever.
    const data = page.filter((record) => !isPlace(record));
    losses.places += page.length - data.length;
    losses.withoutLease -= page.filter(isPlace).filter(hasLease).length;
    yield* data.filter((record) => isPast || (deadlineOf(record) ?? Infinity) > Date.now());
  }
}
