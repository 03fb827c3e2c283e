import { createReadStream } from 'node:fs';
import { createInterface } from 'node:readline';
import { changesTo } from '../../../browse/changes.ts';
import { type KeyAndValue, keyLine, parseKeyLine } from '../../../browse/key_lines.ts';
import { keysAt } from '../../../browse/keys.ts';
import type { Commands } from '../command.ts';
import { badArguments } from '../failure.ts';
import { wholeNumber } from '../parsed.ts';
import type { Task } from '../task.ts';
import { writeAsked } from './history_commands.ts';
import { selectedKeys } from './key_requests.ts';

export const commands: Commands = {
  export: {
    about: 'Prints keys and values as lines of JSON.',
    usage: '[key] [range end] [flags]',
    flags: [
      { flag: 'prefix', meaning: 'All keys with the prefix' },
      { flag: 'from-key', meaning: 'All keys from this one on' },
      { flag: 'rev', value: '<revision>', meaning: 'As of this revision' },
    ],
    notes: ['Without a key it prints all of them. Bytes that are not text are in base64.'],
    examples: ['export > all.jsonl', 'export --prefix config/ > config.jsonl'],
    run: exportKeys,
  },
  import: {
    about: 'Writes the keys of an export.',
    usage: '[file] [flags]',
    flags: [
      { flag: 'dry-run', meaning: 'Only show what would change' },
      { flag: 'yes', short: 'y', meaning: 'Do not ask' },
    ],
    notes: [
      'Without a file it reads the standard input. It writes only keys that differ, deletes none,',
      'and overwrites nothing that changes meanwhile.',
    ],
    examples: ['import config.jsonl --dry-run', 'import config.jsonl'],
    run: importKeys,
  },
};

async function exportKeys(task: Task): Promise<void> {
  if (task.args.length > 2) throw badArguments('export accepts a key and a range end');
  const all = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };
  const keys = task.args.length === 0 ? all : selectedKeys(task);
  for await (const kv of keysAt(await task.etcd(), keys, wholeNumber(task, 'rev'))) {
    task.out.line(keyLine(kv));
  }
}

async function importKeys(task: Task): Promise<void> {
  const [file, ...more] = task.args;
  if (more.length > 0) throw badArguments('import accepts one file');
  const input = file === undefined ? task.input : createReadStream(file);
  const wanted: KeyAndValue[] = [];
  let number = 0;
  for await (const line of createInterface({ input })) {
    number++;
    if (line.trim() !== '') wanted.push(parseKeyLine(line, number));
  }
  await writeAsked(task, await changesTo(await task.etcd(), wanted), 'Write');
}
