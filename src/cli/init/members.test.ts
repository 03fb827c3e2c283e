import { expect, it } from 'vitest';
import { read, sectionOf } from '../../../test/manual/markdown.ts';
import { MEMBER_CHOICES } from './members.ts';

it('quotes the prices of Performance, in whole dollars', () => {
  const table = sectionOf(read('docs/reference/PERFORMANCE.md'), 'The bill of an app');
  const pricesWith = (column: number) =>
    ['a new key', 'a new session'].map((call) => {
      const row = table.split('\n').find((line) => line.startsWith(`| ${call} |`));
      return `$${Math.round(Number.parseFloat(row?.split('|')[column] ?? ''))}`;
    });
  const [one, three] = [pricesWith(2), pricesWith(3)];
  expect(Object.values(MEMBER_CHOICES).map((text) => text.match(/\$\d+/g))).toEqual([
    [...one, ...three],
    [...three, ...one],
    [...three, ...one],
  ]);
});
