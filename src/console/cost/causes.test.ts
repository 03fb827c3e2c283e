import { expect, it } from 'vitest';
import { readCost } from '../../browse/cost.ts';
import { causesOf, dollars } from './causes.ts';

it('adds what keeps several members awake', () => {
  const { members } = readCost(
    [
      'edgetcd_awake_reasons{member="m1",reason="read"} 1',
      'edgetcd_awake_reasons{member="m1",reason="stream"} 3',
      'edgetcd_awake_reasons{member="m2",reason="stream"} 1',
      'edgetcd_member_awake{member="m3"} 0',
    ].join('\n'),
  );
  expect(causesOf(members)).toEqual([
    { reason: 'stream', count: 4, members: ['m1', 'm2'] },
    { reason: 'read', count: 1, members: ['m1'] },
  ]);
});

it('rounds to cents, but not to nothing', () => {
  expect([0, 0.0001, 0.005, 13.721].map(dollars)).toEqual(['$0.00', '< $0.01', '$0.01', '$13.72']);
});
