import type { Outcome } from '../../client/index.ts';

/** One state of the soak's key. Each write has a value of its own, and adds one to the version. */
export interface Version {
  readonly value: string;
  readonly version: number;
}

/** A reply or an event. The history has them in the order of their arrival. */
export type Seen =
  | { readonly kind: 'write'; readonly value: string; readonly outcome: Outcome | 'acknowledged' }
  /** `after` is the length of the history when the read began. */
  | ({ readonly kind: 'read'; readonly after: number } & Version)
  | ({ readonly kind: 'event' } & Version);

/**
 * The events give each write its version, so this needs no search for an order.
 * @param history ends after a read that follows all writes, and after the wait for its event
 */
export function faultsOf(history: readonly Seen[]): string[] {
  const faults: string[] = [];
  const events = history.filter((it) => it.kind === 'event');
  const versions = new Map<string, number>();
  const values = new Map<number, string>();
  for (const [at, { value, version }] of events.entries()) {
    const before = events[at - 1]?.version ?? 0;
    if (version <= before) faults.push(`an event out of order: version ${version} after ${before}`);
    else if (versions.has(value)) faults.push(`a doubled write: ${value} took effect twice`);
    else versions.set(value, version);
    values.set(version, value);
  }
  const last = history.reduce((most, it) => Math.max(most, 'version' in it ? it.version : 0), 0);
  let missed = last - values.size;
  if (missed > 0) faults.push(`a missed event: the watch saw ${values.size} of ${last} versions`);
  /** The newest version that a client knew of, at each length of the history. */
  const known = [0];
  for (const it of history) {
    let version = 0;
    if (it.kind !== 'write') version = it.version;
    else if (it.outcome === 'acknowledged') {
      version = versions.get(it.value) ?? 0;
      // Each missed event may be that of one such write.
      if (version === 0 && --missed < 0) faults.push(`a lost write: ${it.value} was acknowledged`);
    } else if (it.outcome === 'none' && versions.has(it.value)) {
      faults.push(`a refused write: ${it.value} took effect`);
    }
    if (it.kind === 'read') {
      const [floor = 0, written = it.value] = [known[it.after], values.get(version)];
      if (version < floor) faults.push(`a stale read: version ${version} after version ${floor}`);
      if (written !== it.value) faults.push(`a wrong read: version ${version} has another value`);
    }
    known.push(Math.max(known.at(-1) ?? 0, version));
  }
  return faults;
}
