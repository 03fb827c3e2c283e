import { describe, expect, it } from 'vitest';
import type { HostLocation } from '../../../shared/api/placement/location.ts';
import type { Place } from '../../../shared/api/placement/round_trips.ts';
import { limits } from '../../../shared/config.ts';
import { Distances, type Timing } from './distances.ts';

const SPREAD: readonly HostLocation[] = ['weur', 'enam', 'apac'];

/** Each member has the name of its location, and its number. */
function cluster(locations: readonly HostLocation[], leader: string | null = 'weur0') {
  const hosts = new Map(locations.map((host, i) => [host + i, host]));
  const layout = { hosts, quorum: Math.floor(hosts.size / 2) + 1, leader };
  const distances = new Distances();
  let nowMs = 0;
  return {
    distances,
    fastest: (from: Place, confirms = true, laterMs = 0) =>
      distances.fastest([...hosts.keys(), 'nowhere'], layout, { from, confirms }, nowMs + laterMs),
    record(member: string, timing: Timing, times: number = limits.timedCallsMin) {
      for (let i = 0; i < times; i++) {
        nowMs += timing.wayMs + (timing.confirmMs ?? 0);
        distances.record(member, timing, nowMs);
      }
    },
  };
}

describe('by the table', () => {
  it.each([
    ['EU', 'weur0', 'weur0'],
    ['NA', 'enam1', 'enam1'],
    ['SA', 'enam1', 'enam1'],
    ['AS', 'weur0', 'apac2'],
    ['OC', 'enam1', 'apac2'],
  ] as const)('a read from %s goes to %s, and without a read index to %s', (from, a, b) => {
    expect(cluster(SPREAD).fastest(from)).toEqual([a]);
    expect(cluster(SPREAD).fastest(from, false)).toEqual([b]);
  });

  it('the choice follows the leader', () => {
    expect(cluster(SPREAD, 'apac2').fastest('AS')).toEqual(['apac2']);
    expect(cluster(SPREAD, null).fastest('AS')).toEqual(['weur0']);
  });

  it('members of one location are equal', () => {
    expect(cluster(['weur', 'weur', 'oc']).fastest('EU')).toEqual(['weur0', 'weur1']);
  });

  it('a follower of five members also waits for the round of the leader', () => {
    expect(cluster(['weur', 'eeur', 'enam', 'wnam', 'apac']).fastest('AS')).toEqual(['weur0']);
  });
});

describe('real calls', () => {
  it('replace the table once several in a row contradict it, until they are old', () => {
    const { fastest, record } = cluster(SPREAD);
    record('weur0', { wayMs: 300, confirmMs: null }, limits.timedCallsMin - 1);
    expect(fastest('AS')).toEqual(['weur0']);
    record('weur0', { wayMs: 300, confirmMs: null }, 1);
    expect(fastest('AS')).toEqual(['enam1', 'apac2']);
    expect(fastest('AS', true, limits.timedCallsLastMs)).toEqual(['weur0']);
  });

  it('try each other member only once if all are slower than the table says', () => {
    const { fastest, record } = cluster(SPREAD);
    record('weur0', { wayMs: 400, confirmMs: 87 });
    for (const member of ['enam1', 'apac2']) {
      expect(fastest('AS')).toContain(member);
      record(member, { wayMs: 500, confirmMs: 87 }, 1);
    }
    expect(fastest('AS')).toEqual(['weur0']);
  });

  it('never lead to a member that the table finds slower than the nearest one', () => {
    const { fastest, record } = cluster(SPREAD);
    for (const member of ['enam1', 'weur0']) record(member, { wayMs: 600, confirmMs: 400 });
    expect([fastest('SA'), fastest('SA', false)]).toEqual([['enam1'], ['enam1']]);
  });

  it('do not count a single slow one', () => {
    const { fastest, record } = cluster(SPREAD);
    record('weur0', { wayMs: 140, confirmMs: 90 });
    record('weur0', { wayMs: 5_000, confirmMs: 5_000 }, 1);
    expect(fastest('AS')).toEqual(['weur0']);
  });

  it('count once if they have waited together, as for the start of the member', () => {
    const { fastest, distances } = cluster(SPREAD);
    for (let i = 0; i < 20; i++) distances.record('weur0', { wayMs: 900, confirmMs: 900 }, i);
    expect(fastest('AS')).toEqual(['weur0']);
  });

  it('correct the time of a read index, until the leader changes', () => {
    const { fastest, record, distances } = cluster(SPREAD);
    record('enam1', { wayMs: 209, confirmMs: 400 });
    expect(fastest('OC')).toEqual(['apac2']);
    distances.layoutChanged();
    expect(fastest('OC')).toEqual(['enam1']);
  });
});
