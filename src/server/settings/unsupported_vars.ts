import { type FlagSection, nearest, variableOf } from '../../shared/lib/flags.ts';
import { isQuoted, parseBoolean } from '../../shared/lib/values.ts';
import { MEMBERSHIP_FLAGS, SHARED_FLAGS } from './flag_table.ts';

const TLS = 'a deployment has its TLS from the platform; npm run member obeys it';

/**
 * etcd's variables with a single valid value here. The member rejects any other value instead of
 * ignoring a setting that its operator relies on. The reason completes "NAME must be VALUE here:
 * …".
 */
export const FIXED_VALUES: Readonly<Record<string, readonly [value: string, reason: string]>> = {
  ETCD_AUTO_TLS: ['false', TLS],
  ETCD_CA_FILE: ['', TLS],
  ETCD_CERT_FILE: ['', TLS],
  ETCD_CLIENT_CERT_ALLOWED_HOSTNAME: ['', TLS],
  ETCD_CLIENT_CERT_AUTH: ['false', TLS],
  ETCD_CLIENT_CERT_FILE: ['', TLS],
  ETCD_CLIENT_CRL_FILE: ['', TLS],
  ETCD_CLIENT_KEY_FILE: ['', TLS],
  ETCD_CONFIG_FILE: ['', 'a deployment has variables only; npm run member reads a file'],
  ETCD_DISCOVERY_CACERT: ['', TLS],
  ETCD_DISCOVERY_CERT: ['', TLS],
  ETCD_DISCOVERY_KEY: ['', TLS],
  ETCD_DISCOVERY_PROXY: ['', 'a member connects to the discovery service itself'],
  ETCD_ENABLE_GRPC_GATEWAY: ['true', 'the gateway is what a member serves'],
  ETCD_EXPERIMENTAL_ENABLE_V2V3: ['', 'the keys of v2 are not those of v3'],
  ETCD_EXPERIMENTAL_MAX_LEARNERS: ['1', 'all members must agree on it'],
  ETCD_FORCE_NEW_CLUSTER: [
    'false',
    'only npm run member obeys it: save a snapshot, and restore it',
  ],
  ETCD_KEY_FILE: ['', TLS],
  ETCD_LISTEN_CLIENT_HTTP_URLS: ['', 'a deployment has one URL; npm run member obeys it'],
  ETCD_LISTEN_METRICS_URLS: ['', 'a deployment has one URL; npm run member obeys it'],
  ETCD_MAX_LEARNERS: ['1', 'all members must agree on it'],
  ETCD_PEER_AUTO_TLS: ['false', TLS],
  ETCD_PEER_CA_FILE: ['', TLS],
  ETCD_PEER_CERT_ALLOWED_CN: ['', TLS],
  ETCD_PEER_CERT_ALLOWED_HOSTNAME: ['', TLS],
  ETCD_PEER_CERT_FILE: ['', TLS],
  ETCD_PEER_CLIENT_CERT_AUTH: ['false', TLS],
  ETCD_PEER_CLIENT_CERT_FILE: ['', TLS],
  ETCD_PEER_CLIENT_KEY_FILE: ['', TLS],
  ETCD_PEER_CRL_FILE: ['', TLS],
  ETCD_PEER_KEY_FILE: ['', TLS],
  ETCD_PEER_TRUSTED_CA_FILE: ['', TLS],
  ETCD_PROXY: ['off', 'a proxy is started by npm run proxy or npm run member'],
  ETCD_TRUSTED_CA_FILE: ['', TLS],
  ETCD_UNSAFE_NO_FSYNC: ['false', 'nothing is acknowledged before it is durable'],
};

const DISCOVERY = 'a request to a discovery service has five seconds, and is repeated';
const LEASES = 'leases always have durable checkpoints';
const TRACES = 'the platform traces requests';
const BATCHES = 'rows are written when enough has gathered';
const SLICES = 'a slice of a compaction has a fixed size';
const COMPARED = 'ETCD_CORRUPT_CHECK_TIME says when members are compared';
const SQLITE = 'the database is SQLite';
const GIVES_BACK = 'the database gives back what is freed';
const LINES = 'lines go to the standard output, or to the platform';
const MEMORY = 'the platform gives an object its memory';
const CONNECTIONS = 'the platform keeps connections';
const PROXY = 'npm run proxy obeys it';
const SOCKETS = 'the runtime opens the sockets';

