/**
 * What a member does only when all members can: a command, a change to what a command does, or a
 * message to another member. Each feature has the level of the first release that knows it, and a
 * release with new features has a higher level than every build before it.
 *
 * The leader raises the level of the cluster when the releases of all members have reached it
 * (member/maintenance/version_monitor.ts), and a rollback has become unlikely (feature_delay.ts).
 * The level is a part of the replicated state, so all members change their behaviour at the same
 * entry. docs/internals/development.md says how to add a feature.
 */
const FEATURES = {
  /** A put looks for its lease before its key, like etcd. It only matters if both are missing. */
  leaseBeforeKey: 1,
  /** A byte order mark at the start of a string in a command is a part of the string. */
  byteOrderMark: 1,
  /** The fields `key_utf8`, `value_utf8` … and `prefix` in JSON: see calls/text_fields.ts. */
  textFields: 1,
  /** The message `lossNotice`, which tells a peer that it has lost data. */
  lossNotice: 1,
  /** The table `revision`, with the time and the user of each revision. */
  revisionInfo: 1,
  /** The table `value`. Members do not send it, but earlier releases cannot open it. */
  largeValues: 1,
  /** A large frame crosses a socket between members in pieces: see transport/peer_socket.ts. */
  framePieces: 2,
  /** A transaction whose puts keep too many values by `ignore_value` fails: see memory.ts. */
  keptValuesLimit: 2,
  /** The command `increment`, also as an operation of a transaction. */
  increment: 3,
  /** A write with an idempotency key takes effect once: see state/idempotency. */
  idempotencyKeys: 3,
  /**
   * Permissions may name the subject of a token, and the history shows it: see api/auth/subject.ts.
   */
  subjects: 3,
  /** The commands for read leases, and the table `seal`: see state/seal.ts. */
  readLeases: 4,
  /** Members feed replicas, and keep the table `subscription`: see state/subscriptions.ts. */
  replicas: 4,
  /** A peer URL may carry the plan of a move: see api/placement/move_plan.ts. */
  moves: 4,
  /** The API of etcd 3.7. Only the version that a cluster reports waits for it. */
  etcd37: 5,
  /** In a named cluster, each user of the deployment has idempotency keys of its own. */
  sponsorKeys: 5,
  /** The command `leaseCheckpoint`: see member/lease/lease_checkpoints.ts. */
  leaseCheckpoints: 5,
  /** A TTL is a deadline of its key, in the table `deadline`: see state/deadlines. */
  deadlines: 5,
  /** The messages by which a read leaves the cluster asleep: see raft/quorum_read.ts. */
  quorumReads: 5,
  /** A version records that its lease id is a deadline: see state/mvcc/version_codec.ts. */
  versionDeadlines: 6,
  /** Overdue keys are deleted under the alarm CORRUPT, because reads wait for that. */
  expiryWhenCorrupt: 6,
  /** A downgrade returns to the level that the cluster had before: see state/level_change.ts. */
  formerLevel: 6,
  /** The table `auth` has the numbers of users and roles. */
  authCounts: 6,
  /** The message `wake`: see raft/message.ts. */
  wakeNotice: 6,
  /** The record knows a write to /v3/keys by its HTTP request: see gateway/keys/keyed_write.ts. */
  writeIdentity: 6,
  /** An increment with `ensure_ttl` sets the missing deadline of a key that exists. */
  ensureTtl: 6,
  /** A downgrade inside the delay names the level that it keeps: see state/level_change.ts. */
  heldLevel: 7,
  /** A member writes no row that its log implies: see storage/node_records.ts. */
  impliedRecords: 7,
} as const;

export type Feature = keyof typeof FEATURES;

/** The level of this release. */
export const FEATURE_LEVEL = Math.max(...Object.values(FEATURES));

/** The levels of earlier releases. Builds between two releases may have others. */
const RELEASED_LEVELS = [0, 1, 4, 5, 6, 7];

/** A cluster stays at this level or a later one until the delay ends. Older ones rise to it. */
export const HELD_LEVEL_MIN = 4;

/** The level of the release before, which all later builds know too. */
export function levelBefore(level: number): number {
  return RELEASED_LEVELS.findLast((released) => released < level) ?? 0;
}

/**
 * The level to which a cluster may rise while a rollback must stay possible.
 * @param minLevel no release below this level will run the deployment again
 */
export function heldLevel(minLevel: number): number {
  return Math.min(FEATURE_LEVEL, Math.max(minLevel, HELD_LEVEL_MIN));
}

export function levelOf(feature: Feature): number {
  return FEATURES[feature];
}

/** Whether members may use the feature in a cluster of that level. */
export function isEnabled(feature: Feature, level: number): boolean {
  return level >= FEATURES[feature];
}
