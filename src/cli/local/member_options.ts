import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { clusterName, directory, logLevel } from '../../node/common/flag_values.ts';
import {
  type Address,
  distinctListeners,
  isLocal,
  isOnAll,
  originOf,
  readListenUrls,
  urlOf,
} from '../../node/common/listen_url.ts';
import { hasDatabases } from '../../node/supervisor/disk_fault.ts';
import type { MemberTls, TlsSettings } from '../../node/tls/tls_settings.ts';
import {
  DISCOVERY_TLS_FLAGS,
  MEMBERSHIP_FLAGS,
  PROCESS_FLAGS,
  SHARED_FLAGS,
  TLS_FLAGS,
} from '../../server/settings/flag_table.ts';
import { memberConfig } from '../../server/settings/member_config.ts';
import { defaults } from '../../shared/config.ts';
import {
  allFlags,
  type Command,
  type CommandLine,
  type Environment,
} from '../../shared/lib/command.ts';
import { variableOf } from '../../shared/lib/flags.ts';
import type { LogLevel } from '../../shared/lib/log_level.ts';
import { readPairs } from '../../shared/lib/pairs.ts';
import { checkSettings, readEtcdCommandLine, unsupportedFlags } from './etcd_command.ts';
import { checkListeners, readTls, TLS_VARIABLES, withDiscoveryTls } from './tls_flags.ts';

/** The options of a member that runs alone, like etcd: its peers run elsewhere. */
export interface MemberOptions {
  readonly name: string;
  readonly dataDir: string;
  readonly clientListeners: readonly Address[];
  /** They serve clients everything but gRPC. */
  readonly httpListeners: readonly Address[];
  readonly peerListeners: readonly Address[];
  readonly metricsListeners: readonly Address[];
  readonly tls: MemberTls | null;
  /** The hosts in its own URLs. */
  readonly hosts: readonly string[];
  /** Whether the certificates of peers stand in for PEER_SECRET. */
  readonly trustsPeerCertificates: boolean;
  /** Whether the member is open only because its clients without a certificate are local. */
  readonly guardsLoopback: boolean;
  /** The member's settings, from flags, variables or a configuration file. */
  readonly variables: Readonly<Record<string, string>>;
  readonly logLevel: LogLevel;
  readonly restart: boolean;
  /** The URL at which peers reach the member. */
  readonly peerUrl: string;
  readonly forceNewCluster: boolean;
  /** Whether the client ports also serve gRPC. */
  readonly grpc: boolean;
  /** Settings that have no effect, with the reasons. */
  readonly notes: readonly string[];
}

const LISTED: Pick<Command, 'flags'> = {
  flags: [
    [
      PROCESS_FLAGS[0],
      [
        ...PROCESS_FLAGS[1],
        { flag: 'no-grpc', meaning: 'Serve only HTTP, directly from the member', isOwn: true },
        { flag: 'no-restart', meaning: 'Do not restart it when its process exits', isOwn: true },
      ],
    ],
    ...MEMBERSHIP_FLAGS,
    ...TLS_FLAGS,
    DISCOVERY_TLS_FLAGS,
    ...SHARED_FLAGS,
  ],
};

export const MEMBER: Command = {
  ...LISTED,
  name: 'npm run member --',
  about: 'Starts a single member, like etcd. Start the other members of the cluster separately.',
  usage: '[flags]',
  others: unsupportedFlags(allFlags(LISTED)),
  notes: [
    'Each flag --a-b is also the variable ETCD_A_B and the key a-b of a configuration file. A flag',
    "together with its variable is an error. etcd's other flags are errors, or have no effect, and the",
    'log says why. docs/reference/configuration.md lists the supported ones.',
    '',
    'PEER_SECRET or --peer-trusted-ca-file authenticates the members of a cluster to each other. A',
    'member that listens beyond loopback serves no client until authentication is on, unless it',
    'requires certificates there or ALLOW_NONE_AUTHENTICATION=yes. DNS queries go to the resolver of',
    'this machine, or to EDGETCD_DNS_SERVERS=10.0.0.53,…, or to EDGETCD_DNS_OVER_HTTPS=https://….',
  ],
  examples: [
    'npm run member',
    'npm run member -- --config-file etcd.conf.yml',
    'PEER_SECRET=… npm run member -- --name m1 --initial-advertise-peer-urls http://10.0.0.1:2380 \\',
    '  --listen-peer-urls http://10.0.0.1:2380 --listen-client-urls http://10.0.0.1:2379 \\',
    '  --advertise-client-urls http://10.0.0.1:2379 \\',
    '  --initial-cluster m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m3=http://10.0.0.3:2380',
  ],
};

