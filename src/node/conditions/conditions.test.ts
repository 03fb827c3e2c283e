import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { nearestLocation, roundTripMs } from '../../api/placement/round_trips.ts';
import { readConditions } from './conditions.ts';

describe('the file of --conditions', () => {
  it('may omit everything', () => {
    expect(readConditions('{}')).toMatchObject({ client: 'EU', syncMs: 10, crashIntervalMs: 0 });
  });

  it('has a valid example', () => {
    const example = new URL('../../../contrib/conditions.json', import.meta.url);
    const { roundTripMs: given, client } = readConditions(readFileSync(example, 'utf8'));
    expect(roundTripMs(client, 'weur', given)).toBe(20);
  });

  it.each([
    ['{', 'it is not JSON'],
    ['[]', 'it must be an object with seed, client, '],
    ['{"synchMs":1}', /synchMs is none of seed, .*did you mean syncMs\?/],
    ['{"client":"weur"}', 'client must be one of AF, AS, EU, NA, OC, SA'],
    ['{"syncMs":"5"}', 'syncMs must be a number from 0 to 10000, not "5"'],
    ['{"crashIntervalMs":-1}', 'crashIntervalMs must be a number of at least 0, not -1'],
    ['{"overloadProbability":2}', 'overloadProbability must be a number from 0 to 1, not 2'],
    ['{"roundTripMs":{"weur":5}}', 'roundTripMs.weur must be an object with wnam, '],
    ['{"roundTripMs":{"weur":{"EU":5}}}', 'roundTripMs.weur.EU is none of wnam, '],
    ['{"roundTripMs":{"EU":{"weur":-5}}}', 'roundTripMs.EU.weur must be a number from 0 to 10000'],
  ])('rejects %s', (text, message) => {
    expect(() => readConditions(text)).toThrow(message);
  });
});

it('a given round trip holds in both directions', () => {
  const given = { weur: { enam: 500 } };
  expect(roundTripMs('weur', 'enam', given)).toBe(500);
  expect(roundTripMs('enam', 'weur', given)).toBe(500);
  expect(roundTripMs('EU', 'weur', given)).toBe(11);
});

it('an object without a hint is created near its first client', () => {
  expect(nearestLocation('AS', {})).toBe('apac-se');
  expect(nearestLocation('NA', { NA: { weur: 1 } })).toBe('weur');
});
