/** gRPC status codes (google.rpc.Code). */
export const Code = {
  ok: 0,
  canceled: 1,
  unknown: 2,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  alreadyExists: 6,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  aborted: 10,
  outOfRange: 11,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
  dataLoss: 15,
  unauthenticated: 16,
} as const;
export type Code = (typeof Code)[keyof typeof Code];

/** The prefix of the error of a deployment that is not open to clients yet. */
export const CLOSED = 'edgetcd: this deployment is closed';

/** The prefix of the error of a cluster that gets more requests than its own limit allows. */
export const LIMITED = 'edgetcd: too many requests for this cluster';

/** etcd's error for a server under too much load. Each limit here adds its cause to it. */
export const TOO_MANY = 'etcdserver: too many requests';

/** The prefix of the one such error that the client reports at once: it rarely passes soon. */
export const WATCH_LIMIT = `${TOO_MANY}: this member has a limit of`;

/**
 * The errors whose text determines what the client library does next. They are separate from the
 * others, which would add two kilobytes to the library.
 */
export const CLIENT_ERRORS = {
  compacted: [Code.outOfRange, 'etcdserver: mvcc: required revision has been compacted'],
  floorNotReached: [
    Code.failedPrecondition,
    'edgetcd: the minimum revision is from another cluster or from before a restore: read without it',
  ],
  leaseNotFound: [Code.notFound, 'etcdserver: requested lease not found'],
  leaseExists: [Code.failedPrecondition, 'etcdserver: lease already exists'],
  noLeader: [Code.unavailable, 'etcdserver: no leader'],
  notCapable: [Code.unavailable, 'etcdserver: not capable'],
  learnerUnsupported: [Code.unavailable, 'etcdserver: rpc not supported for learner'],
  deadlineExceeded: [Code.deadlineExceeded, 'context deadline exceeded'],
  authNotEnabled: [Code.failedPrecondition, 'etcdserver: authentication is not enabled'],
  /** Also the response to a request without a token while authentication is on. */
  userEmpty: [Code.invalidArgument, 'etcdserver: user name is empty'],
  invalidAuthToken: [Code.unauthenticated, 'etcdserver: invalid auth token'],
  authOldRevision: [Code.invalidArgument, 'etcdserver: revision of auth store is old'],
  tooManyOperations: [Code.resourceExhausted, 'edgetcd: too many operations in one session'],
  unknownAction: [Code.invalidArgument, 'edgetcd: unknown action'],
  leaseProvided: [Code.invalidArgument, 'etcdserver: lease is provided'],
  timeout: [Code.unavailable, 'etcdserver: request timed out'],
  authFailed: [
    Code.invalidArgument,
    'etcdserver: authentication failed, invalid user ID or password',
  ],
  noPasswordUser: [
    Code.unknown,
    'auth: authentication failed, password was given for no password user',
  ],
  permissionDenied: [Code.permissionDenied, 'etcdserver: permission denied'],
  electionNoLeader: [Code.unknown, 'election: no leader'],
  electionNotLeader: [Code.unknown, 'election: not leader'],
  sessionExpired: [Code.unknown, 'mutex: session is expired'],
} as const satisfies Record<string, readonly [Code, string]>;

/** The command line and the console act on this error, but the library does not. */
export const TOO_LARGE = 'etcdserver: request is too large';

/** What the client adds to `userEmpty`. The command line has advice of its own. */
export const LOGIN_ADVICE =
  ': this client has no credentials. Pass the option auth, or give its service binding ' +
  'entrypoint = "EtcdService"';
