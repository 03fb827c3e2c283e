/**
 * The faults and events that a run can produce. Each is counted, because a fault that never takes
 * effect tests nothing.
 */
export const COVERAGE_KINDS = [
  'messagesLost',
  'responsesLost',
  'messagesDuplicated',
  'messagesOvertaken',
  'partitionsSymmetric',
  'partitionsOneWay',
  'partitionsPartial',
  'messagesCut',
  'crashes',
  'crashesInsideTurn',
  'eventsInsideAnEntry',
  'eventsInAFullDatabase',
  'readsInsideAnEntry',
  'crashesLosingTransactions',
  'crashesOfWholeCluster',
  'transactionsDurableButUnconfirmed',
  'syncFailures',
  'pauses',
  'instancesSuperseded',
  'messagesToSuperseded',
  'zombiesThatSent',
  'zombiesThatReachedStorage',
  'zombiesUnfenced',
  'messagesOfUnfencedZombies',
  'messagesOfSlowKinds',
  'slowDisks',
  'stalls',
  'stallsEndedByReset',
  'lateAlarms',
  'commitsByFollowers',
  'longTails',
  'wallClockJumps',
  'elections',
  'leadersDeposed',
  'readsAtStaleLeaders',
  'transfersRequested',
  'conflictingEntriesTruncated',
  'logCompactions',
  'snapshotsSent',
  'snapshotsInstalled',
  'snapshotTransfersFailed',
  'duplicateCommandsDropped',
  'commandsForwarded',
  'storeCompactions',
  'compactedReads',
  'txnsSucceeded',
  'txnsFailed',
  'leasesRevoked',
  'leasesRenewed',
  'rightsChanged',
  'requestsDenied',
  'requestsOfOldRevision',
  'locksGranted',
  'repeatsRecognized',
  'repeatsApplied',
  'repeatsRefused',
  'racesLostByRead',
  'leasesExpired',
  'expiriesVoid',
  'watchesCreated',
  'watchesInFuture',
  'watchesResumed',
  'watchesCanceled',
  'watchesCompacted',
  'watchEvents',
  'watchEventsOfSlowReaders',
  'watchProgress',
  'watchStreamsLost',
  'watchStreamsHibernated',
  'revisionInfosCompared',
  'treeChanges',
  'treeRefusals',
  'treeExpiries',
  'treeReads',
  'treeEvents',
  'linearizableReads',
  'serializableReads',
  'readsRefused',
  'requestsHeld',
  'writesAcknowledged',
  'writesUnknown',
  'configurationsChanged',
  'learnersAdded',
  'learnersPromoted',
  'votersAdded',
  'membersRemoved',
  'leadersRemoved',
  'removedIdsTried',
  'removedMembersRefused',
  'disksLost',
  'rebuildsCompared',
  'quiesced',
  'eventsInARest',
] as const;

/** Those that only the profile `edge` produces. */
export const EDGE_KINDS = [
  'readsFrom member',
  'readsFrom replica',
  'readsFrom isolate',
  'readsFrom stale',
  'leasedReadsFrom member',
  'leasedReadsFrom replica',
  'leasedReadsFrom isolate',
  'nearReadsDenied',
  'floorsNotReached',
  'writesSealed',
  'sealsOpened',
  'replicaSnapshots',
  'replicaPushes',
  'replicasHibernated',
  'watchesRevoked',
  'resetsInSleep',
] as const;

/** Those that the profile `resets` must produce. */
export const RESET_KINDS = ['leaseCheckpoints', 'leaseCheckpointsRemoved'] as const;

/** Those that only the profile `deadlines` produces. */
export const DEADLINE_KINDS = [
  'deadlinesSet',
  'keysExpired',
  'writesOverdue',
  'deadlinesRenewed',
] as const;

/** Those that the profile `sleep` must produce. */
export const SLEEP_KINDS = [
  'evictions',
  'evictionsInARest',
  'readsInSleep',
  'earlyVoteRequests',
  'leadersLostInARest',
] as const;

const ALL_KINDS = [
  ...COVERAGE_KINDS,
  ...EDGE_KINDS,
  ...RESET_KINDS,
  ...DEADLINE_KINDS,
  ...SLEEP_KINDS,
];
export type CoverageKind = (typeof ALL_KINDS)[number];

/** Counts by kind, summed over runs. */
export class Coverage {
  readonly #counts = new Map<CoverageKind, number>();

  add(kind: CoverageKind, by = 1): void {
    this.#counts.set(kind, (this.#counts.get(kind) ?? 0) + by);
  }

  of(kind: CoverageKind): number {
    return this.#counts.get(kind) ?? 0;
  }

  merge(other: Coverage): void {
    for (const kind of ALL_KINDS) this.add(kind, other.of(kind));
  }

  /** Those of the kinds that never happened. */
  missing(kinds: readonly CoverageKind[]): CoverageKind[] {
    return kinds.filter((kind) => this.of(kind) === 0);
  }

  table(): string {
    return ALL_KINDS.map((kind) => `${kind.padEnd(36)}${this.of(kind)}`).join('\n');
  }
}
