import { resolve } from 'node:path';
import {
  clusterName,
  clusterSize,
  directory,
  onOff,
  portNumber,
  SIZES,
} from '../../node/common/flag_values.ts';
import type { MemberTls } from '../../node/tls/tls_settings.ts';
import { defaults as productDefaults } from '../../shared/config.ts';
import type { Command, Environment } from '../../shared/lib/command.ts';
import type { LogLevel } from '../../shared/lib/log_level.ts';
import {
  LOG_LEVEL,
  logLevelOf,
  ownFlag,
  readSharedSettings,
  startFlags,
} from './shared_settings.ts';

/** The options of `start`. Null means unset: the data directory or a default decides. */
export interface StartOptions {
  readonly port: number | null;
  readonly size: number | null;
  readonly name: string | null;
  readonly dataDir: string;
  readonly logLevel: LogLevel;
  readonly restart: boolean;
  /** Whether the client ports also serve gRPC. */
  readonly grpc: boolean;
  readonly tls: MemberTls | null;
  readonly defaults: { readonly port: number; readonly size: number; readonly name: string };
  /** The settings of every member, from flags, variables or a configuration file. */
  readonly variables: Readonly<Record<string, string>>;
  /** Settings that have no effect, with the reasons. */
  readonly notes: readonly string[];
}

const defaults = {
  port: productDefaults.clientPort,
  size: 3,
  name: productDefaults.clusterName,
} as const;

export const START: Command = {
  name: 'npm start --',
  about: 'Starts a local cluster: one process for each member, until Ctrl-C.',
  usage: '[flags]',
  ...startFlags('Cluster', [
    ownFlag('port', '<port>', "First member's port", `${defaults.port}, or as before`),
    ownFlag('data-dir', '<dir>', 'The data directory, kept between starts', '.edgetcd'),
    ownFlag('size', '<members>', `${SIZES.join(', ')} members`, `${defaults.size}, or as before`),
    ownFlag('name', '<cluster>', "The cluster's name", `${defaults.name}, or as before`),
    LOG_LEVEL,
    ownFlag('grpc', '<true|false>', 'Serve gRPC too; members listen one port higher', 'true'),
    ownFlag('no-restart', null, 'Do not restart a member when its process exits'),
  ]),
  notes: [
    "The other members' ports are 20000, 30000 … higher than the first, or next to it. Each flag --a-b",
    'of etcd is also the variable ETCD_A_B; docs/reference/configuration.md lists all variables.',
  ],
  examples: [
    'npm start',
    'npm start -- --port 23790 --data-dir /var/lib/edgetcd',
    'npm start -- --size 5 --no-restart',
    'npm start -- --auto-compaction-retention 1h',
    'npm start -- member --help      # a new member of a running cluster',
  ],
};

/** @throws CommandError */
export function readCommandLine(
  argv: readonly string[],
  environment: Environment = {},
): StartOptions {
  const { line, variables, tls } = readSharedSettings(START, argv, environment);
  const options = {
    port: line.optional('port', portNumber),
    size: line.optional('size', clusterSize),
    name: line.optional('name', clusterName),
    dataDir: resolve(line.value('data-dir', directory)),
    logLevel: logLevelOf({ line, variables }),
    restart: !line.isOn('no-restart'),
    grpc: line.value('grpc', onOff),
  };
  line.check();
  return { ...options, defaults, variables, tls, notes: line.notes };
}
