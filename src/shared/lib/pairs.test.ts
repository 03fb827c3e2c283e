import { describe, expect, it } from 'vitest';
import { parsePairs } from './pairs.ts';

describe('parsePairs', () => {
  it.each([
    ['m1=do://m1', [['m1', 'do://m1']]],
    [
      'b=2,a=1',
      [
        ['b', '2'],
        ['a', '1'],
      ],
    ],
    [
      ' a=1 , b=2 ',
      [
        ['a', '1'],
        ['b', '2'],
      ],
    ],
    ['a=1, ,', [['a', '1']]],
    ['a=https://x.example/?q=1', [['a', 'https://x.example/?q=1']]],
  ])('parses %j in order', (text, pairs) => {
    expect(parsePairs(text)).toEqual(pairs);
  });

  it.each(['', ',', 'a', 'a=', '=1', 'a=1,a=2', 'a b=1', 'a=1 2'])('rejects %j', (text) => {
    expect(parsePairs(text)).toBeNull();
  });
});
