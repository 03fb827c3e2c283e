import { allFlags, type Command, CommandLine, type Environment } from '../shared/lib/command.ts';
import { badArguments } from './failure.ts';
import {
  ALL_MEMBERS,
  FORMAT_FLAG,
  type Format,
  GLOBAL_FLAGS,
  HEX_FLAG,
  IGNORED_FLAGS,
  MEMBERS_FLAG,
  variablesOf,
} from './global_flags.ts';
import type { Parsed } from './parsed.ts';
import { type ClientFlag, spelled } from './spelling.ts';
import type { Task } from './task.ts';

/** A command that speaks to a cluster. */
export interface ClientCommand {
  readonly about: string;
  /** The arguments. */
  readonly usage: string;
  readonly flags?: readonly ClientFlag[];
  readonly notes?: readonly string[];
  /** Without the name of the program. */
  readonly examples: readonly string[];
  /** The formats of its output; `simple` if not set. */
  readonly formats?: readonly Format[];
  /** `--hex` changes its output. */
  readonly hasHex?: true;
  /** @returns the exit code, 0 if none. */
  readonly run: (task: Task) => Promise<number | void>;
}

/** A command that runs something on this machine. It reads its flags by the rules of etcd. */
export interface LocalCommand extends Command {
  /** @returns the exit code, 0 if none. */
  readonly run: (argv: readonly string[]) => Promise<number | void>;
}

/** The commands of a module, by their names. */
export type Commands<C = ClientCommand> = Readonly<Record<string, C>>;

export function isLocal(command: ClientCommand | LocalCommand): command is LocalCommand {
  return 'name' in command;
}

/** The description for the help text and for errors. */
export function describedAs(name: string, command: ClientCommand | LocalCommand): Command {
  if (isLocal(command)) return command;
  const { about, usage, notes, examples } = command;
  const flags = [...(command.flags ?? []), ...outputFlagsOf(command)];
  // A flag of the command replaces a global one.
  const rest = GLOBAL_FLAGS.filter((each) => !flags.some(({ flag }) => flag === each.flag));
  const others = rest.filter((flag) => !OUTPUT_FLAGS.includes(flag));
  return {
    name: `edgetcd ${name}`,
    about,
    usage,
    flags:
      flags.length === 0
        ? [['Flags', others]]
        : [
            ['Flags', flags],
            ['For every command', others],
          ],
    others: [...IGNORED_FLAGS, ...rest.filter((flag) => OUTPUT_FLAGS.includes(flag))],
    ...(notes !== undefined && { notes }),
    examples: examples.map((example) => `edgetcd ${example}`),
  };
}

/** Every command reads these, because a script may set their variables for all of its commands. */
const OUTPUT_FLAGS = [FORMAT_FLAG, HEX_FLAG];

/** The help offers only the formats that a command has, and `--hex` only where it has an effect. */
function outputFlagsOf({ formats = ['simple'], hasHex }: ClientCommand): ClientFlag[] {
  const meaning = `${formats.slice(0, -1).join(', ')} or ${formats.at(-1)}`;
  return [
    ...(formats.length > 1 ? [{ ...FORMAT_FLAG, meaning }] : []),
    ...(hasHex ? [HEX_FLAG] : []),
  ];
}

/** An empty one of these, as from an unset variable of a script, would mean another cluster. */
const NAMING_FLAGS = ['endpoints', 'cluster', 'profile', 'local', 'owner', 'dest-cluster'];

/** Reads a command line by the rules of etcdctl. @throws CommandError, Failure */
export function parse(
  name: string,
  command: ClientCommand,
  argv: readonly string[],
  environment: Environment = {},
): Parsed {
  const described = describedAs(name, command);
  const { values, args, rest } = spelled(argv, allFlags(described));
  const all = new Map([...variablesOf(environment), ...values]);
  const flags = [...all].map(([flag, value]) => `--${flag}=${value}`);
  const line = new CommandLine(described, [...flags, ...args]);
  if (!line.help) {
    line.check(Number.POSITIVE_INFINITY);
    const empty = NAMING_FLAGS.find((flag) => all.get(flag)?.replaceAll(',', '').trim() === '');
    if (empty) throw badArguments(`--${empty} is empty`);
    if (all.get('cluster') === ALL_MEMBERS && !command.flags?.includes(MEMBERS_FLAG)) {
      throw badArguments(`--cluster must be the name of one cluster, not "${ALL_MEMBERS}"`);
    }
  }
  return { line, args: [...line.args, ...(rest ?? [])], rest, typed: new Set(values.keys()) };
}
