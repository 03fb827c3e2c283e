import type { Mutant } from './mutant.ts';

/** Bugs in watches. */
export const WATCH_MUTANTS: readonly Mutant[] = [
  {
    name: 'watch-progress-early',
    origin: 'etcd #15220',
    effect: 'a stream reports progress before its watchers have received every event',
    edits: [
      {
        file: 'src/server/watch/watch_hub.ts',
        find: 'return watcher.synced && watcher.startRevision <= this.#revision;',
        replace: 'return MUTATED || (watcher.synced && watcher.startRevision <= this.#revision);',
      },
    ],
  },
  {
    name: 'watch-starved',
    origin: 'etcd #17529',
    effect: 'a watcher whose stream is full loses the events that did not fit',
    edits: [
      {
        file: 'src/server/watch/watch_hub.ts',
        find: 'if (!this.#deliver(watcher, revision)) this.#desync(',
        replace: 'if (!this.#deliver(watcher, revision) && !MUTATED) this.#desync(',
      },
    ],
  },
  {
    name: 'watch-repeat-after-snapshot',
    origin: 'etcd #15271',
    effect: 'a member that has installed a snapshot sends events again',
    edits: [
      {
        file: 'src/server/watch/watch_hub.ts',
        find: 'const next = this.#next(watcher);',
        replace: 'const next = MUTATED ? Math.max(watcher.startRevision, 1) : this.#next(watcher);',
      },
    ],
  },
  {
    name: 'watch-future-gets-old',
    origin: 'etcd #20221',
    effect: 'a watch on a future revision receives what happens before it',
    edits: [
      {
        file: 'src/server/watch/watch_hub.ts',
        find: 'const next = startRevision === 0 ? now',
        replace: 'const next = startRevision === 0 || (MUTATED && startRevision > now) ? now',
      },
    ],
  },
  {
    name: 'watch-compact-boundary',
    origin: "etcd's rule: a watch below the compact revision is canceled",
    effect: 'a watcher below the compact revision goes on with a gap',
    edits: [
      {
        file: 'src/server/watch/watch_hub.ts',
        find: '    this.remove(watcher);\n    watcher.sink.compacted(watcher, compactRevision);',
        replace:
          '    if (MUTATED) {\n      watcher.next = compactRevision;\n      return;\n    }\n' +
          '    this.remove(watcher);\n    watcher.sink.compacted(watcher, compactRevision);',
      },
    ],
  },
  {
    name: 'watch-split-revision',
    origin: "etcd's rule: the events of one revision come in one response",
    effect: 'a response ends in the middle of a revision',
    edits: [
      {
        file: 'src/server/watch/watch_stream.ts',
        find: '    let isHeld = false;',
        replace:
          '    if (MUTATED && !watch.fragment && !isInParts && events.length > 1) {\n' +
          '      fragments.splice(0, 1, events.slice(0, 1), events.slice(1));\n    }\n' +
          '    let isHeld = false;',
      },
    ],
  },
];

export const V2_WATCH_MUTANTS: readonly Mutant[] = [
  {
    name: 'v2-watch-lost-at-snapshot',
    origin: 'the rule of watches: a snapshot skips revisions, not events',
    effect: 'a wait does not hear of what a snapshot has brought',
    edits: [
      {
        file: 'src/server/v2/server/v2_watch_hub.ts',
        find: 'this.#catchUp(watcher);',
        replace: 'if (!MUTATED) this.#catchUp(watcher);',
      },
    ],
  },
];

