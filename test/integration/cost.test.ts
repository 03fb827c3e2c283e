import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { cases } from '../support/cases.ts';
import { excess, excessOfSome, excessOfUpkeep } from '../support/state/cost/excess.ts';
import { READS, WRITES } from '../support/state/cost/requests.ts';
import { type Shape, World } from '../support/state/cost/world.ts';

/**
 * The budget bounds one event, so work that is sixteen times too large passes in sixteen slices.
 * These tests bound whole requests: see support/state/cost/bounds.ts. A seed draws the store, and a
 * member that is warm, cold or just restored.
 */

const SEEDS = Number(process.env['COST_SEEDS'] ?? cases(50));

describe('a whole request reads a bounded multiple of what it must look at', () => {
  it('in stores of any shape', { timeout: 60_000 + 10_000 * SEEDS }, () => {
    const holds = (seed: number) => {
      const world = new World(seed);
      expect(excessOfSome(world), JSON.stringify(world.shape)).toEqual([]);
    };
    fc.assert(fc.property(fc.noBias(fc.nat()), holds), {
      numRuns: SEEDS,
      endOnFailure: true,
    });
  });

  const plain: Shape = {
    ...{
      keys: 5_000,
      isOrdered: false,
      sizes: 'small',
      oldTombstones: 0,
      later: ['a deletion'],
    },
    ...{ overdue: 'none', member: 'cold', unflushed: 0, memory: 'shared' },
  };

  it.each<[string, Partial<Shape>]>([
    ['a counted page in the past', { later: ['all deleted'] }],
    ['all pages in the past', { later: ['all deleted'] }],
    ['a watch with previous values', { later: ['overwrites'] }],
    ['the history without values', { later: ['all deleted'] }],
    ['a counted page in the past', { keys: 200, oldTombstones: 4_000 }],
    ['a page of twenty', { sizes: 'documents' }],
    ['a queue', { sizes: 'tiny' }],
    // It is just too long for one slice, so the member rolls its first attempt back.
    ['a deletion of all keys', { keys: 1_700, sizes: 'medium' }],
    ['a snapshot', { sizes: 'documents behind settings', member: 'restored' }],
    ['a v2 listing', { sizes: 'documents behind settings' }],
  ])('%s, with %j', (name, shape) => {
    const requests = [...READS, ...WRITES].filter(([each]) => each === name);
    expect(requests.map((each) => excess(new World(1, { ...plain, ...shape }), each))).toEqual([
      [],
    ]);
  });
});

describe('upkeep reads a bounded multiple of what it must look at, in bounded steps', () => {
  it('in stores of any shape', { timeout: 60_000 + 10_000 * SEEDS }, () => {
    const holds = (seed: number) => {
      const world = new World(seed);
      expect(excessOfUpkeep(world), JSON.stringify(world.shape)).toEqual([]);
    };
    const numRuns = Math.ceil(SEEDS / 2);
    fc.assert(fc.property(fc.noBias(fc.nat()), holds), { numRuns, endOnFailure: true });
  });

  it.each(['all deleted', 'overwrites'] as const)('after %s', (later) => {
    const shape = { keys: 5_000, sizes: 'small', memory: 'named', unflushed: 0 } as const;
    const world = new World(1, { ...shape, isOrdered: false, overdue: 'none', later: [later] });
    expect(excessOfUpkeep(world)).toEqual([]);
  });
});
