import { type SnapshotPlace, SnapshotWriter } from './snapshot.ts';
import type { Row, TableName } from './store/table_store.ts';
import type { OpenSnapshot } from './views.ts';

/** The member has installed a snapshot while this one was being read. */
export class SnapshotClosedError extends Error {
  override readonly name = 'SnapshotClosedError';

  constructor() {
    super('reading a closed snapshot');
  }
}

/** Opens rows as a snapshot, which reads them until it is closed. */
export function openSnapshot(
  place: SnapshotPlace,
  rows: Iterator<readonly [TableName, Row]>,
  closed: () => void,
): OpenSnapshot {
  const writer = new SnapshotWriter(place, rows);
  let isOpen = true;
  return {
    ...place,
    next: () => {
      if (!isOpen) throw new SnapshotClosedError();
      return writer.next();
    },
    close: () => {
      isOpen = false;
      closed();
    },
  };
}