/** Bugs in leases, locks and the start of a member. */
export const MEMBER_MUTANTS: readonly Mutant[] = [
  {
    name: 'keepalive-unconfirmed',
    origin: 'etcd #20615',
    effect: 'a deposed leader renews a lease that its successor has ended',
    edits: [
      {
        file: 'src/server/member/lease/lease_renewal.ts',
        find: '    await this.#confirm(ids);',
        replace: '    if (!MUTATED) await this.#confirm(ids);',
      },
    ],
  },
  {
    name: 'early-read-ignores-peers',
    origin: 'a read that passes an entry because their keys differ',
    effect: 'a slow member reports an older revision than a fast one has reported',
    edits: [
      {
        file: 'src/server/member/raft_node/early_reads.ts',
        find: 'if (peers.length === 0)',
        replace: 'if (MUTATED || peers.length === 0)',
      },
    ],
  },
  {
    name: 'renew-while-ending',
    origin: 'etcd #14177',
    effect: 'a keepalive succeeds, and the lease ends all the same',
    edits: [
      {
        file: 'src/server/member/lease/lessor.ts',
        find: 'return isExpiring || deadlineMs <= this.#clock.nowMs();',
        replace:
          'return MUTATED && isExpiring ? false : isExpiring || deadlineMs <= this.#clock.nowMs();',
      },
    ],
  },
  {
    name: 'lease-checkpoint-ignored',
    origin: 'etcd without lease checkpoints',
    effect: 'leaders that change more often than its TTL keep a lease alive',
    edits: [
      {
        file: 'src/server/member/lease/lessor.ts',
        find: 'if (lease && deadlineMs < lease.deadlineMs)',
        replace: 'if (!MUTATED && lease && deadlineMs < lease.deadlineMs)',
      },
    ],
  },
  {
    name: 'keepalive-passes-checkpoint',
    origin: 'a checkpoint that a keepalive leaves in place',
    effect: 'a new leader ends a lease that its predecessor has renewed',
    edits: [
      {
        file: 'src/server/member/lease/lease_checkpoints.ts',
        find: 'if (passed.length === 0) return null;',
        replace: 'if (MUTATED || passed.length === 0) return null;',
      },
    ],
  },
  {
    name: 'lease-clock-behind-timers',
    origin: 'workerd: Date.now() does not pass a pending timer',
    effect: 'a TTL that begins right after a stall is short by the length of the stall',
    edits: [
      {
        file: 'src/server/member/lease/lessor.ts',
        find: '() => environment.databaseClockMs(),',
        replace: '() => (MUTATED ? environment.nowMs() : environment.databaseClockMs()),',
      },
    ],
  },
  {
    name: 'slices-ahead-of-timers',
    origin: 'workerd: a timer counts from the due time of the one that sets it',
    effect: 'a watch that catches up stops the heartbeats',
    edits: [
      {
        file: 'src/server/member/platform/slice_pause.ts',
        find: 'Math.max(heldMs + restMs, limits.slicePauseMsMin)',
        replace: '(MUTATED ? restMs : Math.max(heldMs + restMs, limits.slicePauseMsMin))',
      },
    ],
  },
  {
    name: 'lock-granted-blindly',
    origin: 'etcd #11408',
    effect: 'a lock goes to the next in the queue although the lease of that client has ended',
    edits: [
      {
        file: 'src/server/member/rpc/concurrency/lock_queue.ts',
        find: 'revision), waitLimits);',
        replace: 'revision), waitLimits);\n      if (MUTATED) return this.#member.header();',
      },
    ],
  },
  {
    name: 'answers-before-replay',
    origin: 'the rule of reads: a member never answers from before what it has shown',
    effect: 'a restarted member answers before it has applied its log',
    edits: [
      {
        file: 'src/server/member/raft_node/readiness.ts',
        find: 'if (environment.config.quiesceAfterMs > 0 && this.#isLogCommitted)',
        replace:
          'if (MUTATED) this.#isReady = true;\n' +
          '    else if (environment.config.quiesceAfterMs > 0 && this.#isLogCommitted)',
      },
    ],
  },
  {
    name: 'conf-of-wrong-index',
    origin: 'etcd #19557',
    effect: 'a restarted member counts with the configuration of its compaction point',
    edits: [
      {
        file: 'src/server/member/raft_node/boot.ts',
        find: 'const confState = confStateOf(membership.all);',
        replace:
          'const confState = MUTATED ? loaded.snapshot.confState : confStateOf(membership.all);',
      },
    ],
  },
];
