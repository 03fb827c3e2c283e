import { expect, it } from 'vitest';
import { findCommand } from './find_command.ts';

const find = (line: string) => findCommand(line.split(' ').filter(Boolean));

it.each([
  ['get a --hex', 'get', 'a --hex'],
  ['help lease grant', 'lease grant', '--help'],
  // Flags in front of a word.
  ['--endpoints x:1 -w json get a', 'get', '--endpoints=x:1 -w=json a'],
  ['--hex get a', 'get', '--hex a'],
  ['--prefix=true --rev 3 get a', 'get', '--prefix=true --rev 3 a'],
  ['--data-dir snapshot snapshot restore a.db', 'snapshot restore', '--data-dir snapshot a.db'],
  ['--cluster room endpoint status', 'endpoint status', '--cluster=room'],
  ['endpoint --cluster health', 'endpoint health', '--cluster'],
  ['lease --cluster room list', 'lease list', '--cluster=room'],
  ['--user ann user add bob', 'user add', '--user=ann bob'],
  ['--profile prod cluster delete a', 'cluster delete', '--profile=prod a'],
  // Abbreviations.
  ['compact 7', 'compaction', '7'],
  ['comp 7', 'compaction', '7'],
  ['lo a', 'lock', 'a'],
  ['log a', 'log', 'a'],
  ['end st', 'endpoint status', ''],
  ['mem l', 'member list', ''],
  ['snap sa a.db', 'snapshot save', 'a.db'],
  ['snapshot sa a.db', 'snapshot save', 'a.db'],
  // Commands whose word is also that of a group.
  ['start member --name m4', 'start member', '--name m4'],
  ['start --name member', 'start', '--name member'],
  ['member --data-dir list', 'member', '--data-dir list'],
  ['member --no-grpc -name add', 'member', '--no-grpc -name add'],
  ['snapshot --cluster room a.db', 'snapshot', '--cluster room a.db'],
  ['snapshot sa', 'snapshot', 'sa'],
  ['snapshot save', 'snapshot save', ''],
  // Forms.
  ['restore --snapshot a.db --profile prod', 'restore', '--snapshot a.db --profile prod'],
  [
    'restore --endpoint=x:1 --snapshot a.db',
    'restore --in-place',
    '--endpoint=x:1 --snapshot a.db',
  ],
  ['restore --backup latest', 'restore --in-place', '--backup latest'],
  ['--endpoints x:1 restore a --rev 3', 'restore --rev', '--endpoints=x:1 a --rev 3'],
  ['restore -- --rev', 'restore', '-- --rev'],
])('finds in "%s" the command %s', (line, name, args) => {
  expect(find(line)).toEqual({ name, args: args.split(' ').filter(Boolean) });
});

it.each([
  ['', '', undefined],
  ['lease --help', 'lease', undefined],
  ['mem', 'member', undefined],
  ['de a', '', 'de'],
  ['dep', '', 'dep'],
  ['role g', 'role', 'g'],
  ['cluster del a', 'cluster', 'del'],
  ['snap a.db', 'snapshot', 'a.db'],
  ['toString', '', 'toString'],
])('finds no command in "%s"', (line, group, unknown) => {
  expect(find(line)).toEqual({ group, unknown, args: expect.any(Array) });
});
