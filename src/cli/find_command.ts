import { isHelp } from '../shared/lib/flags.ts';
import { COMMANDS, commandsBelow, wordsOf } from './commands.ts';
import { GLOBAL_FLAGS, IGNORED_FLAGS, MEMBERS_FLAG } from './global_flags.ts';
import { type ClientFlag, flagAt } from './spelling.ts';

/** A command, or else the group at which the command line ends: '' for the whole program. */
export type Found =
  | { readonly name: string; readonly args: readonly string[] }
  | { readonly group: string; readonly args: readonly string[]; readonly unknown?: string };

const FLAGS = [...GLOBAL_FLAGS, ...IGNORED_FLAGS];

/**
 * Finds the command by etcdctl's rules: flags may stand in front of each word, and the words of
 * etcdctl's commands may be abbreviated. It reads no variable and no profile.
 */
export function findCommand(argv: readonly string[]): Found {
  const first = takeWord(argv, FLAGS);
  if (first === null) return { group: '', args: argv };
  const { word, args } = first;
  if (word === 'help') return findCommand([...args, '--help']);
  const group = wordBelow('', word);
  if (group === null) return { group: '', args, unknown: word };
  if (commandsBelow(group).length === 0) return { name: formOf(group, args), args };
  // `mem` is etcdctl's group, and must not start a member.
  const alone = COMMANDS.has(word) ? { name: word, args } : null;
  const second = takeWord(args, group === 'endpoint' ? [MEMBERS_FLAG, ...FLAGS] : FLAGS);
  if (second === null) return alone ?? { group, args };
  const below = wordBelow(group, second.word);
  if (below === null) return alone ?? { group, args, unknown: second.word };
  // The only argument of `snapshot sa` is a file.
  const isFile = word === 'snapshot' && below !== second.word && !takeWord(second.args, FLAGS);
  return isFile ? { name: word, args } : { name: `${group} ${below}`, args: second.args };
}

/** The words that may follow the group. */
export function wordsBelow(group: string, commands = commandsBelow(group)): string[] {
  return [...new Set(commands.map(([name]) => wordsOf(name)[group === '' ? 0 : 1] ?? ''))];
}

/** Only etcdctl's words count for an abbreviation, so that a command of ours breaks no script. */
function wordBelow(group: string, given: string): string | null {
  if (wordsBelow(group).includes(given)) return given;
  const ofEtcdctl = commandsBelow(group).filter(([, { kind }]) => kind === 'etcdctl');
  const [only = null, ...more] = wordsBelow(group, ofEtcdctl).filter((word) =>
    word.startsWith(given),
  );
  return given !== '' && more.length === 0 ? only : null;
}

/** The form that a flag selects, or else the plain command. `--rev` counts before `--endpoints`. */
function formOf(word: string, args: readonly string[]): string {
  const flags = args.slice(0, args.includes('--') ? args.indexOf('--') : undefined);
  const given = flags.map((arg) => /^--?([^=]+)/.exec(arg)?.[1]);
  const form = [...COMMANDS].findLast(
    ([name, { selectedBy = [] }]) =>
      wordsOf(name)[0] === word && selectedBy.some((flag) => given.includes(flag)),
  );
  return form?.[0] ?? word;
}

/**
 * The first argument that belongs to no flag, and all others. The command is not known yet, so a
 * flag of its own takes the next word as its value, as in etcdctl.
 */
function takeWord(
  argv: readonly string[],
  flags: readonly ClientFlag[],
): { readonly word: string; readonly args: readonly string[] } | null {
  const before: string[] = [];
  for (let i = 0; i < argv.length && argv[i] !== '--'; i++) {
    const [arg = '', next = '-'] = argv.slice(i);
    if (!/^-./.test(arg)) return { word: arg, args: [...before, ...argv.slice(i + 1)] };
    const { flag, uses } = flagAt(argv, i, flags);
    const isOpen = flag === undefined && !arg.includes('=') && !isHelp(arg);
    // The equals sign keeps the value with its flag, whatever the flag means to the command.
    if (uses > 0) before.push(`${arg}=${argv[++i]}`);
    else if (isOpen && !/^-./.test(next) && i + 1 < argv.length) before.push(arg, argv[++i] ?? '');
    else before.push(arg);
  }
  return null;
}
