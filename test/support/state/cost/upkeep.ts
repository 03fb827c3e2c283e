import { EMPTY_BYTES } from '../../../../src/shared/lib/bytes.ts';
import type { Work } from './bounds.ts';
import type { Version } from './metered_member.ts';
import type { Request } from './requests.ts';
import type { World } from './world.ts';

type Send = Request[2];

/** The changes from the compact revision up to this one, and the versions that they replace. */
function seeChanges({ member }: World, work: Work, upTo: number): void {
  const { compactRevision } = member.machine;
  const isRead = ({ revision }: Version) => revision >= compactRevision && revision <= upTo;
  for (const change of member.versions.filter(isRead)) {
    work.see(change, false);
    if (change.previous && change.revision > compactRevision) work.lookUp(change.previous, false);
  }
}

/** A member whose write does not fit finds out what a compaction would free. */
const weigh: Send = (world, work) => {
  const { machine } = world.member;
  seeChanges(world, work, machine.revision);
  let from = { revision: Math.max(1, machine.compactRevision), sub: 0 };
  world.member.inSteps(() => {
    const { next, isLast } = machine.sizes.reclaimable(from);
    from = next;
    return !isLast;
  });
  machine.sizes.stuckBytes();
};

/** A member finds out whether its keys are too large for replicas. */
const measure: Send = ({ member }, work) => {
  for (const version of member.newest.values()) if (!version.deleted) work.see(version, false);
  let from: Uint8Array = EMPTY_BYTES;
  member.inSteps(() => {
    const { next, isLast } = member.machine.sizes.live(from);
    from = next;
    return !isLast;
  });
};

const compact =
  (revisionOf: (world: World) => number): Send =>
  (world, work) => {
    const { member } = world;
    const revision = revisionOf(world);
    if (revision <= member.machine.compactRevision) return;
    seeChanges(world, work, revision);
    member.compact(revision);
    member.inSteps(() => member.machine.compactSlice());
  };

/** The previous values of a watch that begins at the compact revision are gone. */
const watchFromCompaction: Send = (world, work) => {
  const { events, compactRevision: revision } = world.member.machine;
  seeChanges(world, work, revision);
  for (const version of events.versionsFrom({ revision, sub: 0 })) {
    if (version.modRevision === revision) events.previous(version);
  }
};

const move: Send = ({ member }, work) => {
  const { machine } = member;
  for (const version of member.versions) work.see(version, true);
  member.inSteps(() => {
    machine.moveLargeValues(true);
    return machine.largeValues.areMoving;
  });
};

/** In this order: each compaction leaves another history to the work behind it. */
export const UPKEEP: readonly Request[] = [
  ['the size of the keys', 'measuring', measure],
  ['the weight of all history', 'weighing', weigh],
  ['the move of large values', 'move', move],
  ['a compaction of the past', 'compaction', compact(({ past }) => past)],
  ['the weight of the rest', 'weighing', weigh],
  ['a compaction of all history', 'compaction', compact(({ member }) => member.machine.revision)],
  ['the weight of no history', 'weighing', weigh],
  ['a watch from there', 'watch', watchFromCompaction],
];
