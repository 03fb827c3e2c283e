import { beforeEach, expect, it } from 'vitest';
import { range, Single } from '../../../../test/support/state/single.ts';
import { rowsRead, useSmallSlices } from '../../../../test/support/state/work.ts';
import {
  type RangeRequest,
  type RangeResponse,
  RangeRequest_SortOrder as SortOrder,
} from '../../../shared/api/gen/rpc_pb.ts';
import { limits } from '../../../shared/config.ts';
import { runWhole } from '../../../shared/lib/sliced.ts';

const PAGE = { limit: 5n, withoutCount: true };
let member: Single;

/** A thousand offers are overdue, beside 300 orders without a deadline. */
beforeEach(() => {
  useSmallSlices();
  Object.assign(limits, { overdueSearchKeysMax: 32 });
  member = new Single();
  member.timeMs = Date.UTC(2030, 0, 1);
  member.enableFeatures();
  for (let i = 0; i < 1_000; i++) member.put(`offers/${i}`, '', { ttl: 1n });
  for (let i = 100; i < 400; i++) member.put(`orders/${i}`, '');
  member.machine.flush();
  member.timeMs += 5_000;
});

const orders = (fields: Partial<RangeRequest> = {}) =>
  ({ case: 'requestRange', value: { ...range('orders/', 'orders0'), ...fields } }) as const;
const search = (fields = {}) => member.machine.reads.overdueForRead(orders(fields), member.timeMs);

function putOverdue(key: string, agoMs = 1): bigint | undefined {
  member.put(key, '', { deadlineMs: BigInt(member.timeMs - agoMs) });
  return (member.range(key) as RangeResponse).kvs[0]?.lease;
}

it('a page searches only its own keys, in one event', () => {
  const rows = rowsRead(member.store, () => expect(search(PAGE).next().value).toEqual([]));
  expect(rows).toBeLessThan(30);
});

it('a page with a filter searches the deadlines before the rest of its range', () => {
  Object.assign(limits, { overdueSearchKeysMax: 1_024 });
  const running = search({ ...PAGE, minModRevision: 1n });
  expect(rowsRead(member.store, () => running.next())).toBeLessThan(30);
  expect(runWhole(running)).toEqual([]);
});

it('a page meets the overdue keys up to the one that sets `more`, from either end', () => {
  const [inPage, behind, , last] = ['101', '106', '108', '399'].map((n) =>
    putOverdue(`orders/${n}`),
  );
  expect(runWhole(search(PAGE))).toEqual([inPage, behind]);
  expect(runWhole(search({ ...PAGE, sortOrder: SortOrder.DESCEND }))).toEqual([last]);
});

it.each([{}, { limit: 5n }, { ...PAGE, minModRevision: 1n }, { ...PAGE, sortTarget: 3 }])(
  'a read of the whole range finds its own overdue keys, and no others: %o',
  (fields) => {
    expect(runWhole(search(fields))).toEqual([]);
    const ids = [putOverdue('orders/250'), putOverdue('orders/399', 9_000)];
    expect(new Set(runWhole(search(fields)))).toEqual(new Set(ids));
  },
);

it('a search notices an overdue key that is written behind it', () => {
  const running = search();
  for (let slice = 0; slice < 3; slice++) expect(running.next().done).toBe(false);
  const id = putOverdue('orders/100', 9_000);
  expect(runWhole(running)).toContain(id);
});

it('a command has the answer of earlier releases', () => {
  expect(member.machine.reads.overdueFor(orders(PAGE), member.timeMs)).toHaveLength(
    limits.expiriesPerCommand,
  );
});
