import type { JoinOptions } from '../../cli/local/join_options.ts';
import { hostInUrl, type Listener, urlOf } from '../common/listen_url.ts';
import { hasCertificate, type MemberTls, type TlsSettings } from '../tls/tls_settings.ts';
import type { MemberRecord } from './data_directory.ts';
import { HOST } from './ports.ts';

/** The addresses of a member. */
export interface MemberAddress {
  readonly name: string;
  /** The port for clients. */
  readonly port: number;
  /**
   * The member's own port, for its peers and for clients without gRPC. Equal to `port` if gRPC is
   * off.
   */
  readonly peerPort: number;
}

/** Names the members m1, m2 … in the order of their ports. */
export function memberAddresses(
  ports: readonly number[],
  peerPorts: readonly number[] = ports,
): MemberAddress[] {
  return ports.map((port, i) => ({ name: `m${i + 1}`, port, peerPort: peerPorts[i] ?? port }));
}

export function memberUrl(port: number, host: string = HOST): string {
  return `http://${hostInUrl(host)}:${port}`;
}

/** A port on loopback, with TLS if its side has a certificate. */
export function listenerAt(port: number, tls?: TlsSettings | null): Listener {
  return { host: HOST, port, ...(hasCertificate(tls) && { isTls: true }) };
}

/** The listeners of a member on loopback. */
export function listenersOf(
  { port, peerPort }: Pick<MemberAddress, 'port' | 'peerPort'>,
  tls: MemberTls | null,
) {
  return {
    clientListeners: [listenerAt(port, tls?.clients)],
    peerListeners: [listenerAt(peerPort, tls?.peers)],
    grpc: port !== peerPort,
  };
}

export interface BindingsInput {
  readonly clusterName: string;
  /** All ids are derived from it. */
  readonly clusterToken: string;
  readonly members: readonly MemberAddress[];
  /** The ports of the directory's first start, from which the member ids are derived. */
  readonly identityPorts: readonly number[];
  readonly peerSecret: string;
  readonly logLevel: string;
  readonly tls?: MemberTls | null;
  /** The supervisor's environment, whose ETCD_* and EDGETCD_* variables reach every member. */
  readonly environment: Readonly<Record<string, string | undefined>>;
}

const INHERITED = /^(ETCD|EDGETCD)_/;
/** Applies to one member only, so the members cannot share it. */
const PER_MEMBER = 'ETCD_INITIAL_ADVERTISE_PEER_URLS';

/**
 * The variables of one member. The environment cannot override those that determine the member's
 * identity; it provides all other ETCD_* and EDGETCD_* variables (`ETCD_SNAPSHOT_COUNT=100 npm
 * start`).
 *
 * ETCD_INITIAL_CLUSTER contains the current peer URLs, EDGETCD_IDENTITY_CLUSTER URLs with the ports
 * of the first start. The member ids are derived from the latter, so that a cluster can change its
 * ports.
 */
export function memberBindings(self: MemberAddress, input: BindingsInput): Record<string, string> {
  const host = clustersHostOf(self, input);
  return {
    ...inherited(input.environment),
    ETCD_NAME: self.name,
    ETCD_INITIAL_CLUSTER: initialCluster(input.members, input.tls?.peers),
    ETCD_INITIAL_CLUSTER_STATE: 'new',
    ETCD_INITIAL_CLUSTER_TOKEN: input.clusterToken,
    ETCD_ADVERTISE_CLIENT_URLS: urlOf(listenerAt(self.port, input.tls?.clients)),
    ETCD_LOG_LEVEL: input.logLevel,
    EDGETCD_CLUSTER: input.clusterName,
    EDGETCD_IDENTITY_CLUSTER: initialCluster(memberAddresses(input.identityPorts)),
    PEER_SECRET: input.peerSecret,
    // The member listens on loopback only, so its clients already run on this machine.
    ALLOW_NONE_AUTHENTICATION: input.environment['ALLOW_NONE_AUTHENTICATION'] ?? 'yes',
    EDGETCD_LOOPBACK_ONLY: 'yes',
    ...(host && { EDGETCD_CLUSTERS_URL: memberUrl(host.peerPort) }),
  };
}

/** The process of the first member has the named clusters. The others forward requests to it. */
export function clustersHostOf(
  { name }: MemberAddress,
  { members: [first], environment }: BindingsInput,
): MemberAddress | undefined {
  const isOn = (environment['EDGETCD_CLUSTERS'] ?? 'off') !== 'off';
  return isOn && first?.name !== name ? first : undefined;
}

function initialCluster(members: readonly MemberAddress[], tls?: TlsSettings | null): string {
  return members
    .map(({ name, peerPort }) => `${name}=${urlOf(listenerAt(peerPort, tls))}`)
    .join(',');
}

/** The variables of a joining member, with the peer URLs of the time when it was added. */
export function joiningMemberBindings(
  { name, cluster, peers, peerUrl, secret }: MemberRecord,
  port: number,
  { logLevel, variables, tls }: Pick<JoinOptions, 'logLevel' | 'variables' | 'tls'>,
): Record<string, string> {
  const members = [...peers, [name, peerUrl] as const];
  return {
    ...inherited(variables),
    ETCD_NAME: name,
    ETCD_INITIAL_CLUSTER: members.map(([peer, url]) => `${peer}=${url}`).join(','),
    ETCD_INITIAL_CLUSTER_STATE: 'existing',
    ETCD_ADVERTISE_CLIENT_URLS: urlOf(listenerAt(port, tls?.clients)),
    ETCD_LOG_LEVEL: logLevel,
    EDGETCD_CLUSTER: cluster,
    PEER_SECRET: secret,
    ALLOW_NONE_AUTHENTICATION: variables['ALLOW_NONE_AUTHENTICATION'] ?? 'yes',
    EDGETCD_LOOPBACK_ONLY: 'yes',
    // Another member has the named clusters. With EDGETCD_CLUSTERS_URL this one forwards requests.
    EDGETCD_CLUSTERS: 'off',
  };
}

function inherited(environment: BindingsInput['environment']): Record<string, string> {
  const ours = Object.entries(environment).filter(
    (entry): entry is [string, string] =>
      INHERITED.test(entry[0]) && entry[0] !== PER_MEMBER && entry[1] !== undefined,
  );
  return Object.fromEntries(ours);
}
