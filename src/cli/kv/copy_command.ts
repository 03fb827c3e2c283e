import { DEFAULT_CLUSTER } from '../../shared/api/printed_command.ts';
import { type Move, textOfMove } from '../../shared/api/workers_kv/moves.ts';
import { kvCopyLimits, kvMoveLimits } from '../../shared/config/workers_kv.ts';
import { must } from '../../shared/lib/assert.ts';
import { parseDuration } from '../../shared/lib/duration.ts';
import { pause } from '../../shared/lib/timers.ts';
import { counted, quoted, sizeText } from '../client/go_text.ts';
import { progressOf } from '../client/write_changes.ts';
import type { Commands } from '../command.ts';
import { asFailure, badArguments, Failure } from '../failure.ts';
import { OPERATOR_TOKEN_FLAG } from '../global_flags.ts';
import type { Task } from '../task.ts';
import { hasTerminal, isConfirmed } from '../terminal.ts';
import { Copy, type Problems } from './copy.ts';
import { Stores } from './stores.ts';
import type { Problem } from './verdict.ts';
import { movesAt, WorkersKv } from './workers_kv.ts';

export const commands: Commands = {
  'kv copy': {
    about: 'Copies a namespace of Workers KV to edgetcd, or back, while your app runs.',
    usage: '[KV binding] [flags]',
    flags: [
      { flag: 'back', meaning: 'Copy from edgetcd to Workers KV' },
      { flag: 'dry-run', meaning: 'Only show what would change' },
      { flag: 'overwrite', meaning: 'Replace the keys that differ, after a preview' },
      { flag: 'delete', meaning: 'Delete the keys that only the target has, after a preview' },
      { flag: 'yes', short: 'y', meaning: 'Do not ask after the preview' },
      {
        flag: 'settle',
        value: '<duration>',
        meaning: 'How long Workers KV may show an old value; 0s suits a local one',
        fallback: `${kvMoveLimits.settleMs / 1000}s`,
      },
      OPERATOR_TOKEN_FLAG,
    ],
    notes: [
      'The variable EDGETCD_KV_FROM of the Worker names the namespace, or with --back EDGETCD_KV_TO.',
      'It exits with 0 only if both stores then agree. After an interruption, run it again.',
      'See docs/guide/move-from-kv.md.',
    ],
    examples: ['kv copy --dry-run', 'kv copy', 'kv copy OLD_KV --back'],
    run: copyNamespace,
  },
};

const WAYS_OUT: Readonly<Record<Problem, string>> = {
  differs: 'the target has another state of the key. --overwrite replaces it',
  extra: 'only the target has the key. --delete deletes it',
  changing: 'writes of the key keep failing, or do not use the binding. Repeat the command',
  'too-large': `the value exceeds ${kvCopyLimits.valueBytesMax.toLocaleString('en')} bytes, or the cluster's limit for a request. Keep it elsewhere, such as in R2, and delete the key`,
  expiring: 'Workers KV takes no key that expires within a minute. Repeat the command after that',
  invalid:
    'Workers KV does not allow the name, the metadata or so late an expiration. Change or delete the key in edgetcd',
};

/** A user who has set the wrong variable must not take the app's only data for leftovers. */
const NOT_COPIED =
  'If this namespace has data that you have not copied to edgetcd yet, delete nothing: name it in EDGETCD_KV_FROM instead, deploy, and run `edgetcd kv copy`';

/** On the way back without a recorded copy, Workers KV may have the app's only data. */
const WITHOUT_RECORD: Readonly<Partial<Record<Problem, string>>> = {
  differs:
    'no copy is recorded, so Workers KV may have the right state of the key. Compare both before you use --overwrite',
  extra: 'only Workers KV has the key, and no copy is recorded. Do not remove the namespace',
};

async function copyNamespace(task: Task): Promise<void> {
  if (task.args.length > 1) throw badArguments('kv copy accepts one KV binding');
  const settle = task.line.value('settle', (text) => text);
  const settleMs = parseDuration(settle);
  if (settleMs === null || settleMs < 0 || settleMs >= kvMoveLimits.markSeconds * 1000) {
    throw badArguments(`--settle must be a duration below a day, such as 65s, not "${settle}"`);
  }
  const { stores, cluster } = await storesOf(task);
  const { binding, prefix } = stores.kv.move;
  // This cannot be a refusal: a new namespace has no record, and neither has a copy by 0.8.0.
  const isUnrecorded = stores.isBack && !(await stores.record.isCopied());
  if (isUnrecorded) {
    task.err.line(
      `note: no successful copy of ${binding} is recorded in ${cluster}. ${NOT_COPIED}`,
    );
  }
  const isDry = task.line.isOn('dry-run');
  const copy = new Copy(stores, {
    isDry,
    pause,
    progress: (all, verb) => progressOf(task, all, verb),
    approve: (differences) => approve(task, differences),
    settle: (pending) => {
      const then = pending === 0 ? '' : `, to look at ${counted(pending, 'key')} again`;
      if (settleMs > 0) task.err.line(`waiting ${settle} until Workers KV shows all writes${then}`);
      return pause(settleMs);
    },
  });
  const problems = await copy.run().catch((error: unknown) => {
    const failure = asFailure(error);
    if (failure === null) throw error;
    const advice = 'Remove the cause and repeat the command: it continues with the missing keys';
    throw new Failure(`${failure.message}\n${summaryOf(copy, isDry)}. ${advice}`, failure.exit);
  });
  task.out.line(summaryOf(copy, isDry));
  if ((await stores.marks.survey()).isEmpty) {
    task.err.line(
      `note: in the last day, no write came through a binding with the prefix ${prefix}. ` +
        'If your app writes, check its binding before you switch',
    );
  }
  // The command may have reached staging, or `edgetcd dev`.
  const both = `the namespace ${binding}, and the prefix ${prefix} in ${cluster}`;
  if (problems.size === 0) {
    return task.out.line(`${isDry ? 'all keys can move' : 'both stores agree'}: ${both}`);
  }
  print(task, problems);
  const advice = { ...WAYS_OUT, ...(isUnrecorded && WITHOUT_RECORD) };
  const ways = [...new Set(problems.values())].map((each) => `  ${each}: ${advice[each]}`);
  const caution = stores.isBack ? 'so keep both' : 'so do not switch yet';
  const head = `the stores do not agree on ${counted(problems.size, 'key')}, ${caution}`;
  throw new Failure([head, ...ways, `The stores are ${both}`].join('\n'));
}

