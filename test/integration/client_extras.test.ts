import { beforeAll, expect, it, onTestFinished } from 'vitest';
import { KeyvEdgetcd } from '../../src/client/adapters/keyv.ts';
import { Etcd } from '../../src/client/index.ts';
import { EtcdError } from '../../src/shared/api/errors/error.ts';
import { encodeError } from '../../src/shared/api/errors/error_body.ts';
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

it('Keyv iterates over values that exceed one response together', async () => {
  await using cluster = await createCluster({ members: 1 });
  // A small limit stands in for the server's 24 MiB.
  const fetch: Cluster['binding']['fetch'] = async (input, init) => {
    const response = await cluster.binding.fetch(input, init);
    if ((await response.clone().text()).length < 30_000) return response;
    const { status, body } = encodeError(EtcdError.of('replyTooLarge'));
    return new Response(body, { status });
  };
  const etcd = new Etcd({ binding: { fetch }, transport: 'fetch' });
  onTestFinished(() => etcd.close());
  const store = new KeyvEdgetcd(etcd);
  const keys = [...'abcdefg'];
  for (const key of keys) await store.set(key, key.repeat(10_000));
  const found: string[] = [];
  for await (const [key, value] of store.iterator<string>()) found.push(key + value.at(-1));
  expect(found).toEqual(keys.map((key) => key + key));
});
