import { entries } from '../../browse/folders.ts';
import { jsonField } from '../../browse/key_lines.ts';
import type { Etcd } from '../../client/index.ts';
import { endOfPrefix } from '../../client/key_space.ts';
import type { Commands } from '../command.ts';
import { badArguments } from '../failure.ts';
import type { Task } from '../task.ts';
import { argumentBytes, counted } from './go_text.ts';

export const commands: Commands = {
  ls: {
    about: 'Lists the keys and folders directly below a prefix.',
    usage: '[prefix] [flags]',
    formats: ['simple', 'json'],
    flags: [
      {
        flag: 'long',
        short: 'l',
        meaning: 'With the number of keys in folders, and sizes of values',
      },
      { flag: 'delimiter', value: '<text>', meaning: 'Ends the name of a folder', fallback: '/' },
    ],
    examples: ['ls', 'ls -l config/'],
    run: list,
  },
};

async function list(task: Task): Promise<void> {
  const [prefix = '', ...more] = task.args;
  if (more.length > 0) throw badArguments('ls accepts one prefix');
  const delimiter = argumentBytes(task.line.value('delimiter', (text) => text));
  const isLong = task.line.isOn('long');
  const etcd = await task.etcd();
  const listing = { prefix: argumentBytes(prefix), delimiter, withValues: isLong };
  for await (const { name, isFolder, kv } of entries(etcd, listing)) {
    const bytes = kv?.value.length ?? 0;
    const count = isFolder && isLong ? await countIn(etcd, name) : null;
    if (task.format === 'json') {
      const size = isFolder ? { folder: true, ...(count !== null && { keys: count }) } : {};
      task.out.line(
        JSON.stringify({
          ...jsonField('key', name),
          ...size,
          ...(isLong && !isFolder && { bytes }),
        }),
      );
    } else if (isLong) {
      const what = count === null ? counted(bytes, 'byte') : counted(count, 'key');
      task.out.line(name, `  ${what}`);
    } else {
      task.out.line(name);
    }
  }
}

async function countIn(etcd: Etcd, folder: Uint8Array): Promise<number> {
  const range = { key: folder, rangeEnd: endOfPrefix(folder) };
  return (await etcd.call('/v3/kv/range', { ...range, countOnly: true })).count;
}
