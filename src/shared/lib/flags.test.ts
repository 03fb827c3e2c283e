import { expect, test } from 'vitest';
import { nearest, parseFlags } from './flags.ts';

const FLAGS = [
  { flag: 'name', value: '<name>' },
  { flag: 'data-dir', value: '<dir>' },
  { flag: 'debug' },
];
const parse = (...argv: string[]) => {
  const { values, ...rest } = parseFlags(argv, FLAGS);
  return { ...rest, values: Object.fromEntries(values) };
};
const NOTHING = { help: false, values: {}, args: [], problems: [] };

test.each([
  [['-name', 'a'], { values: { name: ['a'] } }],
  [['--name=a=b'], { values: { name: ['a=b'] } }],
  [['--name', '-1'], { values: { name: ['-1'] } }],
  [['--name', '--data-dir', 'x'], { values: { name: ['--data-dir'] }, args: ['x'] }],
  [['--name='], { values: { name: [''] } }],
  [['--name', 'a', '--name', 'b'], { values: { name: ['a', 'b'] } }],
  [['--debug', 'x'], { values: { debug: ['true'] }, args: ['x'] }],
  [['-debug=F'], { values: { debug: ['false'] } }],
  [['--', '--name'], { args: ['--name'] }],
  [['-', '---name', '--=x'], { args: ['-', '---name', '--=x'] }],
  [['-h'], { help: true }],
  [['--name'], { problems: ['--name needs a value, <name>'] }],
  [['--debug', 'false'], { problems: ['--debug false: write --debug=false'] }],
  [['--debug=2'], { problems: ['--debug must be true or false, not "2"'] }],
  [['--size', '3', 'x'], { args: ['x'], problems: ['unknown flag --size'] }],
  [['--nam=3'], { problems: ['unknown flag --nam; did you mean --name?'] }],
])('%j', (argv, expected) => {
  expect(parse(...argv)).toEqual({ ...NOTHING, ...expected });
});

test('suggests a flag only for a likely typo', () => {
  const names = ['listen-client-urls', 'listen-peer-urls', 'data-dir', 'name'];
  expect(nearest('listen-client-url', names)).toBe('listen-client-urls');
  expect(nearest('datadir', names)).toBe('data-dir');
  expect(nearest('naem', names)).toBe('name');
  expect(nearest('size', names)).toBeNull();
  expect(nearest('x', [])).toBeNull();
});
