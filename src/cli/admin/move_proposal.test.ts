import { expect, it } from 'vitest';
import { describeMove, planMove, type Standing, type Wish } from './move_proposal.ts';

/** The first member leads. */
function standing(...locations: string[]): Standing {
  const names = locations.map((_, i) => `m${i + 1}`);
  return {
    members: names.map((name, i) => ({
      id: BigInt(i),
      name,
      url: `do://${name}`,
      isLearner: false,
    })),
    leader: 0n,
    bytes: 2_500_000,
    locations: new Map(names.map((name, i) => [name, locations[i] ?? ''])),
    jurisdiction: null,
  };
}

const wish = (more: Partial<Wish> = {}): Wish => ({
  location: 'enam',
  onlyMajority: false,
  isForced: false,
  ...more,
});

it.each([
  ['all that are elsewhere, the leader last', ['weur', '', 'sam'], {}, ['m2', 'm1']],
  ['as many as a majority lacks', ['weur', 'weur', 'enam'], { onlyMajority: true }, ['m2']],
  ['none that are there', ['enam'], {}, []],
  ['all, whatever their hints say', ['enam'], { isForced: true }, ['m1']],
])('replaces %s', (_, locations, more, replaced) => {
  expect(planMove(standing(...locations), wish(more))).toMatchObject({ replaced, leader: null });
});

it('only changes the leader where the majority is there', () => {
  const plan = planMove(standing('weur', 'enam', 'enam'), wish({ onlyMajority: true }));
  expect(plan).toMatchObject({ replaced: [], leader: { name: 'm2' } });
});

it('refuses a location outside the jurisdiction, and a cluster with a learner', () => {
  const cluster = standing('weur');
  expect(() => planMove({ ...cluster, jurisdiction: 'eu' }, wish())).toThrow(/only weur and eeur/);
  const members = [...cluster.members, { id: 9n, name: 'm9', url: 'do://m9', isLearner: true }];
  expect(() => planMove({ ...cluster, members }, wish())).toThrow(/m9 is a learner/);
});

it('states the price', () => {
  const cluster = standing('weur');
  const text = describeMove(cluster, planMove(cluster, wish())).join('\n');
  expect(text).toMatch(/2\.5 MB.*both of two members.*enam is down.*Europe: 95 ms \(now 11\)/s);
});
