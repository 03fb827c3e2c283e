/** How the gateway serves gRPC-Web. Units are the last word of a name. */
export const grpcWebLimits = {
  /** Each unary call without a length allocates this for its first read. Most requests fit. */
  shortBodyBytes: 2 * 1024,
  /**
   * The gateway reads the requests of a stream that it refuses until they pause for this time. A
   * client that is still sending would get a reset, and each client waits so long for its status.
   */
  refusedStreamSilenceMs: 100,
  /**
   * The requests that the gateway collects while the member has not confirmed the earlier ones. It
   * then stops reading. About 2,000 keepalives fit, far fewer than a member lets wait.
   */
  requestWindowBytes: 32 * 1024,
  /**
   * A client may leave so much of the responses to earlier requests unread before its further
   * requests wait. So a client can send a few requests before it begins to read.
   */
  unreadResponseBytes: 64 * 1024,
  /**
   * The gateway pings the member at this interval, and gives a socket up that has missed one. The
   * platform answers a ping without waking the member.
   */
  relayPingMs: 25_000,
  /**
   * A keepalive has no deadline, so its client would wait for a stalled member until the lease has
   * ended. After this time the gateway probes the member, and after as much again it ends the
   * stream. A lease of 5 s, renewed after a third of that, then has time to reach another member.
   */
  keepAliveProbeMs: 1_000,
  /**
   * The platform gives a whole request 30 s of CPU time, and then cuts it without a status. So many
   * requests and frames take about 12 s. The stream then ends with a status, to be resumed.
   */
  relayedMessagesMax: 100_000,
} as const;
