import {
  allFlags,
  type Command,
  type CommandLine,
  type Environment,
} from '../../../lib/command.ts';
import { type Flag, type FlagSection, variableOf } from '../../../lib/flags.ts';
import { LOG_LEVELS, type LogLevel, parseLogLevel } from '../../../lib/log_level.ts';
import {
  MEMBERSHIP_FLAGS,
  PROCESS_FLAGS,
  SHARED_FLAGS,
} from '../../../member/config/flag_table.ts';
import { logLevel } from '../../common/flag_values.ts';
import { checkSettings, readEtcdCommandLine, unsupportedFlags } from './etcd_command.ts';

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
  const listed: readonly FlagSection[] = [[heading, [...own, ...files]], ...shared];
  const ofOne = PER_MEMBER_FLAGS.filter(isFree);
  return {
    flags: listed,
    others: [...ofOne, ...unsupportedFlags([...allFlags({ flags: listed }), ...PER_MEMBER_FLAGS])],
  };
}

/** The level of `--log-level`, or else of ETCD_LOG_LEVEL. */
export function logLevelOf({ line, variables }: SharedSettings): LogLevel {
  const level = parseLogLevel(variables['ETCD_LOG_LEVEL'] ?? '');
  return line.optional('log-level', logLevel) ?? level ?? 'info';
}

/** The command line of such a command, and the settings of every member. */
export interface SharedSettings {
  readonly line: CommandLine;
  readonly variables: Readonly<Record<string, string>>;
}

export function readSharedSettings(
  command: Command,
  argv: readonly string[],
  environment: Environment,
): SharedSettings {
  const { line, variables: given } = readEtcdCommandLine(command, argv, environment);
  const variables = { ...given };
  delete variables['ETCD_CONFIG_FILE'];
  for (const { flag } of PER_MEMBER_FLAGS) {
    const variable = variableOf(flag);
    if (variables[variable] === undefined) continue;
    delete variables[variable];
    const name = line.named(variable);
    line.notes.push(`${name} has no effect on npm start; npm run member obeys it`);
  }
  checkSettings({ line, variables }, 'edgetcd/m1');
  return { line, variables };
}
