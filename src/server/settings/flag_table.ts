import type { Flag, FlagSection } from '../../shared/lib/flags.ts';

/**
 * The settings of etcd that edgetcd supports, by flag. The flag `--a-b` is also the variable
 * ETCD_A_B and the key `a-b` of a configuration file. unsupported_vars.ts lists the others.
 */

/** Settings of the process that runs a member. A deployment on Cloudflare has no such process. */
export const PROCESS_FLAGS: FlagSection = [
  'Process',
  [
    flag('data-dir', '<dir>', 'The directory of its data', '.edgetcd-<name>'),
    flag('listen-client-urls', '<urls>', 'URLs to listen on for clients', 'http://localhost:2379'),
    flag('listen-client-http-urls', '<urls>', 'Further URLs for clients, without gRPC'),
    flag('listen-peer-urls', '<urls>', 'URLs to listen on for peers', 'http://localhost:2380'),
    flag('listen-metrics-urls', '<urls>', 'URLs that serve only /metrics and the health checks'),
    flag(
      'force-new-cluster',
      null,
      'Make a new cluster of this member and its data, once',
      'false',
    ),
    {
      flag: 'config-file',
      value: '<file>',
      meaning: "etcd's YAML file, which replaces other flags and variables of etcd",
      // ETCD_CONFIG_FILE is equivalent, and is read before all other variables.
      isOwn: true,
    },
  ],
];

/** Settings of the process for TLS. On Cloudflare the platform serves it. */
export const TLS_FLAGS: readonly FlagSection[] = [
  [
    'TLS for clients',
    [
      flag('cert-file', '<file>', 'The certificate of https URLs; it may be renewed at any time'),
      flag('key-file', '<file>', 'Its key'),
      flag('auto-tls', null, 'Make a self-signed certificate instead', 'false'),
      flag('trusted-ca-file', '<file>', 'Require a client certificate by one of these authorities'),
      flag('ca-file', '<file>', 'The same, until 3.3'),
      flag('client-cert-auth', null, 'The common name of that certificate is the user', 'false'),
      list('client-cert-allowed-hostname', '<hosts>', 'It must name one of these hosts'),
      flag('client-crl-file', '<file>', 'It must not be in this revocation list'),
      flag('client-cert-file', '<file>', 'The certificate for requests to a client port'),
      flag('client-key-file', '<file>', 'Its key'),
    ],
  ],
  [
    'TLS for peers',
    [
      flag('peer-cert-file', '<file>', 'The certificate for connections from and to peers'),
      flag('peer-key-file', '<file>', 'Its key'),
      flag('peer-auto-tls', null, 'Make a self-signed certificate, and verify no peer', 'false'),
      flag(
        'peer-trusted-ca-file',
        '<file>',
        'Peers need a certificate by one of these authorities',
      ),
      flag('peer-ca-file', '<file>', 'The same, until 3.3'),
      flag('peer-client-cert-auth', null, 'Require --peer-trusted-ca-file', 'false'),
      list('peer-cert-allowed-cn', '<names>', 'It must have one of these common names'),
      list('peer-cert-allowed-hostname', '<hosts>', 'It must name one of these hosts'),
      flag('peer-crl-file', '<file>', 'It must not be in this revocation list'),
      flag('peer-skip-client-san-verification', null, 'It need not name their address', 'false'),
      flag('experimental-peer-skip-client-san-verification', null, 'The same, until 3.5', 'false'),
      flag('peer-client-cert-file', '<file>', 'Another certificate for connections to peers'),
      flag('peer-client-key-file', '<file>', 'Its key'),
    ],
  ],
  [
    'TLS for both',
    [
      flag('tls-min-version', '<version>', 'TLS1.2 or TLS1.3', 'TLS1.2'),
      flag('tls-max-version', '<version>', 'TLS1.2 or TLS1.3', 'TLS1.3'),
      flag('cipher-suites', '<names>', "The suites of TLS 1.2, by Go's names"),
      flag('self-signed-cert-validity', '<years>', 'The life of a self-signed certificate', '1'),
    ],
  ],
];

/** Settings of the process for TLS towards the service of v3 discovery. */
export const DISCOVERY_TLS_FLAGS: FlagSection = [
  'TLS for --discovery-endpoints',
  [
    flag('discovery-cacert', '<file>', 'Accept only a service with a certificate by this CA'),
    flag('discovery-cert', '<file>', 'The certificate for connections to the service'),
    flag('discovery-key', '<file>', 'Its key'),
    flag('discovery-insecure-skip-tls-verify', null, 'Accept any certificate', 'false'),
  ],
];

