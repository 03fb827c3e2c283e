import { keysWith } from '../../browse/keys.ts';
import { type Reversion, type ReversionOptions, restoreOf } from '../../browse/restore.ts';
import { KINDS, kindOf } from '../../browse/summary.ts';
import { Undo } from '../../browse/undo.ts';
import { limits } from '../../shared/config.ts';
import { EMPTY_BYTES } from '../../shared/lib/bytes.ts';
import { noLosses } from '../../shared/records/ended_leases.ts';
import type { Change } from '../../shared/records/record.ts';
import type { Commands } from '../command.ts';
import { badArguments, Exit, Failure } from '../failure.ts';
import { wholeNumber } from '../parsed.ts';
import type { ClientFlag } from '../spelling.ts';
import { Spool } from '../spool.ts';
import type { Task } from '../task.ts';
import { printChanges, printLosses } from './changes.ts';
import { counted, quoted } from './go_text.ts';
import { KEYS, keysOf } from './history_commands.ts';
import { asks, confirm, newSummary, progressOf, writeAll } from './write_changes.ts';

const FLAGS: readonly ClientFlag[] = [
  ...KEYS,
  {
    flag: 'ttl',
    value: '<seconds>',
    meaning: 'Also bring back keys whose lease has ended, for this time; 0: for good',
  },
  { flag: 'dry-run', meaning: 'Only show what would change' },
  { flag: 'yes', short: 'y', meaning: 'Do not ask' },
];

export const commands: Commands = {
  'restore --rev': {
    about: 'Gives keys the values, deadlines and metadata that they had at a revision.',
    usage: '<revision> <key> [range end] [flags]',
    flags: [{ flag: 'rev', value: '<revision>', meaning: 'The revision to return to' }, ...FLAGS],
    notes: [
      'It deletes keys that did not exist then: undo keeps them. It skips and lists keys that change',
      'meanwhile. Without --rev, restore creates a cluster from a snapshot: see restore --help.',
    ],
    examples: ['restore config/color --rev 41', 'restore --prefix config/ --rev 41 --dry-run'],
    run: restore,
  },
  undo: {
    about: 'Takes back the changes of one revision, or of several.',
    usage: '<revision>[..<last>] [key] [range end] [flags]',
    flags: FLAGS,
    notes: [
      'It skips and lists keys that have changed since. Run it again after an interruption. Without',
      'a key it needs the right to read all keys. The command log shows the revisions.',
    ],
    examples: ['undo 42 --dry-run', 'undo 42..57 --prefix orders/'],
    run: undo,
  },
};

async function restore(task: Task): Promise<void> {
  const revision = wholeNumber(task, 'rev');
  if (revision < 1) throw badArguments('restore needs --rev with the revision to return to');
  const keys = keysOf(task, 'restore');
  await revert(task, 'Restore', async (options) =>
    restoreOf(await task.etcd(), keys, revision, options),
  );
}

async function undo(task: Task): Promise<void> {
  const { line, rest, typed } = task;
  const [text = '', ...args] = task.args;
  const [, from, to = from] = /^(\d{1,15})(?:\.\.(\d{1,15}))?$/.exec(text) ?? [];
  const span = { first: Number(from), last: Number(to) };
  if (!(span.first >= 1 && span.first <= span.last)) {
    throw badArguments('undo begins with a revision, or with the first and the last: 42 or 42..57');
  }
  const isAll = args.length === 0 && !KEYS.some(({ flag }) => line.isOn(flag));
  const keys = isAll ? keysWith(EMPTY_BYTES) : keysOf({ line, args, rest, typed }, 'undo');
  await revert(task, 'Revert', async (options) => new Undo(await task.etcd(), keys, span, options));
}

/** Plans all changes, shows them, and then writes exactly those. @throws Failure */
async function revert(
  task: Task,
  verb: string,
  open: (options: ReversionOptions) => Promise<Reversion>,
): Promise<void> {
  const { out, err, line } = task;
  const [losses, summary] = [noLosses(), newSummary()];
  let conflicts = 0;
  const onConflict = (key: Uint8Array): void => {
    conflicts++;
    err.line(`skipped, because it has changed since: ${quoted(key)}`);
  };
  const progress = progressOf(task, null, 'versions read');
  const reversion = await open({ losses, onConflict, progress, ttlMs: ttlMsOf(task) });
  using plan = new Spool<readonly Change[]>();
  for await (const changes of reversion.changes()) {
    summary.add(changes);
    if (changes.length > 0) plan.push(changes);
  }
  printLosses(err, losses);
  if (losses.ended > 0) err.line('note: --ttl brings back the keys that are left out');
  if (line.isOn('dry-run')) {
    for (const kind of KINDS.filter((each) => summary.counts[each] > 0)) {
      for (const changes of plan) {
        printChanges(
          out,
          changes.filter((change) => kindOf(change) === kind),
        );
        await out.drained();
      }
    }
    return err.line(`this would ${summary.text}`);
  }
  if (asks(task)) await confirm(task, verb, summary);
  await writeAll(task, reversion.checked(plan), summary.total, { onConflict });
  if (conflicts === 0) return;
  const skipped = `skipped ${counted(conflicts, 'key')} that changed meanwhile`;
  throw new Failure(`${skipped}; all others are done`, Exit.changed);
}

/** @throws Failure */
function ttlMsOf(task: Task): number | undefined {
  if (!task.typed.has('ttl')) return undefined;
  const seconds = wholeNumber(task, 'ttl');
  if (seconds >= 0 && seconds <= limits.leaseTtlSecondsMax) return seconds * 1_000;
  throw badArguments(`--ttl must be from 0 to ${limits.leaseTtlSecondsMax} seconds`);
}
