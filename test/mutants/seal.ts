import type { Mutant } from './mutant.ts';

/** Bugs in the state machine's part of read leases. */
export const SEAL_MUTANTS: readonly Mutant[] = [
  {
    name: 'seal-serves-while-closing',
    origin: 'Gray and Cheriton, Leases: no new lease is granted while a write waits',
    effect: 'a closing seal still gives read leases',
    edits: [
      {
        file: 'src/server/state/seal.ts',
        find: 'phase === SealPhase.SEALED && this.coversRange',
        replace:
          '(phase === SealPhase.SEALED || (MUTATED && phase === SealPhase.CLOSING)) && this.coversRange',
      },
    ],
  },
  {
    name: 'seal-covers-part',
    origin: 'Gray and Cheriton, Leases: a lease must cover all that is read',
    effect: 'a range gets a read lease if its first key is under a prefix',
    edits: [
      {
        file: 'src/server/state/seal.ts',
        find: 'isWithin(range, prefixRange(prefix))',
        replace: 'MUTATED ? hasPrefix(key, prefix) : isWithin(range, prefixRange(prefix))',
      },
    ],
  },
  {
    name: 'seal-opens-any-generation',
    origin: 'Gray and Cheriton, Leases: a write waits for every lease that is granted',
    effect: 'the wait for one seal opens a later one',
    edits: [
      {
        file: 'src/server/state/seal.ts',
        find: 'generation !== record.generation',
        replace: '(generation !== record.generation && !MUTATED)',
      },
    ],
  },
  {
    name: 'seal-first-change-only',
    origin: 'Gray and Cheriton, Leases: a write waits for the leases on all that it changes',
    effect: 'only the first key of a transaction or deletion is checked',
    edits: [
      {
        file: 'src/server/state/seal.ts',
        find: 'changes.filter(',
        replace: '(MUTATED ? changes.slice(0, 1) : changes).filter(',
      },
    ],
  },
  {
    name: 'seal-allows-lease',
    origin: 'Gray and Cheriton, Leases: every change must be able to wait',
    effect: 'a key under a prefix may get an etcd lease',
    edits: [
      {
        file: 'src/server/state/seal.ts',
        find: 'version.lease !== 0n',
        replace: 'version.lease !== 0n && !MUTATED',
      },
    ],
  },
  {
    name: 'seal-over-lease',
    origin: 'Gray and Cheriton, Leases: every change must be able to wait',
    effect: 'a prefix is declared over a key with an etcd lease',
    edits: [
      {
        file: 'src/server/state/seal_commands.ts',
        find: 'hasLeasedKey(run, added)',
        replace: 'hasLeasedKey(run, MUTATED ? [] : added)',
      },
    ],
  },
  {
    name: 'seal-changed-while-sealed',
    origin: 'Gray and Cheriton, Leases: a lease holds for its whole term',
    effect: 'prefixes and duration change without a wait',
    edits: [
      {
        file: 'src/server/state/seal_commands.ts',
        find: 'seal.checkOpen();',
        replace: 'if (!MUTATED) seal.checkOpen();',
      },
    ],
  },
  {
    name: 'seal-not-in-snapshot',
    origin: 'Gray and Cheriton, Leases: a server that recovers must honour its leases',
    effect: 'a snapshot lacks the seal',
    edits: [
      {
        file: 'src/server/state/store/store.ts',
        find: 'this.plainTables.map(',
        replace: "this.plainTables.filter(({ name }) => !MUTATED || name !== 'seal').map(",
      },
    ],
  },
];
