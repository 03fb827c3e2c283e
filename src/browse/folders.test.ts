import { expect, it } from 'vitest';
import { Code, type Etcd, EtcdError, type messages } from '../client/index.ts';
import { compareBytes, utf8 } from '../shared/lib/bytes.ts';
import { entries } from './folders.ts';

it('lists keys whose values exceed one response', async () => {
  const keys = Array.from({ length: 100 }, (_, i) => utf8(`${100 + i}`));
  const call = async (_path: string, { key: from, limit }: messages.RangeRequest) => {
    const rest = keys.filter((key) => compareBytes(key, from) >= 0);
    const kvs = rest.slice(0, limit).map((key) => ({ key }));
    if (kvs.length > 16) throw new EtcdError(Code.resourceExhausted, 'too large');
    return { kvs, more: rest.length > limit };
  };
  const listing = { prefix: utf8(''), delimiter: utf8('/'), withValues: true };
  const names: Uint8Array[] = [];
  for await (const { name } of entries({ call } as unknown as Etcd, listing)) names.push(name);
  expect(names).toEqual(keys);
});
