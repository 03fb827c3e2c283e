import { attachmentOfRow } from '../../server/state/lease.ts';
import { AS_SENT } from '../../server/state/mvcc/stored_form.ts';
import { SnapshotReceiver } from '../../server/state/snapshot.ts';
import type { Row, TableName } from '../../server/state/store/table_store.ts';
import { textOf } from '../../shared/lib/bytes.ts';
import { lockNameOf } from '../../shared/records/record.ts';

/** The places in locks and elections that a backup has. */
export interface Places {
  /** How many leases hold a place. */
  readonly leases: number;
  /** Sorted, each with its final slash. */
  readonly prefixes: readonly string[];
}

/** Reads the chunks of a backup, one at a time. @throws SnapshotError */
export async function placesIn(
  chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
): Promise<Places> {
  const [leases, prefixes] = [new Set<bigint>(), new Set<string>()];
  const stagePut = (table: TableName, rows: readonly Row[]): void => {
    if (table !== 'lease') return;
    for (const row of rows) {
      const attachment = attachmentOfRow(row);
      const name = attachment && lockNameOf(attachment.key, attachment.lease);
      if (!name) continue;
      leases.add(attachment.lease);
      prefixes.add(`${textOf(name)}/`);
    }
  };
  // The members decide which versions of rows they take.
  const receiver = new SnapshotReceiver({ stagePut }, AS_SENT, () => true);
  for await (const chunk of chunks) receiver.write(chunk);
  receiver.finish();
  return { leases: leases.size, prefixes: [...prefixes].sort() };
}
