import { expect, it } from 'vitest';
import { Code, type Etcd, EtcdError, type messages } from '../client/index.ts';
import { compareBytes, textOf, utf8 } from '../shared/lib/bytes.ts';
import { keysAt, keysWith } from './keys.ts';

it('reads large values, although few of them fit in a response', async () => {
  const all = Array.from({ length: 100 }, (_, i) => ({
    key: utf8(`a/${100 + i}`),
    value: utf8(''),
  }));
  let rejected = 0;
  const call = async (_path: string, { key, limit = 0 }: messages.RangeRequest) => {
    const rest = all.filter((each) => compareBytes(each.key, key) >= 0);
    const kvs = rest.slice(0, limit);
    if (kvs.length > 10) {
      rejected++;
      throw new EtcdError(Code.resourceExhausted, 'etcdserver: the answer is too large');
    }
    return { kvs, more: kvs.length < rest.length, header: { revision: 1 } };
  };
  const found: string[] = [];
  for await (const { key } of keysAt({ call } as unknown as Etcd, keysWith(utf8('a/')))) {
    found.push(textOf(key));
  }
  expect(found).toEqual(all.map(({ key }) => textOf(key)));
  expect(rejected).toBe(2);
});
