import type { messages } from '../../client/index.ts';
import type { Commands } from '../command.ts';
import { badArguments, Failure } from '../failure.ts';
import { commandFor, shellWord } from '../shell_word.ts';
import type { Task } from '../task.ts';
import { hasTerminal, isConfirmed } from '../terminal.ts';
import { counted } from './go_text.ts';
import { DEL_FLAGS, delRequest } from './key_requests.ts';
import { isMessage, printDelete, printMessage } from './print.ts';

export const commands: Commands = {
  del: {
    about: 'Deletes keys.',
    usage: '<key> [range end] [flags]',
    formats: ['simple', 'json', 'fields', 'protobuf'],
    hasHex: true,
    flags: [
      ...DEL_FLAGS,
      { flag: 'range', meaning: 'Confirms that two arguments are a range, not two keys' },
      { flag: 'yes', short: 'y', meaning: 'Do not ask' },
    ],
    notes: ['On a terminal, the command asks before it deletes several keys.'],
    examples: ['del config/color', 'del --prefix config/'],
    run: del,
  },
};

async function del(task: Task): Promise<number | void> {
  const { line, args, err } = task;
  const request = delRequest(task);
  if (args.length === 2 && !line.isOn('range')) {
    const [from = '', to = ''] = args.map(shellWord);
    throw badArguments(
      `del ${from} ${to} deletes all keys from the first up to the second: add --range if you mean ` +
        'that, and delete single keys one by one',
    );
  }
  const etcd = await task.etcd();
  const isMany = request.rangeEnd !== undefined;
  const mustAsk = isMany && hasTerminal(task) && !line.isOn('yes');
  if (mustAsk && !(await mayDelete(task, request))) throw new Failure('nothing was deleted');
  const response = await etcd.call('/v3/kv/deleterange', request);
  if (isMessage(task)) printMessage(task, 'DeleteRangeResponse', response);
  else printDelete(task, response);
  const revision = response.header?.revision ?? 0;
  if (response.deleted === 0 || !err.isTerminal || revision <= 1) return;
  const flags = ['prefix', 'from-key'].filter((flag) => line.isOn(flag)).map((flag) => `--${flag}`);
  const words = ['undo', String(revision), ...flags];
  err.line(`undo: ${commandFor(task, words, args)}`);
}

/** Asks for several keys. One key, or none, needs no question. */
async function mayDelete(
  task: Task,
  { key, rangeEnd }: Partial<messages.DeleteRangeRequest>,
): Promise<boolean> {
  const etcd = await task.etcd();
  const { count } = await etcd.call('/v3/kv/range', { key, rangeEnd, countOnly: true });
  task.target.announce();
  return count < 2 || isConfirmed(task, `Delete ${counted(count, 'key')}?`);
}
