import type { Mutant } from './mutant.ts';

/** Bugs in the holders of read leases, and in the wait for them. */
export const READ_LEASE_MUTANTS: readonly Mutant[] = [
  {
    name: 'refresh-keeps-lease',
    origin: 'Gray and Cheriton, Leases: only the server extends a lease',
    effect: 'a response without a read lease renews that of the entry',
    edits: [
      {
        file: 'src/server/gateway/members/read_cache.ts',
        find: '    if (known === undefined || replaces(',
        replace:
          '    if (MUTATED) entry.readLeaseMs ||= known?.readLeaseMs ?? 0;\n    if (known === undefined || replaces(',
      },
    ],
  },
  {
    name: 'seal-checked-when-proposed',
    origin: 'Gray and Cheriton, Leases: a write waits until every lease has ended',
    effect: 'a write passes if it follows the seal so closely that its member saw it open',
    edits: [
      {
        file: 'src/server/state/commands.ts',
        find: 'if (parts.seal.record !== NO_SEAL) parts',
        replace:
          'if (parts.seal.record !== NO_SEAL && !(MUTATED && parts.seal.record.generation >= index - 2)) parts',
      },
    ],
  },
  {
    name: 'wait-from-proposal',
    origin: 'Gray and Cheriton, Leases: a write waits until every lease has ended',
    effect: 'a member counts its wait from when the refused write was proposed',
    edits: [
      {
        file: 'src/server/member/read_lease/seal_keeper.ts',
        find: 'else if (error && this.#isClosing) this.#beginWait();',
        replace:
          'else if (error && this.#isClosing) this.#beginWait(MUTATED ? this.#environment.wallClockMs() - Number(command.timeMs) : 0);',
      },
      {
        file: 'src/server/member/read_lease/seal_keeper.ts',
        find: '#beginWait(): void {',
        replace: '#beginWait(pastMs = 0): void {',
      },
      {
        file: 'src/server/member/read_lease/seal_keeper.ts',
        find: 'readLeaseWaitMs(durationMs), ',
        replace: 'readLeaseWaitMs(durationMs) - pastMs, ',
      },
    ],
  },
  {
    name: 'wait-from-held-clock',
    origin: "workerd's clock does not pass a pending timer",
    effect: 'a timer alone ends the wait for read leases',
    edits: [
      {
        file: 'src/server/member/read_lease/lease_wait.ts',
        find: 'if (nowMs - startMs >= ms)',
        replace: 'if (nowMs - startMs >= ms || MUTATED)',
      },
    ],
  },
  {
    name: 'restore-does-not-wait',
    origin: 'Gray and Cheriton, Leases: a write waits until every lease has ended',
    effect: 'a restore replaces the keys while read leases last',
    edits: [
      {
        file: 'src/server/object/recovery/in_place_restore.ts',
        find: 'if (installs) await',
        replace: 'if (installs && !MUTATED) await',
      },
    ],
  },
  {
    name: 'deletion-does-not-wait',
    origin: 'Gray and Cheriton, Leases: a write waits until every lease has ended',
    effect: 'a cluster is deleted while read leases last',
    edits: [
      {
        file: 'src/server/object/clusters/named_cluster.ts',
        find: '    await readLeasesEnded;',
        replace: '    if (!MUTATED) await readLeasesEnded;',
      },
    ],
  },
  {
    name: 'kept-write-applied-twice',
    origin: 'Raft thesis §6.3: a command takes effect once',
    effect: 'a member proposes a kept write twice when the seal opens',
    edits: [
      {
        file: 'src/server/member/requests/raft_requests.ts',
        find: '      else proposeAgain(',
        replace: '      else for (let i = MUTATED ? 2 : 1; i > 0; i--) proposeAgain(',
      },
    ],
  },
  {
    name: 'sleeps-while-closing',
    origin: 'work with a time needs an alarm',
    effect: 'a cluster falls asleep without an alarm while its seal closes',
    edits: [
      {
        file: 'src/server/member/read_lease/seal_keeper.ts',
        find: 'if (!this.#isClosing) return null;',
        replace: 'if (!this.#isClosing || MUTATED) return null;',
      },
    ],
  },
];
