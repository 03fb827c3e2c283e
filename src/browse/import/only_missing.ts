import type { Etcd, messages } from '../../client/index.ts';
import { RecordReader } from '../../shared/records/record_reader.ts';
import { attributesIn, ownerOf } from '../../shared/records/second_key.ts';
import { sourceOf } from '../records.ts';
import type { Planned } from './plan.ts';

/**
 * The changes that replace nothing of another writer.
 * @param own the revisions of this import, whose keys a later part of the file may have again
 */
export async function onlyMissing(
  etcd: Etcd,
  changes: readonly Planned[],
  own: ReadonlySet<number>,
): Promise<Planned[]> {
  const isFree = (kv?: messages.KeyValue | null) => !kv || own.has(kv.modRevision);
  const missing = changes.filter(({ before }) => isFree(before));
  // Old metadata with a line of its own must not return beside a later value.
  const seconds = missing.filter(({ key, after }) => after && attributesIn({ key, value: after }));
  const owners = await new RecordReader(sourceOf(etcd), 0).versions(
    seconds.map(({ key }) => ownerOf(key) ?? key),
    { keysOnly: true, mayBeDenied: true },
  );
  const stray = new Set(seconds.filter((_, at) => !isFree(owners[at])));
  return missing.filter((change) => !stray.has(change));
}
