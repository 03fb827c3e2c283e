import { type Event, Event_EventType } from '../../../src/shared/api/gen/kv_pb.ts';
import { mapKey } from '../../../src/shared/lib/bytes.ts';
import { differenceOfKvs, type Kv } from './answer.ts';
import type { ModelChange, ModelVersion } from './store.ts';

interface Horizon {
  readonly compactRevision: number;
}

/** The difference between the events of one revision and the model's changes, or null. */
export function differenceOfEvents(
  expected: readonly ModelChange[],
  actual: readonly Event[],
  horizon: Horizon,
): string | null {
  if (expected.length !== actual.length)
    return `${actual.length} events, must be ${expected.length}`;
  for (const [i, change] of expected.entries()) {
    const event = actual[i];
    const difference =
      event === undefined ? 'is missing' : differenceOfEvent(change, event, horizon);
    if (difference !== null) return `event ${i}: ${difference}`;
  }
  return null;
}

/**
 * The difference between the events of a watch and the model's changes, or null. A watch gets the
 * previous version only on request, and only if it has not been compacted.
 */
export function differenceOfWatched(
  expected: readonly ModelChange[],
  actual: readonly Event[],
  { prevKv, compactRevision }: Horizon & { readonly prevKv: boolean },
): string | null {
  const visible = expected.map(({ version, previous }, i) => {
    const isLost = version.modRevision - 1 < compactRevision && actual[i]?.prevKv === undefined;
    return { version, previous: prevKv && !isLost ? previous : null };
  });
  return differenceOfEvents(visible, actual, { compactRevision: -1 });
}

function differenceOfEvent(
  { version, previous }: ModelChange,
  { type, kv, prevKv }: Event,
  { compactRevision }: Horizon,
): string | null {
  const deletes = version.value === null;
  if ((type === Event_EventType.DELETE) !== deletes) return `is of type ${type}`;
  const difference = deletes ? differenceOfTombstone(version, kv) : differenceOfKv(version, kv);
  if (difference !== null) return difference;
  // The previous version is available as long as a read could still return it.
  const available = version.modRevision - 1 >= compactRevision ? previous : null;
  const before = differenceOfKv(available, prevKv);
  return before === null ? null : `before it, ${before}`;
}

/** The event of a deletion has only the key and the revision. */
function differenceOfTombstone(version: ModelVersion, kv: Kv | undefined): string | null {
  const same =
    kv !== undefined &&
    mapKey(kv.key) === version.key &&
    Number(kv.modRevision) === version.modRevision;
  return same ? null : `deletes another key or at another revision than ${version.key}`;
}

function differenceOfKv(version: ModelVersion | null, kv: Kv | undefined): string | null {
  return differenceOfKvs(version === null ? [] : [version], kv === undefined ? [] : [kv], false);
}