/** etcd's variables without effect here. A member that finds one logs the reason. */
export const NO_EFFECT: Readonly<Record<string, string>> = {
  ETCD_BACKEND_BATCH_INTERVAL: BATCHES,
  ETCD_BACKEND_BATCH_LIMIT: BATCHES,
  ETCD_BACKEND_BBOLT_FREELIST_TYPE: SQLITE,
  ETCD_BCRYPT_COST: 'passwords are not hashed by bcrypt',
  ETCD_BOOTSTRAP_DEFRAG_THRESHOLD_MEGABYTES: GIVES_BACK,
  ETCD_CIPHER_SUITES: TLS,
  ETCD_COMPACTION_BATCH_LIMIT: SLICES,
  ETCD_COMPACTION_SLEEP_INTERVAL: SLICES,
  ETCD_COMPACT_HASH_CHECK_TIME: COMPARED,
  ETCD_DATA_DIR: 'the object has its data; npm run member obeys it',
  ETCD_DEBUG: 'ETCD_LOG_LEVEL says what is logged',
  ETCD_DISCOVERY_DIAL_TIMEOUT: DISCOVERY,
  ETCD_DISCOVERY_FALLBACK: 'a member that finds its cluster full exits; npm run proxy is a proxy',
  ETCD_DISCOVERY_INSECURE_SKIP_TLS_VERIFY: TLS,
  ETCD_DISCOVERY_KEEPALIVE_TIME: DISCOVERY,
  ETCD_DISCOVERY_KEEPALIVE_TIMEOUT: DISCOVERY,
  ETCD_DISCOVERY_REQUEST_TIMEOUT: DISCOVERY,
  ETCD_DISTRIBUTED_TRACING_ADDRESS: TRACES,
  ETCD_DISTRIBUTED_TRACING_INSTANCE_ID: TRACES,
  ETCD_DISTRIBUTED_TRACING_SAMPLING_RATE: TRACES,
  ETCD_DISTRIBUTED_TRACING_SERVICE_NAME: TRACES,
  ETCD_DOWNGRADE_CHECK_TIME: 'a version is agreed on when members say theirs',
  ETCD_ENABLE_DISTRIBUTED_TRACING: TRACES,
  ETCD_ENABLE_LOG_ROTATION: LINES,
  ETCD_ENABLE_PPROF: 'the platform has no such profiles',
  ETCD_EXPERIMENTAL_BACKEND_BBOLT_FREELIST_TYPE: SQLITE,
  ETCD_EXPERIMENTAL_BOOTSTRAP_DEFRAG_THRESHOLD_MEGABYTES: GIVES_BACK,
  ETCD_EXPERIMENTAL_COMPACTION_BATCH_LIMIT: SLICES,
  ETCD_EXPERIMENTAL_COMPACTION_SLEEP_INTERVAL: SLICES,
  ETCD_EXPERIMENTAL_COMPACT_HASH_CHECK_ENABLED: COMPARED,
  ETCD_EXPERIMENTAL_COMPACT_HASH_CHECK_TIME: COMPARED,
  ETCD_EXPERIMENTAL_DISTRIBUTED_TRACING_ADDRESS: TRACES,
  ETCD_EXPERIMENTAL_DISTRIBUTED_TRACING_INSTANCE_ID: TRACES,
  ETCD_EXPERIMENTAL_DISTRIBUTED_TRACING_SAMPLING_RATE: TRACES,
  ETCD_EXPERIMENTAL_DISTRIBUTED_TRACING_SERVICE_NAME: TRACES,
  ETCD_EXPERIMENTAL_DOWNGRADE_CHECK_TIME: 'a version is agreed on when members say theirs',
  ETCD_EXPERIMENTAL_ENABLE_DISTRIBUTED_TRACING: TRACES,
  ETCD_EXPERIMENTAL_ENABLE_LEASE_CHECKPOINT: LEASES,
  ETCD_EXPERIMENTAL_ENABLE_LEASE_CHECKPOINT_PERSIST: LEASES,
  ETCD_EXPERIMENTAL_MEMORY_MLOCK: MEMORY,
  ETCD_EXPERIMENTAL_PEER_SKIP_CLIENT_SAN_VERIFICATION: TLS,
  ETCD_EXPERIMENTAL_STOP_GRPC_SERVICE_ON_DEFRAG: 'defragmenting stops nothing',
  ETCD_EXPERIMENTAL_TXN_MODE_WRITE_WITH_SHARED_BUFFER: SQLITE,
  ETCD_GRPC_KEEPALIVE_INTERVAL: CONNECTIONS,
  ETCD_GRPC_KEEPALIVE_MIN_TIME: CONNECTIONS,
  ETCD_GRPC_KEEPALIVE_TIMEOUT: CONNECTIONS,
  ETCD_INITIAL_ELECTION_TICK_ADVANCE: 'a first election never waits for several timeouts',
  ETCD_LISTEN_CLIENT_URLS: 'the deployment has its URL from the platform; npm run member obeys it',
  ETCD_LISTEN_PEER_URLS: 'the deployment has its URL from the platform; npm run member obeys it',
  ETCD_LOGGER: LINES,
  ETCD_LOG_FORMAT: LINES,
  ETCD_LOG_OUTPUT: LINES,
  ETCD_LOG_OUTPUTS: LINES,
  ETCD_LOG_PACKAGE_LEVELS: 'ETCD_LOG_LEVEL says what is logged',
  ETCD_LOG_ROTATION_CONFIG_JSON: LINES,
  ETCD_MAX_SNAPSHOTS: 'no files of snapshots are kept',
  ETCD_MAX_WALS: 'the log is a table',
  ETCD_MEMORY_MLOCK: MEMORY,
  ETCD_NEXT_CLUSTER_VERSION_COMPATIBLE: 'a version is agreed on when members say theirs',
  ETCD_PEER_SKIP_CLIENT_SAN_VERIFICATION: TLS,
  ETCD_PRE_VOTE: 'an election after a timeout always begins with a pre-vote',
  ETCD_PROXY_DIAL_TIMEOUT: PROXY,
  ETCD_PROXY_FAILURE_WAIT: PROXY,
  ETCD_PROXY_READ_TIMEOUT: PROXY,
  ETCD_PROXY_REFRESH_INTERVAL: PROXY,
  ETCD_PROXY_WRITE_TIMEOUT: PROXY,
  ETCD_RAFT_READ_TIMEOUT: CONNECTIONS,
  ETCD_RAFT_WRITE_TIMEOUT: CONNECTIONS,
  ETCD_SELF_SIGNED_CERT_VALIDITY: TLS,
  ETCD_SOCKET_REUSE_ADDRESS: SOCKETS,
  ETCD_SOCKET_REUSE_PORT: SOCKETS,
  ETCD_TLS_MAX_VERSION: TLS,
  ETCD_TLS_MIN_VERSION: TLS,
  ETCD_UNSUPPORTED_ARCH: 'the platform has its own processors',
  ETCD_V2_DEPRECATION: 'the v2 API stays; ETCD_ENABLE_V2 says whether it is served',
  ETCD_VERIFY: 'invariants are always checked',
  ETCD_WAL_DIR: 'the log is a table',
};

