import { beforeAll, expect, it } from 'vitest';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import type { Cluster } from '../../src/testing/index.ts';
import { builtModule } from '../support/testing/build.ts';

const { createCluster } = await builtModule();

for (const transport of ['fetch', 'session'] as const) {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await createCluster();
    return () => cluster.close();
  });

  // Earlier releases, which also pass the suite, do not have these.
  it(`lists changes, and omits counts, by ${transport}`, async () => {
    const own = cluster.client({ transport });
    for (const etcd of [own, own.cluster('changes')]) {
      await etcd.put('list/a').value('1');
      await etcd.put('list/b').value('2');
      const { revision } = await etcd.put('list/a').value('3');
      const [key, rangeEnd] = [utf8('list/'), utf8('list0')];
      const { changes, ...rest } = await etcd.call('/v3/kv/history', { key, rangeEnd, limit: 2 });
      expect(rest).toMatchObject({ header: { revision }, nextRevision: revision - 2 });
      expect(changes).toMatchObject([
        { type: 'PUT', kv: { value: utf8('3') }, prevKv: { value: utf8('1') }, user: '' },
        { type: 'PUT', kv: { value: utf8('2'), modRevision: revision - 1 } },
      ]);
      const range = { key, rangeEnd, limit: 1, revision: revision - 1 };
      expect((await etcd.call('/v3/kv/range', range)).count).toBe(2);
      const uncounted = { ...range, withoutCount: true };
      expect(await etcd.call('/v3/kv/range', uncounted)).toMatchObject({ more: true, count: 0 });
    }
  });
}