/** Settings of the process, which the member in it does not need. */
const PROCESS_VARIABLES = [
  'ETCD_CONFIG_FILE',
  'ETCD_DATA_DIR',
  'ETCD_FORCE_NEW_CLUSTER',
  'ETCD_LISTEN_CLIENT_HTTP_URLS',
  'ETCD_LISTEN_CLIENT_URLS',
  'ETCD_LISTEN_METRICS_URLS',
  'ETCD_LISTEN_PEER_URLS',
  ...TLS_VARIABLES,
  ...DISCOVERY_TLS_FLAGS[1].map(({ flag }) => variableOf(flag)),
];

/** Without --data-dir, `snapshot restore` makes a directory with etcd's name. */
function defaultDataDir(name: string): string {
  const records = ['restore.json', 'separate.json'];
  const isRestored = records.some((record) => existsSync(`${name}.etcd/${record}`));
  return isRestored ? `${name}.etcd` : `.edgetcd-${name}`;
}

/** @throws CommandError */
export function readMemberCommandLine(
  argv: readonly string[],
  environment: Environment,
): MemberOptions {
  const { line, variables } = readEtcdCommandLine(MEMBER, argv, environment);
  const name = line.value('name', clusterName);
  const ports = readPorts(line);
  const { clientListeners, httpListeners, peerListeners, tls } = ports;
  const forClients = [...clientListeners, ...httpListeners];
  const trustsPeerCertificates =
    !variables['PEER_SECRET'] && peerListeners.every((at) => isVerified(at, tls?.peers));
  const level = line.value('log-level', logLevel);
  const dataDir = resolve(line.optional('data-dir', directory) ?? defaultDataDir(name));
  const onLoopback = [...forClients, ...peerListeners].every(isLocal);
  // With TLS the peer port serves no clients.
  const excludesStrangers =
    onLoopback ||
    (tls !== null && forClients.every((at) => isLocal(at) || isVerified(at, tls.clients)));
  const isOnAllAddresses = clientListeners.some((at) => 'host' in at && isOnAll(at.host));
  if (line.has('listen-client-urls') && !line.has('advertise-client-urls') && isOnAllAddresses) {
    line.refuse('--advertise-client-urls is required when --listen-client-urls is set explicitly');
  }
  const settings: Record<string, string> = {
    ETCD_INITIAL_ADVERTISE_PEER_URLS: 'http://localhost:2380',
    ETCD_ADVERTISE_CLIENT_URLS: clientListeners.map(urlOf).join(','),
    ...(excludesStrangers && { ALLOW_NONE_AUTHENTICATION: 'yes' }),
    ...(onLoopback && { EDGETCD_LOOPBACK_ONLY: 'yes' }),
    // No other member knows it: the peer port adds it to the requests of verified peers.
    ...(trustsPeerCertificates && { PEER_SECRET: randomBytes(32).toString('hex') }),
    // On a machine of its own, a member saves nothing by sleeping.
    EDGETCD_QUIESCE_AFTER: '0',
    ...variables,
    // As in etcd, a certificate implies TLS.
    ...(tls?.discovery && { ETCD_DISCOVERY_INSECURE_TRANSPORT: 'false' }),
    ETCD_NAME: name,
    ETCD_LOG_LEVEL: level,
  };
  if (hasMembership(dataDir, name)) updateOwnPeerUrl(settings, variables, name);
  for (const variable of PROCESS_VARIABLES) delete settings[variable];
  const cluster = settings['EDGETCD_CLUSTER'] ?? defaults.clusterName;
  checkSettings({ line, variables: settings }, `${cluster}/${name}`);
  const forceNewCluster = line.isOn('force-new-cluster');
  line.check();
  return {
    name,
    dataDir,
    ...ports,
    hosts: hostsOf([...forClients, ...peerListeners], settings),
    trustsPeerCertificates,
    guardsLoopback: excludesStrangers && !onLoopback && !('ALLOW_NONE_AUTHENTICATION' in variables),
    variables: settings,
    logLevel: level,
    restart: !line.isOn('no-restart'),
    peerUrl: memberConfig(`${cluster}/${name}`, settings).self.url,
    forceNewCluster,
    grpc: !line.isOn('no-grpc'),
    notes: line.notes,
  };
}

