const HOUR_MS = 3_600_000;

/** How many replicas a location has, and how gateways and clients use them. */
export const poolLimits = {
  /** For each replica: half of what one object can serve, so that the next one has time to load. */
  callsPerSecond: 500,
  /** For each replica, which may have 4,096 sessions. Each further watch of one counts too. */
  sockets: 4_000,
  /** The streams of a replica: its sockets may add watches after it has become full. */
  streams: 6_000,
  /** Two thirds of the streams that a named cluster may have in one object. */
  namedSockets: 680,
  /** The number falls when fewer replicas would have had at most this share of those limits... */
  shrinkShare: 0.5,
  /** ...for this long. All clients have returned by then, after a deploy has closed the sockets. */
  shrinkMs: 60_000,
  /** The first replica asks the others for their load at most this often: under load, and else. */
  busyCensusMs: 1_000,
  censusMs: 30_000,
  /** How long a replica waits for another one of its location. */
  replyMs: 2_000,
  /** A replica without requests and sockets deletes its data after this time. */
  unusedMs: 24 * HOUR_MS,
  /** A replica records its last use this often, because that takes a row and moves the alarm. */
  recordUseMs: HOUR_MS,
  /** A gateway turns to the members after this time. A replica may load or ask them meanwhile. */
  patienceMs: 4_000,
  /** The replicas that a gateway tries for one request. */
  attempts: 3,
  /** How long a gateway avoids a replica that has refused, and one that has not responded. */
  refusedMs: 1_000,
  silentMs: 10_000,
  /** Clients that have lost their sockets return over so long a time for each, and at most. */
  reconnectMsEach: 25,
  reconnectMsMax: 10_000,
} as const;
