import { EtcdError } from '../client/index.ts';
import { release } from '../node/common/version.ts';
import { ETCD_VERSION } from '../shared/config/etcd_version.ts';
import { allFlags, CommandError, helpText } from '../shared/lib/command.ts';
import { isHelp, nearest, parseFlags } from '../shared/lib/flags.ts';
import { withoutPasswords } from '../shared/lib/passwords.ts';
import { asTyped } from '../shared/lib/typed_command.ts';
import { describedAs, isLocal, parse } from './command.ts';
import {
  COMMANDS,
  commandsBelow,
  FIRST_COMMANDS,
  KINDS,
  type Kind,
  loadCommand,
} from './commands.ts';
import { asFailure, badArguments, Exit, Failure, reasonOf } from './failure.ts';
import { type Found, findCommand, wordsBelow } from './find_command.ts';
import { noteProxy } from './proxy_advice.ts';
import { Task } from './task.ts';
import { type Streams, streamsOf } from './terminal.ts';

/**
 * Runs the program. An error that the user can fix is printed without its stack.
 * @returns the exit code
 */
export async function run(argv: readonly string[], streams = streamsOf()): Promise<number> {
  const found = findCommand(argv);
  const isLikeEtcd = ['local', 'operator'].includes(kindOf(found));
  const started: { task?: Task } = {};
  try {
    const hasOurVersion = 'group' in found || (isLikeEtcd && found.name !== 'wrangler');
    if (hasOurVersion && argv.some((arg) => /^--?version$/.test(arg))) {
      streams.out.line(`edgetcd ${release()}, compatible with etcd ${ETCD_VERSION}`);
      return 0;
    }
    if ('name' in found) {
      const exit = (await runCommand(found, streams, started)) ?? 0;
      const advice = exit === 0 ? null : await adviceOn(started.task);
      if (advice !== null) throw advice;
      if (exit !== 0) noteProxy(started.task);
      return exit;
    }
    streams.out.line(overviewOf(found));
    return 0;
  } catch (error) {
    const cause = (await adviceOn(started.task)) ?? error;
    const failure = isLikeEtcd
      ? await failureLikeEtcd(cause, started.task)
      : asFailure(cause, started.task?.hasWritten);
    if (failure === null) throw error;
    const [message, exit] = [withoutPasswords(failure.message), failure.exit];
    streams.out.flush();
    streams.err.line(isLikeEtcd ? asTyped(`edgetcd: ${message}`) : `Error: ${message}`);
    noteProxy(started.task);
    return exit;
  } finally {
    streams.out.flush();
    streams.err.flush();
  }
}

/** The better error for a command that has failed because of its target; or null. */
async function adviceOn(task: Task | undefined): Promise<Failure | null> {
  const target = task?.targets.find(({ replies }) => replies.areForeign || replies.mayLackRoute);
  if (target === undefined) return null;
  // The advice is itself an error, for which the endpoint is not asked again.
  task?.targets.splice(0);
  return (await import('./endpoint_advice.ts')).adviceOnEndpoint(target);
}

/** Only an unknown word below a group of etcdctl is an error of etcdctl's. */
function kindOf(found: Found): Kind {
  if ('name' in found) return COMMANDS.get(found.name)?.kind ?? 'local';
  const [[, first] = []] = commandsBelow(found.group);
  return found.unknown === undefined || first === undefined ? 'local' : first.kind;
}

