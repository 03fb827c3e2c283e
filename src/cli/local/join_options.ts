import { resolve } from 'node:path';
import {
  clusterName,
  directory,
  onOff,
  portNumber,
  serverUrl,
  textValue,
  userAndPassword,
} from '../../node/common/flag_values.ts';
import type { MemberTls } from '../../node/tls/tls_settings.ts';
import type { Command, Environment } from '../../shared/lib/command.ts';
import type { LogLevel } from '../../shared/lib/log_level.ts';
import {
  LOG_LEVEL,
  logLevelOf,
  ownFlag,
  readSharedSettings,
  startFlags,
} from './shared_settings.ts';

/**
 * The options of `start member`. Null means unset: if the data directory already has a member, its
 * record decides.
 */
export interface JoinOptions {
  readonly join: string | null;
  readonly name: string | null;
  readonly port: number | null;
  readonly peerUrl: string | null;
  readonly dataDir: string;
  readonly learner: boolean;
  /** The data directory of a cluster on this machine, which contains the peer secret. */
  readonly secretFrom: string;
  readonly user: string | null;
  readonly logLevel: LogLevel;
  readonly restart: boolean;
  /** Whether the client port also serves gRPC. Only the member's first start decides it. */
  readonly grpc: boolean;
  readonly tls: MemberTls | null;
  /** Further settings of the member, from flags, variables or a configuration file. */
  readonly variables: Readonly<Record<string, string>>;
  /** Settings that have no effect, with the reasons. */
  readonly notes: readonly string[];
}

export const JOIN: Command = {
  name: 'npm start -- member',
  about: 'Starts a new member of a running cluster, and adds it to the cluster if necessary.',
  usage: '--join <url> --name <member> [flags]',
  ...startFlags('Member', [
    ownFlag('join', '<url>', 'A member of the cluster, by its client URL; at the first start'),
    ownFlag('name', '<member>', 'The name of the new member'),
    ownFlag('port', '<port>', 'Its port for clients; for peers it is the next one', 'a free one'),
    ownFlag('peer-url', '<url>', 'Its URL for peers', 'http://127.0.0.1:<port + 1>'),
    ownFlag('grpc', '<true|false>', 'Serve gRPC too; false: peers use the same port', 'true'),
    ownFlag('data-dir', '<dir>', 'Its data directory', '.edgetcd-<name>'),
    ownFlag('learner', null, 'Add it as a learner: without a vote until it is promoted'),
    ownFlag('secret-from', '<dir>', "The cluster's data directory, unless PEER_SECRET", '.edgetcd'),
    ownFlag('user', '<name:password>', 'The user that adds it, if authentication is on'),
    LOG_LEVEL,
    ownFlag('no-restart', null, 'Do not restart it when its process exits'),
  ]),
  examples: [
    'npm start -- member --join http://127.0.0.1:2379 --name m4',
    'npm start -- member --join http://127.0.0.1:2379 --name m4 --learner',
    'npm start -- member --data-dir .edgetcd-m4      # again, after it was stopped',
  ],
};

/** @throws CommandError */
export function readJoinCommandLine(
  argv: readonly string[],
  environment: Environment = {},
): JoinOptions {
  const { line, variables, tls } = readSharedSettings(JOIN, argv, environment);
  const name = line.optional('name', clusterName);
  if (!line.has('join') && !line.has('data-dir')) {
    line.refuse('--join and --name are missing, or the --data-dir of an earlier start');
  }
  if (line.has('join') && !line.has('name')) line.refuse('--name is missing');
  const options = {
    name,
    join: line.optional('join', serverUrl),
    port: line.optional('port', portNumber),
    peerUrl: line.optional('peer-url', serverUrl),
    dataDir: resolve(line.optional('data-dir', directory) ?? `.edgetcd-${name}`),
    learner: line.isOn('learner'),
    secretFrom: resolve(line.value('secret-from', textValue)),
    user: line.optional('user', userAndPassword),
    logLevel: logLevelOf({ line, variables }),
    restart: !line.isOn('no-restart'),
    grpc: line.value('grpc', onOff),
  };
  line.check();
  return { ...options, variables, tls, notes: line.notes };
}
