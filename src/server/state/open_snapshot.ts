import { type SnapshotPlace, type SnapshotRow, SnapshotWriter } from './snapshot.ts';
import type { Budget } from './store/budget.ts';
import type { OpenSnapshot } from './views.ts';

/** The member has installed a snapshot, or run out of room, while this one was being read. */
export class SnapshotClosedError extends Error {
  override readonly name = 'SnapshotClosedError';

  constructor() {
    super('reading a closed snapshot');
  }
}

/** Opens rows as a snapshot, which reads them until it is closed. */
export function openSnapshot(
  place: SnapshotPlace,
  rows: Iterator<SnapshotRow>,
  budget: Budget,
  source: Pick<OpenSnapshot, 'isCanceled' | 'close'>,
  version: number,
): OpenSnapshot {
  const writer = new SnapshotWriter(place, rows, version);
  let isOpen = true;
  return {
    ...place,
    isCanceled: source.isCanceled,
    next: () => {
      if (!isOpen || source.isCanceled()) throw new SnapshotClosedError();
      budget.renew();
      return writer.next();
    },
    close: () => {
      isOpen = false;
      source.close();
    },
  };
}
