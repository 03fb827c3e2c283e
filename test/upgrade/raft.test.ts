import { beforeAll, describe, expect, it } from 'vitest';
import { Raft } from '../../src/server/raft/raft.ts';
import { seededPrng } from '../../src/shared/lib/prng.ts';
import { chaos, converge } from '../support/raft/chaos.ts';
import { ELECTION_MS, MemoryDisk, memberId, TestNetwork } from '../support/raft/cluster.ts';
import { importPrevious } from './release.ts';

const SEEDS = 150;
const QUIET_MS = 10_000;

let createPrevious: (...of: ConstructorParameters<typeof Raft>) => Raft;
beforeAll(async () => {
  const entry = "export { Raft } from './src/server/raft/raft.ts';";
  const previous = await importPrevious<{ Raft: typeof Raft }>(entry);
  createPrevious = (...of) => new previous.Raft(...of);
});

it('cores of both releases form one safe group, whichever restarts with the other', () => {
  let previous = 0;
  let committed = 0;
  for (let seed = 1; seed <= SEEDS; seed++) {
    const prng = seededPrng(1_000 + seed);
    const createCore: typeof createPrevious = (...of) => {
      if (prng.next() < 0.5) return new Raft(...of);
      previous++;
      return createPrevious(...of);
    };
    try {
      const run = chaos(seed, { createCore });
      converge(run);
      committed += run.committed.size;
    } catch (error) {
      throw new Error(`seed ${seed}`, { cause: error });
    }
  }
  expect(previous).toBeGreaterThan(SEEDS);
  expect(committed).toBeGreaterThan(10 * SEEDS);
});

describe('an idle group of both releases', () => {
  function mixedGroup(previous: readonly number[]): TestNetwork {
    const net = TestNetwork.ofVoters(3);
    for (const n of [1, 2, 3]) {
      const core = previous.includes(n) && { createCore: createPrevious };
      const options = { quiesceAfterMs: QUIET_MS, ...core };
      net.add(memberId(n), new MemoryDisk(net.member(n).disk.confState), options);
    }
    net.elect(1).propose('a');
    net.advance(2 * QUIET_MS);
    return net;
  }

  const messagesIn = (net: TestNetwork, ms: number): number => {
    let count = 0;
    net.lose = () => {
      count++;
      return false;
    };
    net.advance(ms);
    net.lose = () => false;
    return count;
  };

  it.each([[[1]], [[1, 2]], [[2]], [[2, 3]]])(
    'sleeps and wakes while the members %j run the previous release',
    (previous) => {
      const net = mixedGroup(previous);
      expect(messagesIn(net, 100 * ELECTION_MS)).toBe(0);
      for (const n of [3, 2, 1]) {
        net.member(n).propose(`by ${n}`);
        net.advance(2 * QUIET_MS);
        for (const { appliedTexts } of net.members.values())
          expect(appliedTexts).toContain(`by ${n}`);
      }
      expect(net.leader?.raft.status.term).toBe(1);
      net.member(1).down = true;
      net.member(2).propose('lost with its leader');
      net.advance(6 * ELECTION_MS);
      net.leader?.propose('b');
      net.advance(ELECTION_MS);
      expect(net.member(3).appliedTexts).toContain('b');
    },
  );
});
