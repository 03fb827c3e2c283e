import { type Event, Event_EventType, type KeyValue } from '../../../shared/api/gen/kv_pb.ts';
import type { Leases } from '../lease.ts';
import type { Change } from './change.ts';
import { fullVersion } from './key_index.ts';
import {
  detached,
  type KeyVersion,
  type Need,
  type Revision,
  revisionOf,
  toKeyValue,
} from './key_version.ts';
import type { LargeValues } from './large_values.ts';
import type { Mvcc } from './mvcc.ts';
import { decodeRecord } from './version_codec.ts';

export function typeOf({ deleted }: KeyVersion): Event_EventType {
  return deleted ? Event_EventType.DELETE : Event_EventType.PUT;
}

/** @param replaced the previous live version; null when there was none, or when it is unknown */
export function eventOf(
  version: KeyVersion,
  replaced: KeyVersion | null,
  messageOf: (version: KeyVersion) => KeyValue = toKeyValue,
): Event {
  const type = typeOf(version);
  const kv = messageOf(version);
  if (replaced === null) return { $typeName: 'mvccpb.Event', type, kv };
  return { $typeName: 'mvccpb.Event', type, kv, prevKv: messageOf(replaced) };
}

/** Whether the change has replaced or deleted a live version, to which it still refers. */
export function hasPrevious(version: KeyVersion): boolean {
  return (version.deleted || version.version > 1) && version.previous !== null;
}

/** The live version before a change; null if there was none, or if it was compacted. */
export function previousOf(mvcc: Mvcc, version: KeyVersion, need: Need): KeyVersion | null {
  if (!hasPrevious(version) || version.modRevision - 1 < mvcc.compactRevision) return null;
  return mvcc.history.before(version, need, 'earlier');
}

/**
 * Reads history for watches, one version at a time, so that the caller decides how much is in
 * memory. It also returns compacted versions, until the member has removed their rows.
 */
export class EventReader {
  readonly #mvcc: Mvcc;
  readonly #values: LargeValues;
  readonly #timed: (version: KeyVersion) => KeyValue;

  constructor(mvcc: Mvcc, values: LargeValues, leases: Leases) {
    this.#mvcc = mvcc;
    this.#values = values;
    this.#timed = (version) => leases.settleDeadline(toKeyValue(version, false, true), mvcc);
  }

  /** {@link eventOf} for a watcher, which may have asked for deadlines. */
  event(version: KeyVersion, replaced: KeyVersion | null, withDeadlines: boolean): Event {
    return eventOf(version, replaced, withDeadlines ? this.#timed : toKeyValue);
  }

  /**
   * The versions from this place on. Of a large one only the key is read: see {@link complete}. Do
   * not flush or compact while reading.
   */
  *versionsFrom({ revision, sub }: Revision): Generator<KeyVersion> {
    for (const record of this.#mvcc.history.from(revision, sub)) {
      // The rest belongs to an unfinished command.
      if (record.revision > this.#mvcc.revision) return;
      yield decodeRecord(record);
    }
  }

  complete(version: KeyVersion): KeyVersion {
    return this.#values.read(version);
  }

  /**
   * The live version before a complete one; null if there was none, or if its row is removed.
   * @param known what the command that made the change knew of it
   */
  previous(version: KeyVersion, known: Change['previous'] = null): KeyVersion | null {
    if (!hasPrevious(version)) return null;
    const found =
      fullVersion(known) ?? (known?.isApart && this.#values.find(version.key, revisionOf(known)));
    if (found) return found;
    // Its row is removed, and a search for it would read another one.
    if (version.modRevision <= this.#mvcc.compactedRevision) return null;
    const stored = this.#mvcc.history.before(version, 'value', 'later');
    // A small value is a view of a whole row of history, which an event must not keep in memory.
    return stored === null || stored.isApart ? stored : detached(stored);
  }
}
