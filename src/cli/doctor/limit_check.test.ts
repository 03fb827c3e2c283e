import { expect, it } from 'vitest';
import { describeLimits } from './limit_check.ts';

const ASSUMED = {
  connections: { allowed: 12, refusal: null },
  depth: { allowed: 16, refusal: 'Subrequest depth limit exceeded.' },
  subrequests: { allowed: 1_000, refusal: 'Too many API requests by single worker invocation.' },
  rowBytes: { allowed: 2_000_000, refusal: null },
};

it.each([
  ['ok ok ok ok', {}],
  ['note ok ok ok', { connections: { allowed: 6, refusal: null } }],
  ['ok note ok ok', { depth: { ...ASSUMED.depth, allowed: 8 } }],
  ['ok ok note ok', { subrequests: { ...ASSUMED.subrequests, allowed: 50 } }],
  ['ok ok note ok', { subrequests: { allowed: 1_000, refusal: 'a new text' } }],
  ['ok ok ok ok ok', { clockMs: { allowed: 1, refusal: null } }],
  ['ok ok ok ok note', { clockMs: { allowed: 0, refusal: null } }],
  ['ok ok ok FAIL', { rowBytes: { allowed: 0, refusal: 'SQLITE_TOOBIG' } }],
])('the lines are %s for %j', (levels, other) => {
  expect(describeLimits({ ...ASSUMED, ...other }).map(([level]) => level)).toEqual(
    levels.split(' '),
  );
});
