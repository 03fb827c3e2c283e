import { setTimeout as sleep } from 'node:timers/promises';
import { ReadLeases } from '../../src/shared/api/gen/read_lease_pb.ts';
import { KV } from '../../src/shared/api/gen/rpc_pb.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { intBetween, seededPrng } from '../../src/shared/lib/prng.ts';
import { chance, pick } from '../sim/random.ts';
import { jsonDoor } from './doors/json.ts';
import type { History } from './history.ts';
import { FLAGS, prefixRange, uniquePut } from './keys.ts';
import { attempt, insist } from './patience.ts';
import type { Site } from './site.ts';

const STREAM = 34;
const DURATION_MS = 500;

/**
 * Reads a prefix under read leases until the signal fires. A writer leaves the time for a seal
 * between its puts, so most of them wait. The check of the history compares the reads.
 */
export async function useReadLeases(site: Site, history: History, signal: AbortSignal) {
  const prng = seededPrng(site.plan.seed + STREAM);
  const clientOf = (isLeased: boolean) => {
    const target = site.target(pick(prng, site.members), 'user', chance(prng, 0.5));
    const door = jsonDoor({ ...target, freshness: { isLeased } });
    return { name: `the user of flags at ${target.member ?? target.url}`, door, isLeased };
  };
  const loop = async (pauseMs: readonly [number, number], step: () => Promise<unknown>) => {
    while (!signal.aborted) {
      await attempt(step());
      await sleep(intBetween(prng, ...pauseMs), null, { signal }).catch(() => {});
    }
  };
  const change = { declare: [utf8(FLAGS)], durationMs: DURATION_MS };
  await insist('the prefix is declared', () =>
    site.operate(0, ReadLeases.method.configure, change),
  );
  await Promise.all([
    loop([1_200, 2_500], () =>
      history.call(clientOf(false), KV.method.put, uniquePut(`${FLAGS}a`)),
    ),
    loop([10, 80], () => history.call(clientOf(true), KV.method.range, prefixRange(FLAGS))),
  ]);
}