/** Whether the directory knows the members: from an earlier start, or from a restore. */
function hasMembership(dataDir: string, name: string): boolean {
  return hasDatabases(join(dataDir, name)) || existsSync(join(dataDir, 'restore.json'));
}

/**
 * After the first start, --initial-cluster need not agree with the member's peer URL, which
 * `member update` may have changed. The advertised URL counts, or the listed one if none is given.
 */
function updateOwnPeerUrl(
  settings: Record<string, string>,
  given: Readonly<Record<string, string>>,
  name: string,
): void {
  const founders = readPairs(settings['ETCD_INITIAL_CLUSTER'] ?? '');
  if (typeof founders === 'string') return;
  const own = given['ETCD_INITIAL_ADVERTISE_PEER_URLS']?.trim();
  if (own === undefined) delete settings['ETCD_INITIAL_ADVERTISE_PEER_URLS'];
  const pairs = founders.map(([peer, url]) => `${peer}=${peer === name ? (own ?? url) : url}`);
  settings['ETCD_INITIAL_CLUSTER'] = pairs.join(',');
}

function readPorts(line: CommandLine) {
  const clientListeners = line.value('listen-client-urls', readListenUrls);
  const httpListeners = line.optional('listen-client-http-urls', readListenUrls) ?? [];
  const peerListeners = line.value('listen-peer-urls', readListenUrls);
  const metricsListeners = line.optional('listen-metrics-urls', readListenUrls) ?? [];
  const tls = withDiscoveryTls(line, readTls(line));
  checkListeners(line, 'listen-client-urls', clientListeners, tls?.clients);
  checkListeners(line, 'listen-client-http-urls', httpListeners, tls?.clients);
  checkListeners(line, 'listen-peer-urls', peerListeners, tls?.peers);
  const secureMetrics = metricsListeners.filter(({ isTls }) => isTls);
  checkListeners(line, 'listen-metrics-urls', secureMetrics, tls?.clients);
  if (tls !== null && line.isOn('no-grpc')) {
    line.refuse('--no-grpc and TLS exclude each other: the process that serves gRPC serves TLS');
  }
  // Only without TLS does one port serve both clients and peers.
  const both = [...distinctListeners(clientListeners), ...distinctListeners(peerListeners)];
  const all = [
    ...(tls === null ? distinctListeners(both) : both),
    ...httpListeners,
    ...metricsListeners,
  ];
  if (distinctListeners(all).length < all.length) {
    line.refuse(
      'the URLs to listen on for clients, HTTP, peers and metrics need ports of their own',
    );
  }
  return { clientListeners, httpListeners, peerListeners, metricsListeners, tls };
}

function hostsOf(
  listeners: readonly Address[],
  settings: Readonly<Record<string, string>>,
): string[] {
  const advertised = [
    settings['ETCD_ADVERTISE_CLIENT_URLS'],
    settings['ETCD_INITIAL_ADVERTISE_PEER_URLS'],
  ];
  const urls = [...listeners.map(urlOf), ...advertised.join().split(',')].filter((url) =>
    URL.canParse(originOf(url)),
  );
  return [...new Set(urls.map((url) => new URL(originOf(url)).hostname.replace(/^\[|\]$/g, '')))];
}

/** Whether the listener accepts no connection without a valid certificate. */
function isVerified({ isTls }: Address, settings?: TlsSettings | null): boolean {
  return Boolean(isTls && settings?.trustedCaFile);
}