/** Variables without a flag: a secret, which other users of the machine could see, and hints. */
export const VARIABLES_ONLY: readonly string[] = ['ETCD_ROOT_PASSWORD', 'ETCD_LOCATION_HINTS'];

/** The variables of etcd that members or the gateway support. */
export const OBEYED: ReadonlySet<string> = new Set([
  ...variablesOf([...MEMBERSHIP_FLAGS, ...SHARED_FLAGS]),
  ...VARIABLES_ONLY,
]);

/** The variables of edgetcd that members or the gateway read. */
export const OWN_VARIABLES: readonly string[] =
  `ACCESS_LOG BACKUP_INTERVAL BACKUP_RETENTION BINDING_ROLES
  CERTIFICATE_KEY CLUSTER CLUSTERS CLUSTERS_URL CLUSTER_KEY CLUSTER_TEMPLATE DEVELOPMENT
  DISCOVERY_SECRET DISCOVERY_SERVICE DISCOVERY_TTL DISCOVERY_URL DNS_OVER_HTTPS FEATURE_DELAY
  GUEST_LEASE_PERCENT IDENTITY_CLUSTER JURISDICTION KV_FROM KV_TO LOOPBACK_ONLY METRICS_TOKEN
  MIN_FEATURE_LEVEL OPERATOR_TOKEN QUIESCE_AFTER RECLAIM_SPACE REPLICAS REPLICAS_MAX RESTORE
  SELF_HOSTED SHARED_BATCHES STREAM_HEARTBEATS STREAM_PROBES VERSION_INDEX_BYTES WORKER_LOCATION`
    .split(/\s+/)
    .map((name) => `EDGETCD_${name}`);

/** The variables of the commands, which a local member inherits from their environment. */
const OF_COMMANDS: readonly string[] =
  'CACHE_DIR CONDITIONS DNS_SERVERS FENCING_TOKEN FILE NAMED_CLUSTER PROFILE TOKEN V8_FLAGS'
    .split(' ')
    .map((name) => `EDGETCD_${name}`);

const PREFIX = /^(ETCD|EDGETCD)_/;

