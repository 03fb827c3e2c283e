import { expect, it } from 'vitest';
import { restartLimits } from '../../../shared/config/restart.ts';
import { IdleRecord } from './idle_record.ts';

const LED = { role: 'follower', leader: 'a', term: 3 } as const;

function recordOf(quiesceAfterMs: number): { saved: unknown[]; record: IdleRecord } {
  const saved: unknown[] = [];
  const disk = {
    saveCommit: (index: number) => saved.push(index),
    saveLeader: (known: unknown) => saved.push(known),
  };
  return { saved, record: new IdleRecord(disk, quiesceAfterMs) };
}

it('stores commit index and leader once after a period without new entries', () => {
  const { saved, record } = recordOf(0);
  const { commitRecordMs } = restartLimits;
  for (let index = 1; index <= 50; index++) record.look(index, LED, index * (commitRecordMs / 2));
  expect(saved).toEqual([]);
  const quietMs = 25 * commitRecordMs;
  for (let ms = 0; ms < 5 * commitRecordMs; ms += 100) record.look(50, LED, quietMs + ms);
  expect(saved).toEqual([50, { term: 3, leader: 'a' }]);
});

it('stores the commit index before the member can quiesce', () => {
  const { saved, record } = recordOf(400);
  for (let ms = 0; ms < 400; ms += 100) record.look(7, { ...LED, leader: null }, ms);
  expect(saved).toEqual([7]);
});

it('stores the leader of a later term', () => {
  const { saved, record } = recordOf(0);
  const { commitRecordMs } = restartLimits;
  for (let ms = 0; ms <= 2 * commitRecordMs; ms += 100) record.look(7, LED, ms);
  record.look(7, { ...LED, leader: 'b', term: 4 }, 3 * commitRecordMs);
  expect(saved.at(-1)).toEqual({ term: 4, leader: 'b' });
});