async function runCommand(
  { name, args }: Extract<Found, { name: string }>,
  streams: Streams,
  started: { task?: Task },
): Promise<number | void> {
  const use = COMMANDS.get(name)?.needsNode;
  if (use !== undefined && !args.some(isHelp)) {
    // The download of a Node may take a minute, in which no command may reach production.
    if (name === 'dev') (await import('./local/dev_owner.ts')).announceStart(args);
    const node = await (await import('../node/toolchain.mjs')).currentNode(use);
    const { runWithNode } = await import('../node/run_program.mjs');
    if (node !== process.execPath) return runWithNode(node, process.argv.slice(1));
  }
  const command = await loadCommand(name);
  const help = () => streams.out.line(helpText(describedAs(name, command)));
  if (isLocal(command)) {
    return parseFlags(args, allFlags(command)).help ? help() : command.run(args);
  }
  const parsed = parse(name, command, args, streams.environment);
  if (parsed.line.help) return help();
  const task = new Task(parsed, streams, COMMANDS.get(name)?.kind === 'etcdctl');
  started.task = task;
  const { formats = ['simple'] } = command;
  // Before the request, so that nothing is written without a result.
  if (!formats.includes(task.format)) {
    throw new Failure(`${task.format} not supported as output format`, Exit.format);
  }
  return command.run(task);
}

/** etcd exits with 2 after an invalid command line, and with 1 after any other failure. */
async function failureLikeEtcd(error: unknown, task?: Task): Promise<Failure | null> {
  const { InstallError } = await import('../node/toolchain.mjs');
  if (error instanceof InstallError) return new Failure(error.message);
  if (error instanceof EtcdError && task !== undefined) {
    const reason = reasonOf(error).replace(/^edgetcd: /, '');
    return new Failure(/^https?:/.test(reason) ? reason : `${task.target.endpoints}: ${reason}`);
  }
  // Only the client reports bad input by this type. Elsewhere it is a bug, which needs its stack.
  if (error instanceof TypeError && task === undefined) return null;
  const failure = asFailure(error);
  const isUsage = error instanceof CommandError || failure?.exit === Exit.arguments;
  return failure !== null && isUsage ? new Failure(failure.message, Exit.usage) : failure;
}

/** Lists the commands of the program, or of a group such as `lease`. @throws Failure */
function overviewOf({ group, args, unknown }: Extract<Found, { group: string }>): string {
  const program = `edgetcd ${group}`.trim();
  const hint = `${program} --help lists the commands`;
  if (unknown !== undefined) {
    const near = nearest(unknown, wordsBelow(group));
    // A switch in front of its command has taken the name of the command as its value.
    const flag = args.find((arg, i) => /^-[^=]+$/.test(arg) && COMMANDS.has(args[i + 1] ?? ''));
    const guess = flag === undefined ? near : `${flag}=true`;
    const name = `${group} ${unknown}`.trim();
    const text = `unknown command "${name}"${guess === null ? '' : `; did you mean ${guess}?`}`;
    throw badArguments(`${text}\n${hint}`);
  }
  if (args.length > 0 && !args.some(isHelp)) throw badArguments(`the command is missing\n${hint}`);
  const isShort = group === '' && !args.includes('--all');
  const all = commandsBelow(group);
  const sections = isShort
    ? Object.entries(FIRST_COMMANDS)
    : Object.entries(KINDS).map(([kind, heading]): [string, string[]] => [
        heading,
        all.filter(([, listed]) => listed.kind === kind).map(([name]) => name),
      ]);
  const width = Math.max(...sections.flatMap(([, names]) => names.map((name) => name.length)));
  const lines = sections.flatMap(([heading, names]) => {
    const rows = names.map((name) => `  ${name.padEnd(width)}  ${COMMANDS.get(name)?.summary}`);
    return rows.length === 0 ? [] : [`${heading}:`, ...rows, ...(isShort ? [] : [''])];
  });
  return [
    ...(group === '' ? [ABOUT, ''] : []),
    isShort ? `Usage: ${program} <command> [flags]` : `Usage:\n  ${program} <command> [flags]\n`,
    ...lines,
    ...(isShort
      ? [`edgetcd --help --all lists all ${all.length} commands, with those of etcdctl.`]
      : []),
    'edgetcd <command> --help lists the flags of a command.',
  ].join('\n');
}

const ABOUT = 'etcd for the edge: a replicated, strongly consistent key-value store.';
