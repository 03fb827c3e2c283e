const MiB = 1024 * 1024;

/** Limits of the replicas, which serve reads and watches outside Raft. */
export const replicaLimits = {
  /** EDGETCD_REPLICAS_MAX: 32,000 sockets in a location, and at most as many copies of the data. */
  perLocation: 8,
  /** The first replica of a location pushes each event to the others, with a call for each. */
  perLocationMax: 65,
  /** Of the live keys. Each replica is billed for a copy, and loads all of it at its first use. */
  storeBytesMax: 256 * MiB,
  /** A larger store measures its live keys after such a change in size, at a row for each key. */
  remeasureBytes: 32 * MiB,
  /** If they were too large, it measures them at most so often. */
  remeasureMs: 3_600_000,
  /** The log that a replica keeps for those that it feeds follows this quota: see disk.ts. */
  logQuotaBytes: 32 * MiB,
  /** The entries of one response or push, besides the first. */
  batchBytesMax: MiB,
  /** The pushes of a backlog that are in flight to one replica: 20 MB a second around the globe. */
  pushesMax: 6,
  /** How long such a push waits for the one that it has overtaken. */
  reorderMs: 1_000,
  /** A replica hands its watchers back if it knows of an entry for this long, and lacks it. */
  lagMsMax: 5_000,
  /** The timer of a replica that is awake, and the least time between two proofs in advance. */
  tickMs: 250,
  /** A replica renews its proof at this share of its readers' bound. Isolates use the rest. */
  renewalShare: 1 / 8,
  /** How long after its last read a replica renews its proof, and stays awake. */
  idleMs: 5_000,
  /** How long a replica stays awake after a push or a proof, so that a burst costs one flush. */
  awakeMs: 1_000,
  /** A replica opens a stream on a state of this age. Each watch then takes a proof of its own. */
  streamAgeMsMax: 1_000,
  /** Half of the platform's 16: gateways, pushes and the calls between members need the rest. */
  callDepthMax: 8,
  /** A parent may have to wake its cluster and to elect a leader, before it responds. */
  callTimeoutMs: 10_000,
  /** How long a replica without data waits after a refusal, before a request makes it ask again. */
  refusedMs: 2_000,
  /** How long a stream waits for the first snapshot, before the gateway takes it to a member. */
  loadWaitMs: 1_500,
  /** The snapshots that a parent keeps open. Each has a copy of the small tables in memory. */
  transfersMax: 4,
  /** A parent closes a snapshot whose reader is silent, because it holds compacted versions. */
  transferIdleMs: 10_000,
  /** The prefixes of a subscription. More become one shorter prefix, so that it rarely changes. */
  prefixesMax: 16,
  prefixBytesMax: 64,
  /** A subscriber gets other entries in one push, well before the parent compacts them. */
  pushEntries: 1_000,
  /** The same for large entries: a quarter of the smallest log (disk.ts). */
  backlogBytesMax: 1_000_000,
  /** A parent repeats a push after half the time that it has been due, within these bounds. */
  repeatMsMin: 500,
  repeatMsMax: 60 * 60_000,
  /** Longer pauses at most double, because a step of the clock looks like a long failure. */
  repeatMsFirstMax: 30_000,
} as const;
