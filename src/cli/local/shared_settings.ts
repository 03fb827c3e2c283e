import { logLevel, onOff } from '../../node/common/flag_values.ts';
import { hasCertificate, type MemberTls } from '../../node/tls/tls_settings.ts';
import {
  MEMBERSHIP_FLAGS,
  PROCESS_FLAGS,
  SHARED_FLAGS,
  TLS_FLAGS,
} from '../../server/settings/flag_table.ts';
import {
  allFlags,
  type Command,
  type CommandLine,
  type Environment,
} from '../../shared/lib/command.ts';
import { type Flag, type FlagSection, variableOf } from '../../shared/lib/flags.ts';
import { LOG_LEVELS, type LogLevel, parseLogLevel } from '../../shared/lib/log_level.ts';
import { checkSettings, readEtcdCommandLine, unsupportedFlags } from './etcd_command.ts';
import { readTls, TLS_VARIABLES } from './tls_flags.ts';

/** A flag of edgetcd's own, which has no variable. @param value null for a switch */
export function ownFlag(
  flag: string,
  value: string | null,
  meaning: string,
  fallback?: string,
): Flag {
  return {
    flag,
    ...(value === null ? {} : { value }),
    meaning,
    ...(fallback === undefined ? {} : { fallback }),
    isOwn: true,
  };
}

export const LOG_LEVEL = ownFlag(
  'log-level',
  '<level>',
  `Members' lines shown: ${LOG_LEVELS.join(', ')}`,
  'info',
);

/** etcd's settings that `npm start` determines itself for each member. */
const PER_MEMBER_FLAGS = allFlags({ flags: [PROCESS_FLAGS, ...MEMBERSHIP_FLAGS] }).filter(
  ({ flag }) => flag !== 'config-file',
);

/** The flags of a command that starts members: its own, and all those that members can share. */
export function startFlags(
  heading: string,
  own: readonly Flag[],
): Pick<Command, 'flags' | 'others'> {
  const isFree = ({ flag }: Flag): boolean => own.every((each) => each.flag !== flag);
  const files = PROCESS_FLAGS[1].filter(({ flag }) => flag === 'config-file');
  const shared = SHARED_FLAGS.map(([title, flags]): FlagSection => [title, flags.filter(isFree)]);
  const listed: readonly FlagSection[] = [[heading, [...own, ...files]], ...TLS_FLAGS, ...shared];
  const ofOne = PER_MEMBER_FLAGS.filter(isFree);
  return {
    flags: listed,
    others: [...ofOne, ...unsupportedFlags([...allFlags({ flags: listed }), ...PER_MEMBER_FLAGS])],
  };
}

/** The level of `--log-level`, or else of ETCD_LOG_LEVEL. */
export function logLevelOf({ line, variables }: Omit<SharedSettings, 'tls'>): LogLevel {
  const level = parseLogLevel(variables['ETCD_LOG_LEVEL'] ?? '');
  return line.optional('log-level', logLevel) ?? level ?? 'info';
}

/** The command line of such a command, and the settings of every member. */
export interface SharedSettings {
  readonly line: CommandLine;
  readonly variables: Readonly<Record<string, string>>;
  readonly tls: MemberTls | null;
}

export function readSharedSettings(
  command: Command,
  argv: readonly string[],
  environment: Environment,
): SharedSettings {
  const { line, variables: given } = readEtcdCommandLine(command, argv, environment);
  const variables = { ...given };
  for (const variable of ['ETCD_CONFIG_FILE', ...TLS_VARIABLES]) delete variables[variable];
  for (const { flag } of PER_MEMBER_FLAGS) {
    const variable = variableOf(flag);
    if (variables[variable] === undefined) continue;
    delete variables[variable];
    const name = line.named(variable);
    line.notes.push(`${name} has no effect on npm start; npm run member obeys it`);
  }
  checkSettings({ line, variables }, 'edgetcd/m1');
  const tls = readTls(line);
  if (tls !== null && !line.value('grpc', onOff)) {
    line.refuse('--grpc=false and TLS exclude each other: the process that serves gRPC serves TLS');
  }
  if (tls?.clients && !hasCertificate(tls.clients)) {
    line.refuse('TLS takes both --cert-file and --key-file, or --auto-tls');
  }
  return { line, variables, tls };
}
