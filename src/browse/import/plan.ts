import type { Etcd } from '../../client/index.ts';
import { compareBytes } from '../../shared/lib/bytes.ts';
import { type Change, sizeOf, type Wanted } from '../../shared/records/record.ts';
import { RecordReader } from '../../shared/records/record_reader.ts';
import { changesTo, type Progress } from '../changes.ts';
import { keyAfter } from '../keys.ts';
import { sourceOf } from '../records.ts';
import { BYTES_MAX } from '../writer.ts';
import type { FileKey, KeyFile } from './read_file.ts';

/** From the keys of a file to the changes that a cluster needs. */

export type Planned = Change & Pick<FileKey, 'line'>;

/** A comparison of fewer keys takes few requests anyway. */
const VACANT_KEYS_MIN = 1_000;

/**
 * The changes for each part of a file, in the order in which to write them. A part is compared
 * when the caller asks for it, so after the parts before it are written.
 */
export async function* planParts(etcd: Etcd, file: KeyFile): AsyncGenerator<Planned[], void> {
  const { largest } = file;
  // See largestFirst.
  if (largest !== undefined && largest.value.length > BYTES_MAX) {
    yield plan(etcd, file, [largest]);
  }
  for await (const keys of file.parts()) yield plan(etcd, file, keys);
}

/** The same for a caller that writes nothing. */
export async function* previewParts(
  etcd: Etcd,
  file: KeyFile,
  progress: Progress,
): AsyncGenerator<Planned[], void> {
  let done = 0;
  for await (const keys of file.parts()) {
    yield await plan(etcd, file, keys, (count) => progress(done + count));
    done += keys.length;
    progress(done);
  }
}

/** The keys that differ in value, deadline or metadata, in the order in which to write them. */
export async function plan(
  etcd: Etcd,
  { format, missing }: Pick<KeyFile, 'format' | 'missing'>,
  entries: readonly FileKey[],
  progress?: Progress,
): Promise<Planned[]> {
  const source = sourceOf(etcd);
  const kept = await new RecordReader(source, 0).withoutStrayMetadata(entries, missing);
  const wanted = kept.map(({ key, value: after, line, expiry, metadata }): Planned => {
    // An adapter's entry has no lease but that for its own expiry.
    return { key, before: null, after, line, expiry, metadata, lease: metadata && 0n };
  });
  if (await isVacant(etcd, entries)) return largestFirst(wanted);
  // These formats would have a deadline or metadata if the key had any.
  const isWhole = format === 'export' || format === 'kv';
  const needsMetadata = ({ metadata }: Wanted) => isWhole || metadata !== undefined;
  return largestFirst(await changesTo(source, wanted, { isWhole, needsMetadata, progress }));
}

/** Whether the cluster has nothing from the least key to the greatest, as before a first import. */
async function isVacant(etcd: Etcd, entries: readonly FileKey[]): Promise<boolean> {
  if (entries.length < VACANT_KEYS_MIN) return false;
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
