import type { Etcd } from '../../../client/index.ts';
import { areCurrent } from '../../api/attributes.ts';
import { compareBytes, equalBytes } from '../../lib/bytes.ts';
import {
  BYTES_MAX,
  type Change,
  type ChangeTo,
  changesTo,
  type Progress,
  sizeOf,
} from '../changes.ts';
import { keyAfter } from '../keys.ts';
import type { FileKey, KeyFile } from './read_file.ts';

/** From the keys of a file to the changes that a cluster needs. */

export type Planned = ChangeTo<FileKey>;

/** Reads at the same time, so that the client and a distant member do not wait for each other. */
const LANES = 4;
const LANE_KEYS_MIN = 1_000;

/**
 * The changes for each part of a file, in the order in which to write them. A part is compared
 * when the caller asks for it, so after the parts before it are written.
 */
export async function* planParts(etcd: Etcd, file: KeyFile): AsyncGenerator<Planned[], void> {
  const { largest } = file;
  // See largestFirst.
  if (largest !== undefined && largest.value.length > BYTES_MAX) {
    yield plan(etcd, [largest]);
  }
  for await (const keys of file.parts()) yield plan(etcd, keys);
}

/** The keys that differ in value, deadline or metadata, in the order in which to write them. */
export async function plan(
  etcd: Etcd,
  entries: readonly FileKey[],
  progress?: Progress,
): Promise<Planned[]> {
  const changes = await compared(etcd, entries, progress);
  const seconds = changes.flatMap(({ wanted }) => wanted.attributes ?? []);
  const stored = new Map<FileKey['attributes'], Change>();
  for (const change of await changesTo(etcd, seconds, { isForced: () => true })) {
    stored.set(change.wanted, change);
  }
  const planned = changes.map((change): Planned => {
    const { expiry, attributes } = change.wanted;
    const second = stored.get(attributes);
    if (second === undefined) return expiry === undefined ? change : { ...change, expiry };
    // Both keys must end together, so neither keeps its lease.
    const end = expiry === undefined ? { lease: 0n } : { expiry };
    return { ...change, ...end, attributes: { ...second, ...end } };
  });
  return largestFirst(planned.filter(differs));
}

/** A time to live begins anew at each import. */
function differs({ before, after, expiry, attributes }: Change): boolean {
  if (before === null || after === null || !equalBytes(before.value, after)) return true;
  if (expiry && !('deadlineMs' in expiry && expiry.deadlineMs === before.deadlineMs)) return true;
  if (attributes === undefined) return false;
  return differs(attributes) || !areCurrent(attributes.before ?? before, before);
}

/** The keys whose value differs, and all that have more than a value. */
async function compared(
  etcd: Etcd,
  entries: readonly FileKey[],
  progress?: Progress,
): Promise<Planned[]> {
  if (await isVacant(etcd, entries)) {
    return entries.map((wanted) => ({
      key: wanted.key,
      before: null,
      after: wanted.value,
      wanted,
    }));
  }
  const size = Math.max(LANE_KEYS_MIN, Math.ceil(entries.length / LANES));
  const done: number[] = [];
  const lanes = Array.from({ length: Math.ceil(entries.length / size) }, (_, lane) =>
    changesTo(etcd, entries.slice(lane * size, (lane + 1) * size), {
      isForced: ({ expiry, attributes }) => expiry !== undefined || attributes !== undefined,
      progress: (count) => {
        done[lane] = count;
        progress?.(done.reduce((sum, each) => sum + each));
      },
    }),
  );
  return (await Promise.all(lanes)).flat();
}

/** Whether the cluster has nothing from the least key to the greatest, as before a first import. */
async function isVacant(etcd: Etcd, entries: readonly FileKey[]): Promise<boolean> {
  if (entries.length < LANE_KEYS_MIN) return false;
  const keys = entries.map(({ key }) => key);
  const key = keys.reduce((least, each) => (compareBytes(each, least) < 0 ? each : least));
  const last = keys.reduce((most, each) => (compareBytes(each, most) > 0 ? each : most));
  const request = { key, rangeEnd: keyAfter(last), limit: 1, keysOnly: true, withoutCount: true };
  // A user may have the right to each key, but not to all between them.
  const response = await etcd.call('/v3/kv/range', request).catch(() => null);
  return response?.kvs.length === 0;
}

/** Each cluster has its own limit for a request. If a key is above it, nothing gets written. */
function largestFirst(changes: Planned[]): Planned[] {
  const large = changes.filter((change) => sizeOf(change) > BYTES_MAX);
  const others = changes.filter((change) => sizeOf(change) <= BYTES_MAX);
  return [...large.sort((a, b) => sizeOf(b) - sizeOf(a)), ...others];
}
