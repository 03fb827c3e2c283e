import { beforeAll, expect, it } from 'vitest';
import { undivided } from '../../src/shared/config/memory.ts';
import { put, untilWritable } from './client.ts';

const MEMBERS = ['m1', 'm2', 'm3'] as const;

/** A member reads its limits at its start. In this file they allow only a few concurrent writes. */
beforeAll(async () => {
  Object.assign(undivided, { uncommittedBytesMax: 10_000 });
  for (const member of MEMBERS) await untilWritable(member);
});

it.each(MEMBERS)('completes more writes at %s than the leader can queue', async (member) => {
  const value = 'x'.repeat(1_000);
  const puts = Array.from({ length: 24 }, (_, i) => put(`${member}-${i}`, value, member));
  const statuses = (await Promise.all(puts)).map(({ status }) => status);
  expect(new Set(statuses)).toEqual(new Set([200]));
});
