import type { Mutant } from './mutant.ts';

const origin = 'the platform ends an event after 30 s of CPU time, and an isolate at 128 MB';

function mutant(name: string, effect: string, file: string, find: string, replace: string): Mutant {
  return { name, origin, effect, edits: [{ file: `src/server/${file}`, find, replace }] };
}

/** Work that grows with the store, and faults of the slices that bound it. */
export const SIZE_MUTANTS: readonly Mutant[] = [
  mutant(
    'compaction-from-the-start',
    'a compaction reads the keys that have not changed',
    'state/mvcc/compaction.ts',
    'Math.max(0, this.#mvcc.compactedRevision)',
    'MUTATED ? 0 : Math.max(0, this.#mvcc.compactedRevision)',
  ),
  mutant(
    'compaction-in-one-event',
    'a compaction never pauses',
    'state/mvcc/compaction.ts',
    '!this.#store.budget.isSpent);',
    '(MUTATED || !this.#store.budget.isSpent));',
  ),
  mutant(
    'deletion-in-one-event',
    'a deletion never pauses',
    'state/mvcc/deletion.ts',
    'next !== null && run.mustPause',
    'next !== null && run.mustPause && !MUTATED',
  ),
  mutant(
    'deletion-needs-room',
    'a full database keeps its table of tombstones',
    'state/state_machine.ts',
    'this.space().isFull &&',
    'this.space().isFull && !MUTATED &&',
  ),
  mutant(
    'scan-in-one-event',
    'a range never pauses',
    'state/mvcc/scan.ts',
    'return mvcc.budget.isSpent;',
    'return mvcc.budget.isSpent && !MUTATED;',
  ),
  mutant(
    'snapshot-copies-tables',
    'a snapshot reads the table of leases at once',
    'state/mvcc/snapshot_rows.ts',
    'yield* overlay.rows();',
    'yield* MUTATED ? [...overlay.rows()] : overlay.rows();',
  ),
  mutant(
    'small-keys-take-no-room',
    'a response may have any number of keys',
    'state/mvcc/response_room.ts',
    'this.#keys += keys;',
    'if (!MUTATED) this.#keys += keys;',
  ),
  mutant(
    'no-dry-run',
    'a long command fails after it has written rows',
    'state/long_command.ts',
    'if (!run.isResumed)',
    'if (!run.isResumed && !MUTATED)',
  ),
  mutant(
    'half-a-deletion-is-read',
    'a read sees the first slices of a command',
    'state/mvcc/mvcc.ts',
    '{ currentRevision: this.#revision,',
    '{ currentRevision: MUTATED ? this.currentRevision : this.#revision,',
  ),
  mutant(
    'timeouts-run-in-a-long-entry',
    'a large deletion times out, and leases expire behind it',
    'member/raft_node/applier.ts',
    'nowMs + limits.stallGraceMs',
    'MUTATED ? Infinity : nowMs + limits.stallGraceMs',
  ),
  mutant(
    'restore-applies-the-log',
    "the operator's request for the status applies entries",
    'object/member/member_lifecycle.ts',
    'if (!isHeld || ',
    'if (!isHeld || MUTATED || ',
  ),
  mutant(
    'v2-directories-expire-together',
    'one command removes a hundred large directories',
    'state/v2/node_tree.ts',
    '&& !this.isEmpty(path)',
    '&& !this.isEmpty(path) && !MUTATED',
  ),
];
