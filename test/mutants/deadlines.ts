import type { Mutant } from './mutant.ts';

/** Bugs in the deadlines of keys. */
export const DEADLINE_MUTANTS: readonly Mutant[] = [
  {
    name: 'read-shows-overdue',
    origin: 'a store whose only expiry is a background job',
    effect: 'a linearizable read does not wait for the expiry of its keys',
    edits: [
      {
        file: 'src/server/member/raft_node/key_expirer.ts',
        find: 'if (this.#node.machine.deadlines.count === 0)',
        replace: 'if (MUTATED || this.#node.machine.deadlines.count === 0)',
      },
    ],
  },
  {
    name: 'copy-shows-overdue',
    origin: 'Redis before 3.2: a replica returns keys that have expired',
    effect: 'a copy with a young proof answers without a check of the deadlines',
    edits: [
      {
        file: 'src/server/member/reads/copy_reads.ts',
        find: 'if (this.#reader.meetsOverdue(read.request))',
        replace: 'if (!MUTATED && this.#reader.meetsOverdue(read.request))',
      },
    ],
  },
  {
    name: 'overdue-checked-when-proposed',
    origin: 'a check against the state of the proposer, which may lag',
    effect: 'the state machine applies a command that meets an overdue key',
    edits: [
      {
        file: 'src/server/state/commands.ts',
        find: 'if (overdueFor(',
        replace: 'if (!MUTATED && overdueFor(',
      },
    ],
  },
  {
    name: 'deadline-outlives-put',
    origin: 'an index that is not updated with its keys',
    effect: 'the deadline of a replaced version deletes the key',
    edits: [
      {
        file: 'src/server/state/lease.ts',
        find: 'if (from !== 0n) this.detach(',
        replace:
          'if (from !== 0n && !(MUTATED && to !== 0n && this.deadlines.get(from))) this.detach(',
      },
    ],
  },
  {
    name: 'deadlines-torn-in-snapshot',
    origin: 'a snapshot that reads a table while it changes',
    effect: 'a snapshot has the deadlines of a later state than its keys',
    edits: [
      {
        file: 'src/server/state/snapshot_overlay.ts',
        find: 'const range = unread.get(table);',
        replace: "const range = MUTATED && table === 'deadline' ? undefined : unread.get(table);",
      },
    ],
  },
  {
    name: 'sleeps-through-sweep',
    origin: 'a timer in memory, which an eviction ends',
    effect: 'a sleeping cluster sets no alarm for overdue keys',
    edits: [
      {
        file: 'src/server/member/rpc/expiry_task.ts',
        find: 'nextMs: () => this.#firstMs,',
        replace: 'nextMs: (isExact) => (MUTATED && isExact ? null : this.#firstMs),',
      },
    ],
  },
];
