import type { Release } from '../../test/support/testing/site.ts';
import { SlowSite } from '../../test/support/testing/slow_site.ts';
import { renderRows } from '../table.ts';

const TTL_SECONDS = [3, 5, 7, 10];
const STALLS = [
  { members: 1, stallMs: 3_000 },
  { members: 3, stallMs: 3_000 },
  { members: 3, stallMs: 24_000 },
];

/** Counts the locks that one stall of the leader ends. The runs spread it between two renewals. */
export async function measureLocks(release: Release, runs: number): Promise<string> {
  const rows = [['', ...TTL_SECONDS.map((seconds) => `TTL ${seconds} s`)]];
  for (const stall of STALLS) {
    const row = [
      `${stall.members === 1 ? 'one member' : 'three members'}, ${stall.stallMs / 1_000} s`,
    ];
    for (const seconds of TTL_SECONDS) {
      let lost = 0;
      for (let i = 0; i < runs; i++) {
        lost += Number(await isLost(release, { ...stall, seconds, seed: i + 1, phase: i / runs }));
      }
      row.push(`${lost}`);
    }
    rows.push(row);
  }
  return `Locks lost in ${runs} stalls of the leader, by members and length:\n\n${renderRows(rows)}`;
}

type Trial = Record<'members' | 'stallMs' | 'seconds' | 'seed' | 'phase', number>;

/** The lock is the only traffic, so no other call has found the stall before its keepalive. */
function isLost(
  release: Release,
  { members, stallMs, seconds, seed, phase }: Trial,
): Promise<boolean> {
  return SlowSite.run(release, { members, conditions: { seed } }, async (slow) => {
    const etcd = slow.site.client();
    await etcd.put('key', 'first');
    const [leader = ''] = await slow.roles(etcd);
    const { signal } = await etcd.lock('lock').ttl(seconds).acquire();
    await slow.sleep(((1 + phase) * 1_000 * seconds) / 3);
    slow.stall(leader, stallMs);
    // A stall begins with the next write. This one has no idempotency key, so it is sent once.
    const put = slow.site.binding.fetch('http://etcd/v3/kv/put', {
      method: 'POST',
      body: '{"key":"YQ=="}',
    });
    await slow.sleep(1_000 * seconds + 3_000);
    const isOver = signal.aborted;
    await put;
    return isOver;
  });
}
