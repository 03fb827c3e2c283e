import type { Etcd } from '../../src/client/index.ts';
import { collection, records } from '../../src/client/records/index.ts';

/** The records of a small shop, for the tests of the table and for its picture. */

interface User {
  email: string;
  plan?: string;
  spent?: number;
  verified?: boolean;
  tags?: string[];
}

export const users = collection<User>('users')
  .unique('email', (user) => user.email)
  .index('plan', (user) => user.plan)
  .indexEach('tag', (user) => user.tags);
export const orders = collection<{ customer: string; date: string; total: number }>('orders')
  .index('date', (order) => order.date)
  .index('customer', (order) => [order.customer, order.date]);

const NAMES = 'ann bo chen dara emil fay gus hana ivo jun kai lena mo noor omar pia rui sam';
const TAGS = [['newsletter'], [], ['early bird'], ['beta', 'staff'], []];

/** 18 users from u100 on, and 120 orders from o100 on, each a day older than the last. */
export async function fillShop(etcd: Etcd): Promise<void> {
  const db = records(etcd);
  const newUsers = NAMES.split(' ').map((name, i) =>
    db.create(users, `u${100 + i}`, {
      email: `${name}@example.com`,
      plan: ['team', 'free', 'pro', 'free'][i % 4] ?? '',
      spent: ((i + 3) * 7_919) % 1_200,
      verified: i % 5 !== 3,
      tags: TAGS[i % TAGS.length] ?? [],
    }),
  );
  const newOrders = Array.from({ length: 120 }, (_, i) =>
    db.create(orders, `o${100 + i}`, {
      customer: `u${100 + (i % 18)}`,
      date: new Date(Date.UTC(2026, 5, 30 - i)).toISOString().slice(0, 10),
      total: 5 + ((i * 37) % 90),
    }),
  );
  await Promise.all([...newUsers, ...newOrders]);
}
