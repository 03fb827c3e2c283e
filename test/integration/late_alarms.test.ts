import { expect, it } from 'vitest';
import { checkExpiry } from '../../src/cli/doctor/idle_checks.ts';
import { Report } from '../../src/cli/doctor/report.ts';
import { releaseOf } from '../support/testing/site.ts';
import { SlowSite } from '../support/testing/slow_site.ts';

const release = await releaseOf();
const TTL_MS = 120_000;

// An object stays in memory through the shortest delay, and the longest counts as an outage.
it.each([
  [1, 6_000],
  [1, 25_000],
  [3, 55_000],
  [1, 80_000],
])(
  'short leases keep no dead lease alive at %i members with alarms %i ms late',
  (members, lateMs) =>
    SlowSite.run(release, { members, conditions: { alarmDelayMsMin: lateMs } }, async (slow) => {
      const etcd = slow.site.client();
      const startMs = Date.now();
      await etcd.lease(TTL_MS / 1_000, { keepalive: false }).put('dead', '');
      const limitMs = TTL_MS * (lateMs > 70_000 ? 2 : 1) + 3 * (lateMs + 10_000);
      do {
        expect(Date.now() - startMs).toBeLessThan(limitMs);
        await etcd.lease(3, { keepalive: false }).put('short', '');
        await slow.sleep(lateMs + 3_000);
      } while ((await etcd.get('dead').string()) !== null);
      expect(Date.now() - startMs).toBeGreaterThanOrEqual(TTL_MS);
    }),
);

it.each([
  [1, 40_000],
  [1, 60_000],
  [3, 60_000],
])('doctor only notes the alarms of %i members that are %i ms late', (members, lateMs) =>
  SlowSite.run(release, { members, conditions: { alarmDelayMsMin: lateMs } }, async ({ site }) => {
    const report = new Report({ line() {}, flush() {} } as never);
    const [etcd, session] = [site.client(), site.client({ transport: 'session' })];
    const clients = { etcd, session, keys: etcd, socket: session };
    const { signal } = new AbortController();
    await checkExpiry({ report, prefix: '', signal, leases: [], ...clients });
    const note = { level: 'note', text: expect.stringContaining('alarms are late') };
    expect(report.toJSON().checks.at(-1)).toEqual(note);
  }),
);
