import type { Part } from './part.ts';

export type PartEvents = Required<Omit<Part, 'tasks' | 'promoted' | 'suspend' | 'resume'>>;

/** Passes each event of a node on to the parts that want it. */
export function eventsOf(parts: readonly Part[]): PartEvents {
  // Every write takes this path.
  const appliers = parts.flatMap((part) => part.applied?.bind(part) ?? []);
  let ledTerm = 0;
  return {
    applied(result) {
      for (const applied of appliers) applied(result);
    },
    sliceApplied(changes) {
      for (const part of parts) part.sliceApplied?.(changes);
    },
    restored() {
      for (const part of parts) part.restored?.();
    },
    membersChanged() {
      for (const part of parts) part.membersChanged?.();
    },
    softStateChanged(state) {
      for (const part of parts) part.softStateChanged?.(state);
      if (state.role !== 'leader' || state.term === ledTerm) return;
      ledTerm = state.term;
      for (const part of parts) part.promoted?.();
    },
  };
}
