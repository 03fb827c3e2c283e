import { timeOfId } from '../api/deadline.ts';
import type { KeyRecord } from './record.ts';
import { RecordReader } from './record_reader.ts';
import type { Source } from './source.ts';

/** How many keys a copy could not give all that they had. */
export interface Losses {
  /** Left out: their lease has ended, or an earlier release has not recorded their deadline. */
  ended: number;
  /** The same, but the key exists, and the copy has the end that the key has now. */
  guessed: number;
  /** The destination cannot have their lease. */
  withoutLease: number;
  /** The destination has no deadlines, so they have got leases. */
  withoutDeadline: number;
  /** Left out: they are places in a lock or an election. */
  places: number;
}

export function noLosses(): Losses {
  return { ended: 0, guessed: 0, withoutLease: 0, withoutDeadline: 0, places: 0 };
}

const LEASES_AT_ONCE = 32;

/**
 * Settles when the copies of records end whose lease id is no recorded deadline.
 * @param isPast the user has asked for an earlier revision. Otherwise a key that a put has made
 * permanent during the copy must not get lost.
 * @returns null for a record that must be left out, because it might never end
 */
export async function withKnownEnds(
  source: Source,
  records: readonly (KeyRecord | null)[],
  losses: Losses,
  isPast: boolean,
): Promise<(KeyRecord | null)[]> {
  const open = records.filter((record) => record !== null).filter(isOpen);
  const current = await new RecordReader(source, 0).versions(
    open.map(({ key }) => key),
    { keysOnly: true },
  );
  const alive = new Set(current.map((kv) => kv?.lease));
  const doubtful = [...new Set(open.map(({ lease }) => lease))].filter((id) => !alive.has(id));
  while (doubtful.length > 0) {
    const some = doubtful.splice(0, LEASES_AT_ONCE);
    await Promise.all(some.map(async (id) => (await source.hasLease(id)) && alive.add(id)));
  }
  const settled = new Map<KeyRecord | null, KeyRecord | null>();
  for (const [at, record] of open.entries()) {
    const { lease, deadlineMs = 0 } = current[at] ?? {};
    if (alive.has(record.lease)) {
      // The events of earlier releases have no deadlines.
      settled.set(record, { ...record, deadlineMs: lease === record.lease ? deadlineMs : 0 });
    } else if (lease === undefined || (isPast && lease === 0n)) {
      settled.set(record, null);
      losses.ended++;
    } else {
      settled.set(record, { ...record, lease, deadlineMs });
      losses.guessed++;
    }
  }
  return records.map((record) => (settled.has(record) ? (settled.get(record) ?? null) : record));
}

/** Below feature level 6, a replaced version shows the deadline of the current one. */
function isOpen({ lease, deadlineMs, expiresMs }: KeyRecord): boolean {
  return lease !== 0n && expiresMs === undefined && (!deadlineMs || deadlineMs !== timeOfId(lease));
}

/** What a user must know about a copy, as sentences. */
export function notesOf({
  ended,
  guessed,
  withoutLease,
  withoutDeadline,
  places,
}: Losses): string[] {
  const unknown =
    'had a lease that has ended, or a deadline that an earlier release did not record';
  return countedNotes([
    [ended, `${unknown}; such keys are left out`],
    [guessed, `${unknown}; such keys get the lease or the deadline that they have now`],
    [withoutLease, 'had a lease, which is not copied; such keys do not end by themselves'],
    [withoutDeadline, 'got a lease, because the server has no deadlines; such keys may end late'],
    [places, 'held a place in a lock or an election; such keys are not data, and are skipped'],
  ]);
}

/** A sentence for each count of keys that is not zero. */
export function countedNotes(notes: readonly (readonly [count: number, text: string])[]): string[] {
  return notes.flatMap(([count, text]) =>
    count === 0 ? [] : `${count.toLocaleString('en')} ${count === 1 ? 'key' : 'keys'} ${text}`,
  );
}
