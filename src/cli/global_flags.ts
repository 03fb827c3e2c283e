import type { Environment } from '../shared/lib/command.ts';
import type { ClientFlag } from './spelling.ts';

export const FORMATS = ['simple', 'json', 'fields', 'table', 'protobuf'] as const;
export type Format = (typeof FORMATS)[number];

/** The value of `--cluster` without a name, which no cluster can have. */
export const ALL_MEMBERS = '*';

/** `--cluster` of commands for members: etcdctl's switch, and our flag with a name. */
export const MEMBERS_FLAG: ClientFlag = {
  flag: 'cluster',
  value: '[=<name>]',
  alone: ALL_MEMBERS,
  meaning: 'All members of the cluster; with =<name>: a named cluster',
};

/** `--token` of the commands that accept the operator's token. */
export const OPERATOR_TOKEN_FLAG: ClientFlag = {
  flag: 'token',
  value: '<secret>',
  meaning: 'The secret EDGETCD_OPERATOR_TOKEN of the deployment',
  fallback: '$EDGETCD_OPERATOR_TOKEN',
};

/** The flags of the commands that restore a file. */
export const SNAPSHOT_FLAGS: readonly ClientFlag[] = [
  {
    flag: 'snapshot',
    value: '<file>',
    meaning: 'From `npm run snapshot` or `etcdctl snapshot save`, or etcd’s member/snap/db',
  },
  {
    flag: 'skip-hash-check',
    meaning: "Accept a copy of etcd's database (member/snap/db), which has no hash",
  },
];

/** The help of a command names its own formats. */
export const FORMAT_FLAG: ClientFlag = {
  flag: 'write-out',
  short: 'w',
  value: '<format>',
  meaning: '',
  fallback: 'simple',
};

export const HEX_FLAG: ClientFlag = {
  flag: 'hex',
  meaning: 'Print keys and values as hexadecimal numbers',
};

/** The flags of every command that speaks to a cluster. */
export const GLOBAL_FLAGS: readonly ClientFlag[] = [
  {
    flag: 'endpoints',
    value: '<url,…>',
    alias: 'endpoint',
    isList: true,
    meaning: 'Members or a deployment; also --endpoint',
    fallback: 'http://127.0.0.1:2379',
  },
  { flag: 'cluster', value: '<name>', meaning: 'A named cluster, or . for the default one' },
  { flag: 'profile', value: '<name>', meaning: 'The profile to use: see login' },
  {
    flag: 'local',
    value: '[=<folder>]',
    alone: '.',
    meaning: 'The cluster of edgetcd dev, in this project or that one',
  },
  { flag: 'remote', meaning: 'The current profile, also while edgetcd dev runs' },
  { flag: 'user', value: '<name[:password]>', meaning: 'Asks for a password that is not given' },
  { flag: 'password', value: '<text>', meaning: 'The password of --user' },
  {
    flag: 'token',
    value: '<token>',
    alias: 'auth-jwt-token',
    meaning: 'A token instead of a user, such as a JWT; also --auth-jwt-token',
  },
  FORMAT_FLAG,
  HEX_FLAG,
  {
    flag: 'command-timeout',
    value: '<duration>',
    meaning: 'How long a request may take',
    fallback: '5s',
  },
  { flag: 'cacert', value: '<file>', meaning: 'Accept only servers with a certificate by this CA' },
  { flag: 'cert', value: '<file>', meaning: 'The certificate of this client' },
  { flag: 'key', value: '<file>', meaning: 'The key of that certificate' },
  { flag: 'insecure-skip-tls-verify', meaning: 'Accept any certificate' },
];

/** Flags of etcdctl for its gRPC connections, which have no effect here. */
export const IGNORED_FLAGS: readonly ClientFlag[] = [
  { flag: 'dial-timeout', value: '<duration>', meaning: '' },
  { flag: 'keepalive-time', value: '<duration>', meaning: '' },
  { flag: 'keepalive-timeout', value: '<duration>', meaning: '' },
  { flag: 'max-request-bytes', value: '<n>', meaning: '' },
  { flag: 'max-recv-bytes', value: '<n>', meaning: '' },
  { flag: 'insecure-transport', meaning: '' },
  { flag: 'insecure-discovery', meaning: '' },
  { flag: 'debug', meaning: '' },
];

/** Flags that etcdctl lacks. EDGETCD_CLUSTER is taken: it names the cluster that a server runs. */
const OWN_VARIABLES: Readonly<Record<string, string>> = {
  cluster: 'EDGETCD_NAMED_CLUSTER',
  profile: 'EDGETCD_PROFILE',
  token: 'EDGETCD_TOKEN',
};

/** The variable of a flag: `ETCDCTL_ENDPOINTS` for `--endpoints`. */
export function variableFor(flag: string): string {
  return OWN_VARIABLES[flag] ?? `ETCDCTL_${flag.toUpperCase().replaceAll('-', '_')}`;
}

/** The flags whose variables are set, with their values. */
export function variablesOf(environment: Environment): [flag: string, value: string][] {
  return GLOBAL_FLAGS.flatMap(({ flag }): [string, string][] => {
    const jwt = flag === 'token' ? environment['ETCDCTL_AUTH_JWT_TOKEN'] : undefined;
    const value = environment[variableFor(flag)] || jwt;
    return value ? [[flag, value]] : [];
  });
}
