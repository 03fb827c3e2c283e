import { readFile } from 'node:fs/promises';
import { setFlagsFromString } from 'node:v8';
import { plan, withLeases } from '../../../browse/import/plan.ts';
import { type KeyFile, readKeyFile } from '../../../browse/import/read_file.ts';
import { ImportError, type ImportOptions, OPTIONS } from '../../../browse/import/source.ts';
import { limits } from '../../../config.ts';
import type { Commands } from '../command.ts';
import { badArguments, Exit, Failure } from '../failure.ts';
import type { Task } from '../task.ts';
import { readInput } from '../terminal.ts';
import { argumentBytes, counted, sizeText } from './go_text.ts';
import { isAgreed, progressOf, writeAll } from './write_changes.ts';

export const commands: Commands = {
  import: {
    about: 'Writes the keys of a file.',
    usage: '[file] [flags]',
    flags: [
      { flag: 'prefix', value: '<text>', meaning: 'Put this in front of each key' },
      { flag: 'format', value: '<name>', meaning: Object.keys(OPTIONS.format).join(', ') },
      {
        flag: 'nested',
        value: '<way>',
        meaning: 'A map in a map: keys makes keys such as a/b, json makes one value',
      },
      { flag: 'variables', value: '<way>', meaning: '$NAME in a .env file: keep or expand' },
      { flag: 'dry-run', meaning: 'Only show what would change' },
      { flag: 'yes', short: 'y', meaning: 'Do not ask' },
    ],
    notes: [
      'It reads an export, the output of etcdctl get -w json or consul kv export, a bulk file of',
      'Workers KV, a JSON or YAML map, or a .env file. It finds the format, or names the flag that',
      'decides. Without a file it reads the standard input. It writes only keys that differ, deletes',
      'none, and overwrites nothing that changes meanwhile.',
    ],
    examples: ['import config.jsonl --dry-run', 'import .env --prefix config/'],
    run: importKeys,
  },
};

async function importKeys(task: Task): Promise<void> {
  const { format, entries, notes, lineAt } = await keyFileOf(task);
  task.err.line(`read ${counted(entries.length, 'key')} from ${OPTIONS.format[format]}`);
  for (const note of notes) task.err.line(`note: ${note}`);
  const large = entries.find(
    ({ key, value }) => key.length + value.length > limits.requestBytesMax,
  );
  if (large !== undefined) {
    const size = sizeText(large.key.length + large.value.length);
    task.err.line(`note: line ${lineAt(large.at)}: ${size} are above the usual limit of a request`);
  }
  const etcd = await task.etcd();
  const planned = await plan(etcd, entries, progressOf(task, entries.length, 'compared'));
  if (!(await isAgreed(task, planned, 'Write'))) return;
  const changes = await withLeases(etcd, planned);
  await writeAll(task, changes, ({ wanted }) => ` in line ${lineAt(wanted.at)}`);
}

/** @throws Failure */
async function keyFileOf(task: Task): Promise<KeyFile> {
  const [name = '-', ...more] = task.args;
  if (more.length > 0) throw badArguments('import accepts one file');
  const options = optionsOf(task);
  // V8 lets garbage pile up while the data grows: the peak would be over 100 MB higher.
  setFlagsFromString('--semi-space-growth-factor=1 --heap-growing-percent=20');
  try {
    return await readKeyFile(
      await (name === '-' ? readInput(task) : readFile(name)),
      name,
      options,
    );
  } catch (error) {
    if (!(error instanceof ImportError)) throw error;
    const ways = error.choices.map((way) => `  --${way.option} ${way.value}: ${way.meaning}`);
    const question = ways.length === 0 ? [] : ['Say how to read it:', ...ways];
    throw new Failure(
      [`${error.message}; nothing was written`, ...question].join('\n'),
      Exit.input,
    );
  }
}

function optionsOf(task: Task): ImportOptions {
  const chosen = Object.entries(OPTIONS).flatMap(([option, values]) => {
    const value = task.text(option);
    if (value === null) return [];
    if (Object.hasOwn(values, value)) return [[option, value]];
    throw badArguments(`--${option} is one of ${Object.keys(values).join(', ')}, not "${value}"`);
  });
  const prefix = task.text('prefix');
  return {
    ...Object.fromEntries(chosen),
    ...(prefix !== null && { prefix: argumentBytes(prefix) }),
  };
}
