import type { Profile } from '../sim/plan.ts';

type Hunts = { readonly [profile in Profile]?: readonly string[] };

/** Mutants of the core and the state machine, by the profile whose runs expose them. */
export const CORE_HUNTS: Hunts = {
  plain: [
    'commit-earlier-term-by-counting',
    'leader-counts-unpersisted',
    'ack-before-persist',
    'vote-before-persist',
    'vote-twice-in-term',
    'vote-ignores-log',
    'pre-vote-counts-as-vote',
    'pre-vote-changes-term',
    'read-without-round',
    'read-before-own-term-commit',
    'read-confirmed-by-old-round',
    'append-skips-conflict-check',
    'truncate-committed',
    'step-down-missing',
    'commit-beyond-match',
    'applied-index-apart',
    'dedup-missing',
    'compaction-drops-tombstone',
    'compaction-drops-latest',
    'apply-partial-txn',
    'txn-range-sees-compaction-progress',
    'answers-before-replay',
  ],
};

/** A wrong acknowledgement most often matters where two members are a majority. */
export const CORE_HUNTS_OF_THREE = ['epoch-ignored'] as const;

/**
 * These need a leader that is isolated with one follower while the others are a majority: clusters
 * of five.
 */
export const CORE_HUNTS_OF_FIVE = ['persisted-aba', 'install-stale-snapshot'] as const;

/** Mutants of the services on top of them. */
export const SERVICE_HUNTS: Hunts = {
  membership: [
    'conf-change-while-pending',
    'conf-change-before-own-term-commit',
    'removed-leader-counts-itself',
    'learner-counts-as-voter',
    'removed-id-returns',
    'conf-of-wrong-index',
  ],
  leases: [
    'keepalive-unconfirmed',
    'renew-while-ending',
    'term-binding-ignored',
    'lease-expiry-ignores-generation',
    'lease-revoked-in-pieces',
    'lease-reattach-duplicates',
  ],
  watches: [
    'watch-progress-early',
    'watch-starved',
    'watch-repeat-after-snapshot',
    'watch-future-gets-old',
    'watch-compact-boundary',
    'watch-split-revision',
  ],
  counters: [
    'idempotency-key-ignored',
    'forgotten-key-applied',
    'idempotency-keys-not-flushed',
    'idempotency-keys-not-in-snapshot',
    'late-first-attempt-applied',
    'repeat-has-new-revision',
  ],
  locks: ['lock-granted-blindly'],
  auth: ['auth-nested-unchecked', 'auth-previous-leaks', 'auth-revision-ignored'],
  v2: ['v2-picture-torn', 'v2-watch-lost-at-snapshot'],
};

/** Only a lone leader still leads after a long stall. */
export const LEASE_HUNTS_OF_ONE = ['lease-clock-behind-timers'] as const;
