/** What the types of `edgetcd/records` accept and refuse. The compiler is the test. */
import { z } from 'zod';
import { collection, type Records, type Transaction } from '../../../src/client/records/index.ts';

interface Order {
  customer: string;
  date: Date;
  total: number;
  state: 'open' | 'paid';
  code?: string;
  tags?: string[];
}
const orders = collection<Order>('orders')
  .index('customer', (order) => [order.customer, order.total])
  .index('state', (order) => order.state)
  .index('open', (order) => (order.state === 'open' ? [order.date, order.total > 9] : null))
  .indexEach('tag', (order) => order.tags)
  .indexEach('dated', (order) => order.tags?.map((tag) => [tag, order.date]))
  .unique('code', (order) => order.code);
const Flag = z.object({ percent: z.number().default(100), since: z.coerce.date() });
const flags = collection('flags', Flag, { stripUnknown: true }).index(
  'since',
  (flag) => flag.since,
);

export async function accepted(db: Records, order: Order): Promise<(string | undefined)[]> {
  await db.create(orders, 'o', order);
  await db.update(orders, 'o', (old) => old && { ...old, state: 'paid', tags: ['a'] });
  await db.update(orders, 'o', () => null);
  await db.update(orders, 'o', (old) => {
    if (!old) return order;
    return old.total > 1
      ? { ...old, tags: [...(old.tags ?? []), 'b'] }
      : { ...old, state: 'open', code: 'c' };
  });
  await db.transact((tx) => tx.update(flags, 'f', (old) => old ?? { since: new Date() }));
  await db.list(orders, { prefix: 'o', reverse: true });
  await db.list(orders, { index: 'customer', prefix: 'a' });
  await db.list(orders, { index: 'customer', equal: ['a'], gt: 1, lte: 2 });
  await db.list(orders, { index: 'state', equal: [order.state] });
  await db.list(orders, { index: 'open', equal: ['2026', true] });
  await db.list(orders, { index: 'open', gte: order.date, lt: '2027', prefix: '2026' });
  await db.list(orders, { index: 'open', equal: [order.date] });
  await db.list(flags, { index: 'since', lt: new Date(), prefix: '2026' });
  await db.count(orders, { index: 'dated', equal: ['a'], lt: order.date });
  await db.updateMany(orders, { index: 'tag', prefix: 'a' }, (old) => ({ ...old, state: 'paid' }));
  await db.deleteMany(orders, { index: 'customer', equal: ['a'], cursor: null });
  const tx: Transaction = db;
  return [
    (await tx.list(orders, { index: 'tag', equal: ['a'], limit: 3 })).records[0]?.value.date,
    (await db.find(orders, 'code', 'x'))?.value.date,
    (await db.list(orders)).records[0]?.value.customer,
    (await db.get(flags, 'f'))?.percent.toFixed(),
  ];
}

export function refused(db: Records): void {
  // @ts-expect-error a partial record
  void db.update(orders, 'o', () => ({ total: 30 }));
  // @ts-expect-error the old record may be missing
  void db.update(orders, 'o', (old) => ({ ...old, total: 30 }));
  // @ts-expect-error a partial record
  void db.put(orders, 'o', { total: 30 });
  // @ts-expect-error a partial record
  void db.transact((tx) => tx.create(orders, 'o', { total: 30 }));
  // @ts-expect-error an unknown index
  void db.list(orders, { index: 'total' });
  // @ts-expect-error the index is not unique
  void db.find(orders, 'state', 'open');
  // @ts-expect-error a part of the wrong type
  void db.find(orders, 'code', 1);
  // @ts-expect-error a part of the wrong type
  void db.list(orders, { index: 'customer', equal: [1] });
  // @ts-expect-error the bound is for the customer
  void db.list(orders, { index: 'customer', gt: 1 });
  // @ts-expect-error a customer is no date
  void db.list(orders, { index: 'customer', gt: new Date() });
  // @ts-expect-error a number has no prefix
  void db.list(orders, { index: 'customer', equal: ['a'], prefix: '1' });
  // @ts-expect-error no part is left
  void db.list(orders, { index: 'state', equal: ['open'], gt: 'open' });
  // @ts-expect-error parts need an index
  void db.list(orders, { equal: ['a'] });
  // @ts-expect-error a list is not a tuple of parts
  void orders.index('tags', (order) => order.tags);
  // @ts-expect-error text is not a list
  void orders.indexEach('letters', (order) => order.customer);
  // @ts-expect-error a tag is text
  void db.count(orders, { index: 'tag', equal: [1] });
  // @ts-expect-error a count has no limit
  void db.count(orders, { limit: 1 });
  // @ts-expect-error a transaction has no cursor
  void db.transact((tx) => tx.list(orders, { cursor: '' }));
  // @ts-expect-error a partial record
  void db.updateMany(orders, {}, () => ({ total: 30 }));
  // @ts-expect-error a deletion needs a selection
  void db.deleteMany(orders);
  // @ts-expect-error a stored date is text
  void orders.index('time', (order) => order.date.getTime());
}

export async function pages(db: Records, index: 'customer' | 'state'): Promise<void> {
  let cursor: string | null | undefined;
  do {
    const page = await db.list(orders, { index, reverse: true, cursor });
    cursor = page.cursor;
  } while (cursor);
}
