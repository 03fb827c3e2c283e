import { expect, it } from 'vitest';
import { Parameters } from './parameters.ts';

const integerOf = (text: string) => new Parameters(`ttl=${text}`).integer('ttl');

it.for([
  ['15', 15n],
  ['015', 15n],
  ['-15', -15n],
  ['15.0', 15n],
  ['1.5e1', 15n],
  ['9223372036854775807.0', 2n ** 63n - 1n],
] as const)('takes %s as a whole number', ([text, value]) => {
  expect(integerOf(text)).toBe(value);
});

it.for(['', '1.5', '1e999999', '9223372036854775808', '0x10'])('refuses "%s"', (text) => {
  expect(() => integerOf(text)).toThrow('query parameter ttl must be a number of 64 bits');
});
