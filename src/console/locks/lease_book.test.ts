import { beforeEach, describe, expect, it } from 'vitest';
import { EMPTY_BYTES, textOf, utf8 } from '../../shared/lib/bytes.ts';
import { lockNameOf } from '../../shared/records/record.ts';
import { LeaseBook } from './lease_book.ts';

const NOW_MS = 1_000_000;

describe('the name of a lock', () => {
  it.each([
    ['job/c8', 200n, 'job'],
    ['a/b/7', 7n, 'a/b'],
    ['/7', 7n, ''],
    ['job/c8', 201n, null],
    ['job/0c8', 200n, null],
    ['c8', 200n, null],
    ['7', 7n, null],
  ])('in the key %s with the lease %s is %s', (key, lease, name) => {
    const found = lockNameOf(utf8(key), lease);
    expect(found && textOf(found)).toBe(name);
  });
});

describe('the book of leases', () => {
  let book: LeaseBook;
  beforeEach(() => {
    book = new LeaseBook();
  });

  const lease = (ID: bigint, TTL: number, ...keys: string[]): void =>
    book.noteLease({ ID, TTL, grantedTTL: 60, keys: keys.map(utf8) }, NOW_MS);

  const put = (key: string, lease: bigint, createRevision: number, value = ''): void =>
    book.notePut({
      ...{ key: utf8(key), value: utf8(value), lease, createRevision },
      ...{ modRevision: createRevision, version: 1 },
    });

  const queues = (): Record<string, bigint[]> =>
    Object.fromEntries(
      book.locks.map(({ name, queue }) => [textOf(name), queue.map((place) => place.lease)]),
    );

  it('finds the keys of locks, which are read by their names', () => {
    lease(7n, 30, 'job/7', 'services/web');
    lease(8n, 10, 'services/db');
    expect(book.unread.map(textOf)).toEqual(['job/7']);
    expect(queues()).toEqual({});
    put('job/7', 7n, 12);
    expect(book.unread).toEqual([]);
    expect(queues()).toEqual({ job: [7n] });
    expect(book.otherLeases.map(({ id }) => id)).toEqual([8n]);
    expect(book.lease(7n)?.time).toEqual({ readMs: NOW_MS, leftSeconds: 30, grantedSeconds: 60 });
  });

  it('orders a queue by the revisions at which its keys were created', () => {
    put('job/9', 9n, 30);
    put('job/7', 7n, 12);
    put('job/8', 8n, 20);
    put('a/7', 7n, 13);
    expect(queues()).toEqual({ a: [7n], job: [7n, 8n, 9n] });
    expect(book.untimed).toEqual([9n, 7n, 8n]);
  });

  it('follows a lock to its next holder', () => {
    put('job/7', 7n, 12);
    put('job/8', 8n, 20);
    book.noteDelete(utf8('job/7'));
    expect(queues()).toEqual({ job: [8n] });
    book.noteDelete(utf8('job/8'));
    expect(queues()).toEqual({});
    book.noteDelete(utf8('unknown'));
  });

  it('follows a key to another lease, and away from all leases', () => {
    lease(7n, 30, 'here');
    put('here', 8n, 5);
    expect([...(book.lease(7n)?.keys ?? [])]).toEqual([]);
    expect(book.lease(8n)?.keys.size).toBe(1);
    put('here', 0n, 5);
    expect(book.lease(8n)?.keys.size).toBe(0);
  });

  it('forgets a lease that has ended, with its keys', () => {
    put('job/7', 7n, 12);
    put('job/8', 8n, 20);
    lease(7n, -1);
    expect(queues()).toEqual({ job: [8n] });
    expect(book.lease(7n)).toBe(null);
  });

  it('wants to read a lease again that has lost its last key', () => {
    lease(7n, 30, 'a', 'b');
    book.noteDelete(utf8('a'));
    expect(book.untimed).toEqual([]);
    book.noteDelete(utf8('b'));
    expect(book.untimed).toEqual([7n]);
  });

  it('says what ends with a lease', () => {
    lease(7n, 30, 'here', 'job/7', 'night/7', 'free/7');
    put('job/7', 7n, 12);
    put('job/8', 8n, 20, 'next');
    put('night/8', 8n, 13);
    put('night/7', 7n, 14);
    put('free/7', 7n, 15);
    const { released, abandoned, deleted } = book.endOf(7n);
    expect(released.map(({ name, next }) => [textOf(name), next?.lease])).toEqual([
      ['job', 8n],
      ['free', undefined],
    ]);
    expect(abandoned.map(textOf)).toEqual(['night']);
    expect(deleted.map(textOf)).toEqual(['here']);
    expect(book.endOf(99n)).toEqual({ released: [], abandoned: [], deleted: [] });
  });

  it('keeps a name that is no text', () => {
    const key = Uint8Array.of(0xff, 0x2f, 0x37);
    const fields = { createRevision: 3, modRevision: 3, version: 1, value: EMPTY_BYTES };
    book.notePut({ key, lease: 7n, ...fields });
    expect(book.locks.map(({ name }) => [...name])).toEqual([[0xff]]);
  });
});
