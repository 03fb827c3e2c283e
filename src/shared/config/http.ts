/** Limits of the ports in Node. Units are the last word of a name. */
export const httpLimits = {
  /**
   * WebSockets to the member for clients' writes, and as many for their reads. The calls of one
   * frame get their responses in one frame, so a single socket would leave the member idle in
   * between.
   */
  links: 2,
  /** Another WebSocket is opened when each has this many calls in flight. */
  callsPerLink: 16,
  /** How long calls wait for a new WebSocket before they are sent as plain requests. */
  welcomeMs: 250,
  /**
   * Beyond this many WebSockets, the calls with further tokens are sent as plain requests: a script
   * that logs in for each call must not use up the member's sessions.
   */
  sessionsMax: 256,
  /** The longest token of a call by WebSocket, with which the member keeps it. */
  tokenCharsMax: 1_024,
  /** The longest body of a call by WebSocket. A longer one would delay the calls beside it. */
  callBytesMax: 64 * 1024,
  /** How long such a body may arrive after its head, before the call is sent as a plain request. */
  callBodyMs: 250,
  /** With this many requests that wait for earlier ones, a connection is not read any further. */
  pipelinedMax: 16,
  /** How long a new connection may take to send the bytes that reveal its protocol. */
  firstBytesMs: 60_000,
  /** The silence after which the operating system probes the other end of a connection. */
  keepAliveMs: 30_000,
  /** Idle connections kept to one member, as in etcd's proxy. */
  idleConnectionsMax: 128,
  /** A request line with its headers: the same limit as in the member's runtime. */
  headBytesMax: 128 * 1024,
  /** A silent client must have sent a complete request head within this time. */
  headMs: 15_000,
  /** How long a client's connection may stay open without a request. */
  idleClientMs: 120_000,
  /**
   * How long a connection to the member may stay idle. The member closes its end after 5 s, and no
   * request must coincide with that.
   */
  idleMemberMs: 4_000,
  /** How long a client has to read an error before its connection is closed. */
  goodbyeMs: 1_000,
} as const;
