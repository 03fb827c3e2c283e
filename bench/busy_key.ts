import { loadRelease, type Release } from '../test/compare/release.ts';
import {
  boundGateway,
  boundSite,
  type Visit,
  type Visitors,
  visitBusyKey,
} from '../test/support/testing/busy_key.ts';
import { SlowSite } from '../test/support/testing/slow_site.ts';
import { fixed, type Row, renderMarkdown, whole } from './table.ts';

const USUAL = { seconds: 20, tripsMs: [10, 30, 60, 100, 150], callMs: 1 };
const LOADS: readonly (readonly [string, Visitors])[] = [
  ...[5, 10, 20, 50, 100, 200].map((perSecond) => ['', { ...USUAL, perSecond }] as const),
  [', nearby', { ...USUAL, perSecond: 20, tripsMs: [10] }],
  [', slow member', { ...USUAL, perSecond: 100, callMs: 3 }],
];
const HEADING = [
  'offered, /s',
  'served, /s',
  'served, %',
  'of the farthest, %',
  'unknown outcomes',
  "another key's get, p90 ms",
  "a member's rows for a served update",
  'requests for a call',
  'held lock',
];
const START_MS = 100;

/**
 * Yields a table in Markdown for one member and for three, in virtual time.
 * @param against another checkout, which is measured too
 */
export async function* measureBusyKey(
  against: string | null,
  progress: (text: string) => void,
): AsyncGenerator<string> {
  for (const source of against === null ? ['checkout'] : ['checkout', against]) {
    const release = await loadRelease(source);
    for (const members of [1, 3]) {
      const rows: Row[] = [];
      for (const [name, load] of LOADS) {
        const row = [load.perSecond + name, ...(await measure(release, members, load))];
        rows.push(row);
        progress(row.join(' | '));
      }
      const title = `${release.name}, ${members === 1 ? 'one member' : 'three members'}:`;
      yield [title, renderMarkdown(HEADING, rows), await coldPut(release, members)].join('\n\n');
    }
  }
}

function measure({ pool, client }: Release, members: number, load: Visitors): Promise<Row> {
  return SlowSite.run(pool.next(), boundSite(members), async (slow) => {
    const { visits, served, ...run } = await visitBusyKey(slow, client.Etcd, load);
    const halfMs = 500 * load.seconds;
    const inSecondHalf = served.filter(({ endMs }) => endMs >= halfMs && endMs < 2 * halfMs);
    const farthest = (all: Visit[]) => all.filter((it) => it.tripMs === load.tripsMs.at(-1)).length;
    return [
      fixed((1_000 * inSecondHalf.length) / halfMs, 1),
      fixed((100 * served.length) / visits.length, 1),
      whole((100 * farthest(served)) / farthest(visits)),
      whole(run.unknown),
      whole(run.getMsP90),
      fixed(run.rows / served.length / members, 2),
      fixed(run.requests / visits.length, 1),
      run.isLockKept ? 'kept' : 'lost',
    ];
  });
}

function coldPut({ pool, client }: Release, members: number): Promise<string> {
  return SlowSite.run(pool.next(), boundSite(members), async (slow) => {
    await boundGateway(slow, client.Etcd);
    await slow.sleep(60_000);
    slow.startMs = START_MS;
    const [startMs, before] = [Date.now(), slow.requests];
    await boundGateway(slow, client.Etcd);
    const ms = whole(Date.now() - startMs);
    await slow.sleep(2_000);
    const requests = whole(slow.requests - before);
    return `A cold put with starts of ${START_MS} ms: ${ms} ms; requests: ${requests}.`;
  });
}
