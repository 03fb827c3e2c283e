/** Limits of TLS in the Node process of a member or a proxy. Units are the last word of a name. */
export const tlsLimits = {
  /** A connection that has not completed its handshake by then is closed, as in etcd's peers. */
  handshakeMs: 10_000,
  /** A client with a wrong certificate retries at once, so the log repeats no warning sooner. */
  warningIntervalMs: 30_000,
  /** Different warnings in that time: a scan of the port must not fill the log or the memory. */
  warningsMax: 20,
  /** Of a subject in a warning. A stranger chooses it, and real ones are shorter. */
  shownNameCharsMax: 200,
  /** A file that could not be read is tried again this often, even if it has not changed. */
  rereadMs: 30_000,
  /** The second check of a chain compares all its certificates in pairs. Real ones have three. */
  chainLengthMax: 10,
  /** In the second check of a chain; the least that Node 24 accepts in the first. */
  rsaBitsMin: 2_048,
} as const;
