import { describe, expect, it } from 'vitest';
import { intBetween, seededPrng } from '../../src/shared/lib/prng.ts';
import { ALL_CASES } from '../support/cases.ts';
import { Store, WORK, type Work } from '../support/testing/pending_work.ts';
import { releaseOf } from '../support/testing/site.ts';
import type { SlowOptions } from '../support/testing/slow_site.ts';

const MINUTE_MS = 60_000;
const release = await releaseOf();

interface Plan extends SlowOptions {
  /** The steps begin after a first reset, between the write and its sleep. */
  readonly isSecond?: boolean;
  /** Tries only one of so many steps. */
  readonly stride?: number;
}

/**
 * Resets all members after one step of the write, its sleep, or the wakes for its work. A step is a
 * moment with a transaction, a response, or the end of an alarm.
 */
async function resetAfter(step: number, work: Work, plan: Plan) {
  const moments = new Set<number>();
  const isOnTime = await Store.isOnTime(release, work, plan, async (store) => {
    const onStep = () => {
      const isNew = !moments.has(Date.now());
      if (isNew && moments.add(Date.now()).size === step) setTimeout(() => store.reset(), 1);
    };
    if (!plan.isSecond) store.onStep = onStep;
    const response = await work.write(store).catch(() => null);
    if (response !== null) expect(response).toHaveProperty('header');
    if (plan.isSecond) await store.reset();
    store.onStep = onStep;
    onStep();
    // A single member sets the alarm in the transaction after the entry's, before it responds.
    if (plan.members === 1 && step === 1 && !plan.isSecond) await store.get({ key: btoa('far') });
  });
  return { isOnTime, steps: moments.size };
}

async function checkSteps(work: Work, plan: Plan = { members: 1 }): Promise<void> {
  const { isOnTime, steps } = await resetAfter(0, work, plan);
  const late = isOnTime ? [] : [0];
  const { stride = 1 } = plan;
  for (let step = stride; step <= steps; step += stride)
    if (!(await resetAfter(step, work, plan)).isOnTime) late.push(step);
  expect(late, `of ${steps} steps`).toEqual([]);
}

describe('a reset of a single member at any step does not delay', () => {
  it('the end of a key', () => checkSteps(WORK.key));
  it('the end of a key that replaces an overdue one', () => checkSteps(WORK.replacedKey));
  it('the end of a lease', () => checkSteps(WORK.lease));
  it('the removal of a token', () => checkSteps(WORK.token));
  it('the backup of a first change', () => checkSteps(WORK.firstBackup));
  it('the backup of a further change', () => checkSteps(WORK.furtherBackup));
  it('the compaction of a first change', () => checkSteps(WORK.firstCompaction));
  it('the compaction of a further change', () => checkSteps(WORK.furtherCompaction));

  // During the delay of features, the next instance starts awake and behind its log.
  const delayed = { members: 1, variables: { EDGETCD_FEATURE_DELAY: '72h' } };
  it('a backup, if no sleep lasts', () => checkSteps(WORK.furtherBackup, delayed));
  it('a backup, after an earlier reset', () =>
    checkSteps(WORK.furtherBackup, { ...delayed, isSecond: true }));
});

it.each(Object.entries<Work>(WORK))(
  'a reset of three members does not delay the work: %s',
  (_, work) => checkSteps(work, { members: 3, stride: ALL_CASES ? 1 : 7 }),
  300_000,
);

it.each([1, 2, 3])(
  'resets of a single member do not shorten a retention, seed %i',
  async (seed) => {
    const prng = seededPrng(seed);
    const work = WORK.firstCompaction;
    const isOnTime = await Store.isOnTime(release, work, { members: 1 }, async (store) => {
      const writes: { atMs: number; revision: number }[] = [];
      for (let i = 0; i < 80; i++) {
        await store.slow.sleep(intBetween(prng, 1, prng.next() < 0.1 ? 60 : 4) * MINUTE_MS);
        writes.push({ atMs: Date.now(), revision: (await store.put()).header.revision });
        if (prng.next() < 0.3) await store.reset();
        const oldest = writes.findLast(({ atMs }) => atMs <= Date.now() - 120 * MINUTE_MS);
        expect(await store.get({ revision: (oldest ?? writes[0])?.revision })).toHaveProperty(
          'kvs',
        );
      }
      await store.slow.sleep(work.withinMs);
    });
    expect(isOnTime).toBe(true);
  },
);
