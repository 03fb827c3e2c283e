import { expect, it } from 'vitest';
import { describeLimits } from './limit_check.ts';

const ASSUMED = {
  connections: { allowed: 12, refusal: null },
  depth: { allowed: 16, refusal: 'Subrequest depth limit exceeded.' },
  subrequests: { allowed: 1_000, refusal: 'Too many API requests by single worker invocation.' },
  rowBytes: { allowed: 2_000_000, refusal: null },
};

it.each([
  ['note ok ok ok', {}],
  ['note note ok ok', { depth: { ...ASSUMED.depth, allowed: 8 } }],
  ['note ok note ok', { subrequests: { ...ASSUMED.subrequests, allowed: 50 } }],
  ['note ok note ok', { subrequests: { allowed: 1_000, refusal: 'a new text' } }],
  ['note ok ok ok ok', { clockMs: { allowed: 1, refusal: null } }],
  ['note ok ok ok note', { clockMs: { allowed: 0, refusal: null } }],
  ['note ok ok FAIL', { rowBytes: { allowed: 0, refusal: 'SQLITE_TOOBIG' } }],
])('the lines are %s for %j', (levels, other) => {
  expect(describeLimits({ ...ASSUMED, ...other }).map(([level]) => level)).toEqual(
    levels.split(' '),
  );
});

it.each([
  [12, 'was not tried'],
  [6, 'replicas may lag'],
])('%i open calls of an object say nothing about a Worker', (allowed, text) => {
  const [line] = describeLimits({ ...ASSUMED, connections: { allowed, refusal: null } });
  expect(line).toEqual(['note', expect.stringContaining(text)]);
});
