import { seededPrng } from '../../src/shared/lib/prng.ts';
import { type Release, releaseOf } from '../../test/support/testing/site.ts';
import { SlowSite } from '../../test/support/testing/slow_site.ts';
import { fixed, renderRows, whole } from '../table.ts';
import { measureLocks } from './locks.ts';

const SEEDS = [1, 2, 3];
/** The worst hours of a field report: see docs/internals/emulation.md. */
const STALLS_PER_MINUTE = 4;
const LONG_STALL_MS = 24_000;
const LOCK_SECONDS = [5, 10, 30];
const SHAPES = [
  { name: 'one member', members: 1, locks: LOCK_SECONDS },
  { name: 'three members', members: 3, locks: LOCK_SECONDS },
  // A lock has a lease, beside which no follower rests.
  { name: 'three members, no locks', members: 3, locks: [] },
] as const;
type Shape = (typeof SHAPES)[number];

interface Run {
  readonly puts: number[];
  readonly gets: number[];
  failed: number;
  locksLost: number;
  requests: number;
}

/**
 * Measures one member and three under stalls of their storage, in virtual time.
 * @param against another checkout, which is measured too
 */
export async function measureStalls(
  minutes: number,
  against: string | null,
  progress: (text: string) => void,
): Promise<string> {
  const rows = [
    ['', 'gets p50', 'p99', 'p99.9', 'puts p50', 'p99', 'p99.9', 'failed', 'locks lost'].concat([
      'requests/h',
      'without stalls',
      'gap in 24 s',
    ]),
  ];
  for (const checkout of against === null ? [undefined] : [undefined, against]) {
    const release = await releaseOf(checkout);
    for (const shape of SHAPES) {
      const name = checkout ? `${shape.name} of the other checkout` : shape.name;
      const sum: Run = { puts: [], gets: [], failed: 0, locksLost: 0, requests: 0 };
      const calm: Run = { ...sum, puts: [], gets: [] };
      let gapMs = 0;
      for (const seed of SEEDS) {
        progress(`${name}, seed ${seed}`);
        await load(release, shape, { seed, stallsPerMinute: STALLS_PER_MINUTE }, minutes, sum);
        gapMs = Math.max(gapMs, await longStall(release, shape.members, seed));
      }
      await load(release, shape, { seed: 1, stallsPerMinute: 0 }, minutes / 6, calm);
      const requests = [sum.requests / SEEDS.length, 6 * calm.requests];
      rows.push([
        name,
        ...[...quantiles(sum.gets), ...quantiles(sum.puts), sum.failed, sum.locksLost].map(whole),
        ...requests.map((count) => whole((count * 60) / minutes)),
        `${fixed(gapMs / 1_000, 1)} s`,
      ]);
    }
  }
  const times = `Milliseconds, in ${SEEDS.length} runs of ${minutes} minutes:\n\n${renderRows(rows)}`;
  progress('locks');
  return `${times}\n\n${await measureLocks(await releaseOf(), Math.ceil(minutes / 5))}`;
}

/** A put and a get in each second, and the locks, each of which is taken again if it is lost. */
function load(
  release: Release,
  { members, locks }: Shape,
  conditions: { seed: number; stallsPerMinute: number },
  minutes: number,
  run: Run,
): Promise<void> {
  return SlowSite.run(release, { members, conditions }, async (slow) => {
    const etcd = slow.site.client();
    const prng = seededPrng(conditions.seed);
    let isOver = false;
    const hold = async (seconds: number): Promise<void> => {
      const { signal } = await slow.site.client().lock(`lock ${seconds}`).ttl(seconds).acquire();
      signal.addEventListener('abort', () => {
        if (isOver) return;
        run.locksLost++;
        hold(seconds).catch(() => {});
      });
    };
    const timed = async (times: number[], call: () => PromiseLike<unknown>): Promise<void> => {
      await slow.sleep(prng.next() * 1_000);
      const startMs = Date.now();
      await call().then(null, () => run.failed++);
      times.push(Date.now() - startMs);
    };
    await etcd.put('key', 'first');
    await Promise.all(locks.map(hold));
    const calls: Promise<void>[] = [];
    const before = slow.requests;
    for (let second = 0; second < 60 * minutes; second++) {
      calls.push(timed(run.puts, () => etcd.put('key', `${second}`)));
      calls.push(timed(run.gets, () => etcd.get('key').string()));
      await slow.sleep(1_000);
      slow.calls.length = 0;
    }
    await Promise.all(calls);
    run.requests += slow.requests - before;
    isOver = true;
  });
}

/** The longest time without a reply for an app that makes one call at a time. */
function longStall(release: Release, members: number, seed: number): Promise<number> {
  return SlowSite.run(release, { members, conditions: { seed } }, async (slow) => {
    const etcd = slow.site.client();
    const call = (i: number) => (i % 2 === 0 ? etcd.put('key', `${i}`) : etcd.get('key').string());
    await slow.gapMs(7_000, call);
    const [leader = ''] = await slow.roles(etcd);
    slow.stall(leader, LONG_STALL_MS);
    return slow.gapMs(LONG_STALL_MS + 6_000, call);
  });
}

function quantiles(times: number[]): number[] {
  times.sort((a, b) => a - b);
  return [0.5, 0.99, 0.999].map((share) => times[Math.floor(share * times.length)] ?? 0);
}
