import type { ApplyResult } from '../../../src/server/state/apply_result.ts';
import { eventOf } from '../../../src/server/state/mvcc/event.ts';
import { fullVersion } from '../../../src/server/state/mvcc/key_index.ts';
import type { StateMachine } from '../../../src/server/state/state_machine.ts';
import { EtcdError } from '../../../src/shared/api/errors/error.ts';
import type { Event } from '../../../src/shared/api/gen/kv_pb.ts';

/** The events of one revision, in order. */
export interface RevisionEvents {
  readonly revision: number;
  readonly events: Event[];
}

/** What a watch of all keys gets from this revision on. @throws EtcdError when it is compacted */
export function eventsFrom(
  machine: StateMachine,
  from: number,
  withPrevious: boolean,
  revisionsMax = Number.POSITIVE_INFINITY,
): RevisionEvents[] {
  const { events: reader, compactRevision } = machine;
  if (from < compactRevision) throw EtcdError.of('compacted');
  const batches: RevisionEvents[] = [];
  for (const found of reader.versionsFrom({ revision: from, sub: 0 })) {
    const revision = found.modRevision;
    if (batches.at(-1)?.revision !== revision) {
      if (batches.length === revisionsMax) break;
      batches.push({ revision, events: [] });
    }
    const version = reader.complete(found);
    const previous = withPrevious && revision > compactRevision ? reader.previous(version) : null;
    batches.at(-1)?.events.push(eventOf(version, previous));
  }
  return batches;
}

/** The result with its changes as events, with the previous versions that the command has kept. */
export function withEvents(result: ApplyResult): ApplyResult & { readonly events: Event[] } {
  const events = result.changes.map(({ version, previous }) =>
    eventOf(version, fullVersion(previous)),
  );
  return { ...result, events };
}