/** Settings of one member and of its cluster. */
export const MEMBERSHIP_FLAGS: readonly FlagSection[] = [
  [
    'Member',
    [
      flag('name', '<name>', 'The name of the member', 'default'),
      flag(
        'advertise-client-urls',
        '<urls>',
        'URLs at which clients reach it',
        '--listen-client-urls',
      ),
      flag(
        'initial-advertise-peer-urls',
        '<url>',
        'The URL at which peers reach it',
        'http://localhost:2380',
      ),
    ],
  ],
  [
    'Bootstrap, at the first start (one of the first four)',
    [
      flag(
        'initial-cluster',
        '<name=url,…>',
        'All founders of the cluster, including this member',
        '<name>=<initial-advertise-peer-urls>',
      ),
      flag('discovery', '<url>', 'The discovery URL at which the founders find each other'),
      list('discovery-endpoints', '<urls>', 'A cluster in whose keys the founders find each other'),
      flag('discovery-srv', '<domain>', 'The domain whose DNS SRV records name the founders'),
      flag('discovery-srv-name', '<suffix>', 'Look for _etcd-server-<suffix> instead'),
      flag('discovery-token', '<token>', 'The name of the new cluster at --discovery-endpoints'),
      flag('discovery-user', '<name[:password]>', 'The user at --discovery-endpoints'),
      flag('discovery-password', '<text>', 'Its password'),
      flag('discovery-insecure-transport', null, 'An endpoint without a scheme has no TLS', 'true'),
      flag('initial-cluster-state', '<new|existing>', 'Found a cluster, or join one', 'new'),
      flag(
        'initial-cluster-token',
        '<token>',
        'Part of all ids, so that clusters differ',
        'etcd-cluster',
      ),
    ],
  ],
];

/** Settings that may be the same for all members. */
export const SHARED_FLAGS: readonly FlagSection[] = [
  [
    'Consensus',
    [
      flag('heartbeat-interval', '<ms>', 'The interval of heartbeats', '100'),
      flag('election-timeout', '<ms>', 'Time without a leader before an election', '1000'),
      flag('snapshot-count', '<n>', 'Entries between compactions of the log', '10000'),
      flag('snapshot-catchup-entries', '<n>', 'Entries kept for slow followers', '5000'),
      flag('strict-reconfig-check', null, 'Reject changes that could cost the quorum', 'true'),
    ],
  ],
  [
    'Storage',
    [
      flag(
        'quota-backend-bytes',
        '<n>',
        'The size of the data that raises an alarm; 0: 2 GiB',
        '0',
      ),
      flag('auto-compaction-mode', '<periodic|revision>', 'The unit of the retention', 'periodic'),
      flag('auto-compaction-retention', '<n>', 'Hours, a duration or revisions; 0: keep all', '0'),
      flag(
        'corrupt-check-time',
        '<duration>',
        "The interval of comparisons of the members' keys",
        '12h',
      ),
      list('feature-gates', '<name=true,…>', 'InitialCorruptCheck: compare before serving'),
    ],
  ],
  [
    'Clients',
    [
      flag('max-txn-ops', '<n>', 'The most operations in a branch of a transaction', '128'),
      flag('max-request-bytes', '<n>', 'The largest request', '1572864'),
      flag('max-concurrent-streams', '<n>', 'The most concurrent streams', '8192'),
      flag(
        'watch-progress-notify-interval',
        '<duration>',
        'The interval of progress notices',
        '10m',
      ),
      flag('enable-v2', null, 'Serve the v2 API', 'true'),
      flag('cors', '<origins>', 'Origins whose pages may read responses', '*'),
      flag('host-whitelist', '<names>', 'Host names that requests may use', '*'),
      flag('auth-token', '<kind>', 'simple, or jwt,sign-method=…,…', 'simple'),
      flag('auth-token-ttl', '<seconds>', 'The lifetime of an unused simple token', '300'),
    ],
  ],
  [
    'Logs and metrics',
    [
      flag(
        'log-level',
        '<level>',
        'The lowest level that is logged: debug, info, warn, error',
        'info',
      ),
      flag(
        'metrics',
        '<basic|extensive>',
        'extensive: also measure the duration of calls',
        'basic',
      ),
      flag(
        'warning-apply-duration',
        '<duration>',
        'Report entries that take longer to apply',
        '100ms',
      ),
      flag(
        'warning-unary-request-duration',
        '<duration>',
        'Report calls that take longer',
        '300ms',
      ),
    ],
  ],
  [
    "etcd's names until 3.5",
    [
      flag('experimental-corrupt-check-time', '<duration>', 'corrupt-check-time'),
      flag('experimental-initial-corrupt-check', null, 'Compare keys before serving', 'false'),
      flag('experimental-snapshot-catchup-entries', '<n>', 'snapshot-catchup-entries'),
      flag('experimental-warning-apply-duration', '<duration>', 'warning-apply-duration'),
      flag(
        'experimental-warning-unary-request-duration',
        '<duration>',
        'warning-unary-request-duration',
      ),
      flag(
        'experimental-watch-progress-notify-interval',
        '<duration>',
        'watch-progress-notify-interval',
      ),
    ],
  ],
];

function list(name: string, value: string, meaning: string): Flag {
  return { ...flag(name, value, meaning), isList: true };
}

/** @param value null for a boolean flag */
function flag(name: string, value: string | null, meaning: string, fallback?: string): Flag {
  return {
    flag: name,
    ...(value === null ? {} : { value }),
    meaning,
    ...(fallback === undefined ? {} : { fallback }),
  };
}
