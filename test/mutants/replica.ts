import type { Mutant } from './mutant.ts';

/** Bugs in replicas and their parents. */
export const REPLICA_MUTANTS: readonly Mutant[] = [
  {
    name: 'uncommitted-entry-fed',
    origin: 'Raft thesis §3.5: only committed entries are applied',
    effect: 'a parent feeds a replica its whole log',
    edits: [
      {
        file: 'src/server/member/feed/feed_source.ts',
        find: 'const lastIndex = machine.appliedIndex;',
        replace: 'const lastIndex = MUTATED ? disk.load().lastIndex : machine.appliedIndex;',
      },
    ],
  },
  {
    name: 'gap-accepted',
    origin: 'Raft thesis §3.5: entries continue the log',
    effect: 'a replica appends a push that begins after its last entry',
    edits: [
      {
        file: 'src/server/replica/replica_log.ts',
        find: '      if (row === null || after > appliedIndex) return;',
        replace:
          '      const gap = MUTATED ? Math.max(0, after - appliedIndex) : 0;\n      if (row === null || after - gap > appliedIndex) return;',
      },
      {
        file: 'src/server/replica/replica_log.ts',
        find: '.slice(appliedIndex - after);',
        replace:
          '.slice(appliedIndex - after + gap).map((entry) => ({ ...entry, index: entry.index - gap }));',
      },
    ],
  },
  {
    name: 'shown-before-durable',
    origin: 'Raft thesis §3.8: what a server shows survives its restart',
    effect: 'a replica applies entries before they are durable',
    edits: [
      {
        file: 'src/server/replica/replica_log.ts',
        find: 'await this.durable();\n      const applying',
        replace: 'if (!MUTATED) await this.durable();\n      const applying',
      },
    ],
  },
  {
    name: 'permissions-not-pushed',
    origin: 'a subscriber cannot ask for what it does not know of',
    effect: 'a parent pushes only changes of keys',
    edits: [
      {
        file: 'src/server/member/feed/pusher.ts',
        find: 'if (this.#permissions !== this.#currentPermissions)',
        replace: 'if (this.#permissions !== this.#currentPermissions && !MUTATED)',
      },
    ],
  },
  {
    name: 'subscription-in-memory',
    origin: 'a subscriber cannot ask for what it does not know of',
    effect: 'a replica forgets its subscribers when it is evicted',
    edits: [
      {
        file: 'src/server/replica/replica_source.ts',
        find: "    this.#environment.disk.saveValue('subscribers'",
        replace: "    if (!MUTATED) this.#environment.disk.saveValue('subscribers'",
      },
    ],
  },
  {
    name: 'last-push-lost',
    origin: 'a subscriber cannot ask for what it does not know of',
    effect: 'a leader falls asleep without an alarm for a push that has failed',
    edits: [
      {
        file: 'src/server/member/feed/pusher.ts',
        find: 'if (!this.#isPending) return null;',
        replace: 'if (!this.#isPending || MUTATED) return null;',
      },
    ],
  },
  {
    name: 'proofs-never-stop',
    origin: 'an idle cluster sleeps',
    effect: 'a replica renews its proof without readers',
    edits: [
      {
        file: 'src/server/replica/replica_node.ts',
        find: 'const untilMs = nowMs + replicaLimits.idleMs;',
        replace: 'const untilMs = MUTATED ? Infinity : nowMs + replicaLimits.idleMs;',
      },
      {
        file: 'src/server/replica/replica_node.ts',
        find: 'this.wake(replicaLimits.idleMs);',
        replace: 'this.wake(untilMs - nowMs);',
      },
    ],
  },
  {
    name: 'no-hysteresis',
    origin: 'a size that follows the load must settle',
    effect: 'the number of replicas falls as soon as the load does',
    edits: [
      {
        file: 'src/server/replica/pool_size.ts',
        find: '>= poolLimits.shrinkMs',
        replace: '>= (MUTATED ? 0 : poolLimits.shrinkMs)',
      },
    ],
  },
];
