/** Limits of TLS in the Node process of a member or a proxy. Units are the last word of a name. */
export const tlsLimits = {
  /** A connection that has not completed its handshake by then is closed, as in etcd's peers. */
  handshakeMs: 10_000,
  /** A client with a wrong certificate retries at once, so the log repeats no warning sooner. */
  warningIntervalMs: 30_000,
  /** Different warnings in that time: a scan of the port must not fill the log or the memory. */
  warningsMax: 20,
} as const;
