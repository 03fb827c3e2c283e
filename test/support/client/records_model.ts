/** The accounts of records_model.test.ts, and what their calls do to a plain array. */
import { collection, type Row, type Transaction } from '../../../src/client/records/index.ts';
import type { Bounds } from '../../../src/client/records/keys.ts';
import { compareParts, isWithin } from './records.ts';

export interface Account {
  email: string | undefined;
  town: string | undefined;
  tags: string[];
  balance: number;
  until: number | undefined;
}
export type Rows = Row<Account>[];

const PARTS = {
  email: (account: Account) => [account.email] as const,
  town: (account: Account) => [account.town, account.balance] as const,
  // Each round begins without this index.
  balance: (account: Account) => [account.balance] as const,
};
const tagged = ({ tags, balance }: Account) => tags.map((tag) => [tag, balance] as const);
export const INDEXES = ['email', 'town', 'tag', 'balance'] as const;
export type IndexName = (typeof INDEXES)[number];

export const accounts = collection<Account>('accounts')
  .unique('email', PARTS.email)
  .index('town', PARTS.town)
  .index('balance', PARTS.balance)
  .indexEach('tag', tagged)
  .expiresAt((account) => account.until);

export interface Query extends Bounds {
  index: IndexName | undefined;
  equal?: string[];
  reverse?: boolean;
  limit?: number | undefined;
}

export interface Entry {
  row: Row<Account>;
  parts: unknown[];
}

export function entriesOf(rows: Rows, query: Query, after?: Entry): Entry[] {
  const { index, equal = [], reverse } = query;
  const order = (a: Entry, b: Entry) => (reverse ? -1 : 1) * compareParts(a.parts, b.parts);
  const partsOf = ({ value }: Row<Account>) =>
    index === 'tag' ? tagged(value) : [index ? PARTS[index](value) : []];
  const matches = ({ parts }: Entry) =>
    !parts.includes(undefined) &&
    equal.every((part) => part === parts[0]) &&
    isWithin(parts[equal.length], query);
  // A page continues after a unique value, whichever record has it by then.
  const idOf = ({ id }: Row<Account>) => (index === 'email' ? '' : id);
  return rows
    .flatMap((row) => partsOf(row).map((parts) => ({ row, parts: [...parts, idOf(row)] })))
    .filter((entry) => matches(entry) && (!after || order(after, entry) < 0))
    .sort(order);
}

export const listed = (rows: Rows, query: Query): Rows =>
  entriesOf(rows, query)
    .slice(0, query.limit)
    .map(({ row }) => row);

export const aliveAt = (rows: Rows, nowMs: number) =>
  rows.filter(({ value }) => (value.until ?? Infinity) > nowMs);

export type Action =
  { id: string; put: Account | null } | { from: string; to: string; amount: number };

export async function perform(tx: Transaction, action: Action): Promise<unknown> {
  if ('id' in action)
    return action.put ? tx.put(accounts, action.id, action.put) : tx.delete(accounts, action.id);
  const add = (id: string, amount: number) =>
    tx.update(accounts, id, (old) => old && { ...old, balance: old.balance + amount });
  return Promise.all([add(action.from, -action.amount), add(action.to, action.amount)]);
}

export function applied(rows: Rows, action: Action): Rows {
  if ('id' in action) {
    const others = rows.filter(({ id }) => id !== action.id);
    return action.put ? [...others, { id: action.id, value: action.put }] : others;
  }
  return rows.map((row) => {
    const { id, value } = row;
    const gain = action.amount * (Number(id === action.to) - Number(id === action.from));
    return gain ? { id, value: { ...value, balance: value.balance + gain } } : row;
  });
}

export const isTaken = (rows: Rows, action: Action) =>
  'id' in action &&
  rows.some(
    ({ id, value }) => id !== action.id && value.email && value.email === action.put?.email,
  );