async function storesOf(task: Task): Promise<{ stores: Stores; cluster: string }> {
  const operator = await task.asOperator();
  // With --user, the access has that login instead of the token.
  const given = task.text('token') ?? task.environment['EDGETCD_OPERATOR_TOKEN'];
  const { token = given, cluster = null } = operator.access;
  if (!token) throw badArguments('--token is missing: it is the secret EDGETCD_OPERATOR_TOKEN');
  operator.checkWritable();
  const url = must(operator.deploymentUrls[0], 'an endpoint');
  const route = { url, token, fetch: operator.fetch, pause };
  const moves = await movesAt(route);
  const move = chosenMove(task, moves, cluster);
  // Outside of the owner's route, the keys of the cluster need the login of a user.
  const target = task.target.access.token === token ? operator : task.target;
  const etcd = await target.clientOf(target.endpoints, { timeoutMs: kvMoveLimits.requestMs });
  const stores = new Stores(etcd, new WorkersKv(route, move));
  // A wrong setting shows now, and not after the first minute.
  await stores.kv.step('read', []);
  const ends = [`the namespace ${move.binding}`, `the prefix ${move.prefix}`];
  task.err.line(`from ${(stores.isBack ? ends.reverse() : ends).join(' to ')}`);
  for (const { variable, binding } of moves) {
    if (variable !== move.variable || binding === move.binding) continue;
    task.err.line(`note: ${variable} also names ${binding}, which needs a copy of its own`);
  }
  return { stores, cluster: target.describe() };
}

/** The copy always reads the store that the app reads, so it cannot bring back an old state. */
function chosenMove(task: Task, moves: readonly Move[], cluster: string | null): Move {
  const [binding] = task.args;
  const isBack = task.line.isOn('back');
  const variable = isBack ? 'EDGETCD_KV_TO' : 'EDGETCD_KV_FROM';
  const named = moves.filter((move) => (binding ?? move.binding) === move.binding);
  const [move, ...others] = named.filter((each) => each.variable === variable);
  if (move === undefined && named[0]) {
    const [store, flag] = isBack ? ['Workers KV', 'without'] : ['edgetcd', 'with'];
    throw new Failure(
      `with ${textOfMove(named[0])} your app is set to read from ${store}, and this copy could undo its ` +
        `writes. The command ${flag} --back copies from there${isBack ? '' : `\n${NOT_COPIED}`}`,
    );
  }
  if (move === undefined) {
    throw new Failure(
      `the variable ${variable} of the Worker names no namespace${binding ? ` ${binding}` : ''}. ` +
        'To begin a move, see docs/guide/move-from-kv.md. After a switch, no copy is needed',
    );
  }
  if (others.length > 0) {
    throw badArguments(`name one of ${[move, ...others].map((each) => each.binding).join(', ')}`);
  }
  if (move.cluster === cluster) return move;
  const flag = `--cluster ${move.cluster ?? DEFAULT_CLUSTER}`;
  throw badArguments(`${textOfMove(move)} is about another cluster: add ${flag}`);
}

async function approve(task: Task, differences: Problems): Promise<string[]> {
  const { line } = task;
  const wanted = new Map(
    [...differences]
      .map(([name, problem]) => [name, problem === 'extra' ? 'delete' : 'overwrite'] as const)
      .filter(([, flag]) => line.isOn(flag)),
  );
  if (wanted.size === 0) return [];
  print(task, wanted);
  if (line.isOn('yes') || line.isOn('dry-run')) return [...wanted.keys()];
  if (!hasTerminal(task)) {
    task.err.line('note: there is no terminal to ask, so these changes also need --yes');
    return [];
  }
  const question = `Change ${counted(wanted.size, 'key')} of the target as listed?`;
  return (await isConfirmed(task, question)) ? [...wanted.keys()] : [];
}

function print({ out }: Task, keys: ReadonlyMap<string, string>): void {
  for (const line of [...keys].map(([name, what]) => `${what} ${quoted(name)}`).sort()) {
    out.line(line);
  }
  out.flush();
}

function summaryOf({ counts }: Copy, isDry: boolean): string {
  const { created, overwritten, deleted, bytes } = counts;
  const parts = [
    `${isDry ? 'would copy' : 'copied'} ${counted(created + overwritten, 'key')} with ${sizeText(bytes)}`,
    ...(overwritten > 0 ? [`overwriting ${counted(overwritten, 'key')}`] : []),
    ...(deleted > 0 ? [`deleting ${counted(deleted, 'key')}`] : []),
  ];
  return parts.join(', ');
}
