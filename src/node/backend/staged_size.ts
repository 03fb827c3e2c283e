import { StoredForm } from '../../server/state/mvcc/stored_form.ts';
import { SnapshotReceiver } from '../../server/state/snapshot.ts';
import { bytesOf, type Row, type TableName } from '../../server/state/store/table_store.ts';
import { addRow, emptyTableSize } from '../../server/storage/table_size.ts';

/**
 * The least space that a member needs for these chunks of a backup. It counts the pages of large
 * values, and only the content of other rows. @throws SnapshotError
 */
export function stagedBytesOf(chunks: Iterable<Uint8Array>): number {
  const values = emptyTableSize();
  let bytes = 0;
  const stagePut = (table: TableName, rows: readonly Row[]): void => {
    if (table !== 'value') bytes += bytesOf(rows);
    else for (const { value } of rows) addRow(values, values.rows, value.length);
  };
  const receiver = new SnapshotReceiver({ stagePut }, new StoredForm(true));
  for (const chunk of chunks) receiver.write(chunk);
  return bytes + values.bytes;
}
