import { settingsOf as gatewaySettings } from '../../server/gateway/options/gateway_config.ts';
import { memberConfig } from '../../server/settings/member_config.ts';
import { NOT_OBEYED, VARIABLES_ONLY } from '../../server/settings/unsupported_vars.ts';
import {
  allFlags,
  type Command,
  CommandLine,
  type Environment,
  Wanted,
} from '../../shared/lib/command.ts';
import { EnvReader } from '../../shared/lib/env_reader.ts';
import { type Flag, parseFlags, variableOf } from '../../shared/lib/flags.ts';
import { type ConfigFile, readConfigFile } from './config_file.ts';
import { withKeyFiles } from './key_files.ts';

/** Variables that reach a member: etcd's settings, those of edgetcd, and secrets. */
const MEMBER_VARIABLES = /^(ETCD|EDGETCD)_|^(PEER_SECRET|ALLOW_NONE_AUTHENTICATION)$/;

/** The variables in which the Dockerfile sets the defaults of the image, by flag. */
const IMAGE_DEFAULTS = {
  'data-dir': 'EDGETCD_IMAGE_DATA_DIR',
  'listen-client-urls': 'EDGETCD_IMAGE_LISTEN_CLIENT_URLS',
  'listen-peer-urls': 'EDGETCD_IMAGE_LISTEN_PEER_URLS',
};

/**
 * An empty variable counts as not set, as in etcd, except for `ALLOW_NONE_AUTHENTICATION`: if that
 * counted as not set, a cluster on loopback would serve every client.
 */
function isMemberVariable(entry: [string, string | undefined]): entry is [string, string] {
  const [name, value] = entry;
  if (!MEMBER_VARIABLES.test(name) || value === undefined) return false;
  if (Object.values(IMAGE_DEFAULTS).includes(name)) return false;
  return value !== '' || name === 'ALLOW_NONE_AUTHENTICATION';
}

/** A command line with etcd's flags, combined with the environment. */
export interface EtcdCommandLine {
  readonly line: CommandLine;
  /** All settings of the member, by variable. */
  readonly variables: Readonly<Record<string, string>>;
}

/** etcd's settings that a command accepts but does not apply. The log or an error names each. */
export function unsupportedFlags(obeyed: readonly Flag[]): Flag[] {
  const known = new Set(obeyed.map(({ flag }) => variableOf(flag)));
  return [...NOT_OBEYED].flatMap(([variable, { isSwitch }]) => {
    if (known.has(variable)) return [];
    const flag = variable.slice('ETCD_'.length).toLowerCase().replaceAll('_', '-');
    return [{ flag, ...(isSwitch ? {} : { value: '<value>' }), meaning: '' }];
  });
}

/**
 * Reads flags and the equivalent variables of the environment. A configuration file replaces both:
 * if there is one, etcd ignores its other flags and variables.
 */
export function readEtcdCommandLine(
  command: Command,
  argv: readonly string[],
  environment: Environment,
): EtcdCommandLine {
  const ours = Object.entries(environment).filter(isMemberVariable);
  const path = pathOfFile(command, argv, environment);
  if (path === null) {
    const given = { values: environment, file: null, defaults: IMAGE_DEFAULTS };
    const line = new CommandLine(command, argv, given);
    const variables = { ...Object.fromEntries(ours), ...line.variables };
    return { line, variables: withKeyFiles(line, variables) };
  }
  const file = openFile(command, path);
  const values = typeof file === 'string' ? {} : file.variables;
  const line = new CommandLine(command, argv, { values, file: path });
  if (typeof file === 'string') line.refuse(file);
  else {
    line.notes.push(...file.notes.map((note) => `${path}: ${note}`));
    for (const problem of file.problems) line.refuse(`${path}: ${problem}`);
  }
  const isIgnored = (name: string): boolean =>
    name.startsWith('ETCD_') && !VARIABLES_ONLY.includes(name);
  for (const [name] of ours) {
    if (isIgnored(name) && name !== 'ETCD_CONFIG_FILE') {
      line.notes.push(`${name} is ignored: ${path} decides`);
    }
  }
  const kept = ours.filter(([name]) => !isIgnored(name));
  const variables = { ...Object.fromEntries(kept), ...values, ...line.variables };
  return { line, variables: withKeyFiles(line, variables) };
}

function pathOfFile(
  command: Command,
  argv: readonly string[],
  environment: Environment,
): string | null {
  const given = parseFlags(argv, allFlags(command)).values.get('config-file')?.at(-1);
  return given || environment['ETCD_CONFIG_FILE'] || null;
}

/** The file, or the error in it. */
function openFile(command: Command, path: string): ConfigFile | string {
  try {
    return readConfigFile(path, new Map(allFlags(command).map((flag) => [flag.flag, flag])));
  } catch (error) {
    if (!(error instanceof Wanted)) throw error;
    return `--config-file must be ${error.message}, not "${path}"`;
  }
}

/**
 * Checks a member's settings with the code of the member and of its gateway, so that a command
 * rejects invalid settings before it starts anything.
 */
export function checkSettings({ line, variables }: EtcdCommandLine, objectName: string): void {
  // Members on this machine serve their clients without a login, unless the variable forbids it.
  const atGateway = { ALLOW_NONE_AUTHENTICATION: 'yes', ...variables, ETCD_NAME: 'm1' };
  const read = new EnvReader({});
  read.attempt(() => memberConfig(objectName, variables));
  read.attempt(() => gatewaySettings(atGateway));
  for (const problem of new Set(read.problems)) line.refuse(line.named(problem));
}
