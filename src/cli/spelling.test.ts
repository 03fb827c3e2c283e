import { expect, it } from 'vitest';
import { type ClientFlag, spelled } from './spelling.ts';

const FLAGS: readonly ClientFlag[] = [
  { flag: 'prefix', meaning: '' },
  { flag: 'interactive', short: 'i', meaning: '' },
  { flag: 'write-out', short: 'w', value: '<format>', meaning: '' },
  { flag: 'cluster', value: '[=<name>]', alone: '*', meaning: '' },
  { flag: 'endpoints', value: '<url,…>', alias: 'endpoint', isList: true, meaning: '' },
];

function read(argv: readonly string[]) {
  const { values, args, rest } = spelled(argv, FLAGS);
  return { argv: [...[...values].map(([flag, value]) => `--${flag}=${value}`), ...args], rest };
}

it.each([
  ['get 1 --prefix 1', '--prefix=true get 1 1'],
  ['--prefix=false a', '--prefix=false a'],
  ['a -w json', '--write-out=json a'],
  ['a -wjson', '--write-out=json a'],
  ['a -w=json', '--write-out=json a'],
  ['-iw json a', '--interactive=true --write-out=json a'],
  ['-w json -w fields', '--write-out=fields'],
  ['--endpoints a,b --endpoint=c', '--endpoints=a,b,c'],
  ['-endpoint a -prefix', '--endpoints=a --prefix=true'],
  ['--write-out --help', '--write-out= --help'],
  ['--cluster a', '--cluster=* a'],
  ['--cluster=room a', '--cluster=room a'],
  ['--cluster=true a', '--cluster=* a'],
  ['a --unknown b -x - -1', 'a --unknown b -x - -1'],
  ['a --write-out', 'a --write-out'],
])('reads %s', (line, expected) => {
  expect(read(line.split(' '))).toEqual({ argv: expected.split(' '), rest: null });
});

it('leaves the arguments after two dashes alone', () => {
  const argv = ['lock', '-w', 'json', '--', 'sh', '-c', 'x', '--', '--prefix'];
  const rest = ['sh', '-c', 'x', '--', '--prefix'];
  expect(read(argv)).toEqual({ argv: ['--write-out=json', 'lock'], rest });
});
