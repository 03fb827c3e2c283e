import { expect, it, vi } from 'vitest';
import type { Etcd } from '../../client/index.ts';
import { utf8 } from '../../shared/lib/bytes.ts';
import { MissingValues } from '../../shared/records/record.ts';
import { plan } from './plan.ts';

it.each([
  ['an empty cluster in one request', 0],
  ['a cluster that has one of the keys in two', 1],
])('compares with %s', async (_, stored) => {
  const entries = Array.from({ length: 2_500 }, (_, at) => ({
    key: utf8(`${at}`),
    value: utf8('v'),
    line: at,
  }));
  const kvs = entries.slice(7, 7 + stored);
  const call = vi.fn(async () => ({ kvs, responses: [{ responseRange: { kvs } }] }));
  const changes = await plan(
    { call } as unknown as Etcd,
    { format: 'env', missing: new MissingValues() },
    entries,
  );
  expect(changes.map(({ line }) => entries[line])).toEqual(
    entries.filter((one) => !kvs.includes(one)),
  );
  expect(call).toHaveBeenCalledTimes(1 + stored);
});