/** The boolean variables without effect, which need no value as flags. */
const IDLE_SWITCHES = [
  'ETCD_DEBUG',
  'ETCD_DISCOVERY_INSECURE_SKIP_TLS_VERIFY',
  'ETCD_ENABLE_DISTRIBUTED_TRACING',
  'ETCD_ENABLE_LOG_ROTATION',
  'ETCD_ENABLE_PPROF',
  'ETCD_EXPERIMENTAL_COMPACT_HASH_CHECK_ENABLED',
  'ETCD_EXPERIMENTAL_ENABLE_DISTRIBUTED_TRACING',
  'ETCD_EXPERIMENTAL_ENABLE_LEASE_CHECKPOINT',
  'ETCD_EXPERIMENTAL_ENABLE_LEASE_CHECKPOINT_PERSIST',
  'ETCD_EXPERIMENTAL_MEMORY_MLOCK',
  'ETCD_EXPERIMENTAL_PEER_SKIP_CLIENT_SAN_VERIFICATION',
  'ETCD_EXPERIMENTAL_STOP_GRPC_SERVICE_ON_DEFRAG',
  'ETCD_EXPERIMENTAL_TXN_MODE_WRITE_WITH_SHARED_BUFFER',
  'ETCD_INITIAL_ELECTION_TICK_ADVANCE',
  'ETCD_MEMORY_MLOCK',
  'ETCD_NEXT_CLUSTER_VERSION_COMPATIBLE',
  'ETCD_PEER_SKIP_CLIENT_SAN_VERIFICATION',
  'ETCD_PRE_VOTE',
  'ETCD_SOCKET_REUSE_ADDRESS',
  'ETCD_SOCKET_REUSE_PORT',
];

/** The variables of etcd that are not supported, and whether each is a boolean. */
export const NOT_OBEYED: ReadonlyMap<string, { readonly isSwitch: boolean }> = new Map([
  ...Object.entries(FIXED_VALUES).map(
    ([name, [value]]) =>
      [name, { isSwitch: parseBoolean(value) !== null && value !== '1' }] as const,
  ),
  ...Object.keys(NO_EFFECT).map(
    (name) => [name, { isSwitch: IDLE_SWITCHES.includes(name) }] as const,
  ),
]);

function variablesOf(sections: readonly FlagSection[]): string[] {
  return sections.flatMap(([, flags]) => flags.map(({ flag }) => variableOf(flag)));
}

/** The results of a check of the variables that are not supported. */
export interface VariableFindings {
  /** Warnings for the operator. */
  readonly notes: readonly string[];
  /** Errors about values that are not valid here. */
  readonly problems: readonly string[];
}

/** Checks all variables with the prefix of etcd or edgetcd, so that none is silently ignored. */
export function checkVariables(variables: Readonly<Record<string, unknown>>): VariableFindings {
  const notes: string[] = [];
  const problems: string[] = [];
  // The options of tokens name the variables that have their keys.
  const keys = String(variables['ETCD_AUTH_TOKEN']).match(/(?<==\$)\w+/g) ?? [];
  const known = [...OWN_VARIABLES, ...OF_COMMANDS, ...keys];
  for (const [name, value] of Object.entries(variables)) {
    if (!PREFIX.test(name) || typeof value !== 'string' || value === '') continue;
    if (known.includes(name)) continue;
    if (OBEYED.has(name)) {
      // Some variables accept any text, and would silently include the quotes.
      if (isQuoted(value))
        notes.push(`${name} has quotes around its value, which belong to it here`);
      continue;
    }
    const fixed = FIXED_VALUES[name];
    if (fixed !== undefined) problems.push(...fixedProblems(name, value, fixed));
    else if (NO_EFFECT[name] !== undefined) notes.push(`${name} has no effect: ${NO_EFFECT[name]}`);
    else notes.push(unrecognized(name));
  }
  return { notes, problems };
}

/** The hint also finds a name that has the other prefix. */
function unrecognized(name: string): string {
  const bare = (variable: string): string => variable.replace(PREFIX, '');
  const names = [...OBEYED, ...OWN_VARIABLES, ...NOT_OBEYED.keys(), ...OF_COMMANDS];
  const near = nearest(bare(name), names.map(bare));
  const meant = names.find((each) => bare(each) === near);
  const hint = meant === undefined ? '' : `; did you mean ${meant}?`;
  return `unrecognized environment variable ${name}${hint}`;
}

function fixedProblems(
  name: string,
  value: string,
  [only, reason]: readonly [value: string, reason: string],
): string[] {
  const isOn = parseBoolean(value);
  if (value === only || (isOn !== null && String(isOn) === only)) return [];
  if (only !== '') return [`${name} must be ${only} here, not "${value}": ${reason}`];
  return [`${name} must not be set here, but is "${value}": ${reason}`];
}
