import { describe, expect, it } from 'vitest';
import { snapshotBytes } from '../../src/cli/snapshot/snapshot_bytes.ts';
import type { Etcd } from '../../src/client/index.ts';
import { operatorOf, save, sped } from '../support/testing/backups.ts';
import { type Release, releaseOf, Site } from '../support/testing/site.ts';
import { withPrevious } from './release.ts';

const SMALL_CHUNKS = { snapshotChunkBytes: 20_000, restoreStepBytes: 20_000 };
const ID = 'a1'.repeat(16);
const KEYS = 60;

const earlier = (commit: string) =>
  withPrevious((checkout) => releaseOf(checkout, undefined, SMALL_CHUNKS), commit);
const PAIRS = [
  ['0.5.0', await earlier('063c0e8e'), await releaseOf(undefined, 7, SMALL_CHUNKS)],
  ['0.4.0', await earlier('32497dfb'), await releaseOf(undefined, 6, SMALL_CHUNKS)],
] as const;

/** Large and small values, each with an earlier version. @returns the revision of those */
async function fill(site: Site, etcd: Etcd): Promise<number> {
  let revision = 0;
  for (const letter of 'ab') {
    const puts = Array.from({ length: KEYS }, (_, i) =>
      etcd.put(`k/${i}`).value(letter.repeat(50 * i)),
    );
    const written = await site.hurry(
      etcd
        .txn()
        .then(...puts)
        .commit(),
    );
    revision ||= written.revision;
  }
  return revision;
}

const read = (site: Site, etcd: Etcd, revision: number) =>
  site.hurry(
    Promise.all([0, revision].map((at) => etcd.getAll().prefix('k/').revision(at).strings())),
  );

const crossings = PAIRS.flatMap(([version, old, current]): [string, Release, Release][] => [
  [`an upgrade from ${version}`, old, current],
  [`a rollback to ${version}`, current, old],
]);

describe.each(crossings)('%s', (_, first, second) => {
  it.each(['install', 'cancel', 'half'])('loses nothing of a restore: %s', async (end) => {
    await using site = new Site(first);
    const [etcd, operator] = [site.client(), operatorOf(site)];
    const revision = await fill(site, etcd);
    const [expected, backup] = [await read(site, etcd, revision), await save(site)];
    await site.hurry(etcd.put('later', 'l'.repeat(2_000)));
    const step = async (query: Record<string, string>, body?: string | Uint8Array<ArrayBuffer>) => {
      const status = await sped(site, operator.step('m1', { ...query, id: ID }, body));
      await site.clock.advance(2_000);
      return status;
    };
    const file = Buffer.concat([...snapshotBytes({ chunks: () => backup })].map((it) => it.bytes));
    const sendAll = () => step({ step: 'write', at: '0', last: 'true' }, file);

    await step({ step: 'stop' }, JSON.stringify([{ name: 'm1', url: 'do://m1' }]));
    if (end === 'half') await step({ step: 'write', at: '0' }, file.subarray(0, -30_000));
    else await sendAll();
    site.deploy(second);
    if (end === 'half') await sendAll();
    const installation = { step: 'install', 'bump-revision': '0', 'seen-revision': '0' };
    await step(end === 'cancel' ? { step: 'cancel' } : installation);

    for (const release of [second, first]) {
      site.deploy(release);
      expect(await read(site, etcd, revision)).toEqual(expected);
      expect((await site.hurry(etcd.get('later')))?.length).toBe(
        end === 'cancel' ? 2_000 : undefined,
      );
      await site.clock.advance(10_000);
      const names = site.object('m1').database.tableNames();
      expect(names.filter((name) => name.startsWith('state_value'))).toEqual([
        `state_value_${end === 'cancel' ? 0 : 1}`,
      ]);
    }
  });

  it.each(['during', 'after'])('loses nothing %s the snapshot of a new member', async (when) => {
    await using site = new Site(first);
    const etcd = site.client();
    const revision = await fill(site, etcd);
    const hash = (name: string) => {
      const init = { method: 'POST', body: '{}', headers: { 'x-etcd-endpoint': name } };
      const asked = site.binding.fetch('http://etcd/v3/maintenance/hashkv', init);
      return site.hurry(asked.then(async (it) => ((await it.json()) as { hash: number }).hash));
    };
    const expected = await read(site, etcd, revision);
    const { database } = site.object('m2');
    const adding = etcd.call('/v3/cluster/member/add', { peerURLs: ['do://m2'] });
    await site.hurry(adding);
    for (let ms = 0; !database.has('state_history_1') && !database.has('state_value_1'); ms++) {
      expect(ms).toBeLessThan(20_000);
      await site.clock.advance(1);
    }
    expect(database.table('meta').get('stateGeneration')).toBeUndefined();
    if (when === 'after') await site.clock.advance(5_000);
    site.deploy(second);
    expect(await read(site, etcd, revision)).toEqual(expected);
    await site.clock.advance(5_000);
    expect(await hash('m2')).toBe((await hash('m1')) ?? 'a hash');
  });
});
