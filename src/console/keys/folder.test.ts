import { expect, it, vi } from 'vitest';
import type { Etcd, messages } from '../../client/index.ts';
import { bytesOfMapKey, compareBytes, textOf, utf8 } from '../../shared/lib/bytes.ts';
import { Folder } from './folder.ts';

// The real module needs a page.
vi.mock(import('../connection.ts'), () => ({ noteHeader: () => {}, problemOf: String }) as never);

/** A store with the requests of a folder. */
class Store {
  readonly requests: string[] = [];
  /** Called before each request. */
  before = (_path: string): void => {};
  readonly #events: { type: 'put' | 'delete'; revision: number; kv: object }[] = [];
  readonly #keys = new Set<string>();

  put(...keys: readonly string[]): void {
    for (const key of keys) this.#change('put', key, this.#keys.has(key) ? 2 : 1);
    for (const key of keys) this.#keys.add(key);
  }

  delete(...keys: readonly string[]): void {
    for (const key of keys) this.#keys.delete(key);
    for (const key of keys) this.#change('delete', key, 0);
  }

  get etcd(): Etcd {
    const call = async (path: string, request: messages.RangeRequest) => {
      this.before(path);
      this.requests.push(request.countOnly ? 'count' : 'range');
      return this.#range(request);
    };
    return { call, watch: () => this.#watch() } as unknown as Etcd;
  }

  #change(type: 'put' | 'delete', key: string, version: number): void {
    const revision = this.#events.length + 1;
    const kv = { keyBytes: bytesOfMapKey(key), version, modRevision: revision, lease: 0n };
    this.#events.push({ type, revision, kv });
  }

  #range({ key, rangeEnd, limit = 0 }: messages.RangeRequest) {
    const all = Array.from(this.#keys, bytesOfMapKey)
      .filter((each) => compareBytes(each, key) >= 0 && compareBytes(each, rangeEnd) < 0)
      .sort(compareBytes);
    const kvs = all
      .slice(0, limit || all.length)
      .map((each) => ({ key: each, value: utf8(''), lease: 0n }));
    const header = { revision: this.#events.length };
    return { kvs, more: kvs.length < all.length, count: all.length, header };
  }

  /** A watch that ends after the past. */
  #watch() {
    let from = 0;
    const watch = {
      prefix: () => watch,
      signal: () => watch,
      startRevision: (revision: number) => {
        from = revision;
        return watch;
      },
      create: async () => ({ batches: () => this.#batches(from) }),
    };
    return watch;
  }

  async *#batches(from: number) {
    const events = this.#events.slice(from - 1);
    yield { events, revision: this.#events.length, header: null };
  }
}

const { signal } = new AbortController();

function namesIn({ entries }: Folder): string {
  return entries.map(({ name }) => textOf(name)).join(' ');
}

it('counts a key once that was created while the page was paused', async () => {
  const store = new Store();
  store.put('a/1', 'a/2', 'a/3', 'a/4', 'a/5');
  const folder = new Folder(utf8('a/'));
  const pause = new AbortController();
  // The pause begins between two pages.
  store.before = () => {
    if (store.requests.length === 2) pause.abort();
  };
  await folder.follow(store.etcd, pause.signal);
  store.put('a/6');
  await folder.follow(store.etcd, signal);
  expect(namesIn(folder)).toBe('a/1 a/2 a/3 a/4 a/5 a/6');
  expect(folder.keyCount).toBe(6);
});

it('asks once whether a folder is empty, however many of its keys were deleted', async () => {
  const store = new Store();
  const keys = Array.from({ length: 100 }, (_, i) => `a/b/${i}`);
  store.put('a/1', ...keys);
  const folder = new Folder(utf8('a/'));
  await folder.follow(store.etcd, signal);
  expect(namesIn(folder)).toBe('a/1 a/b/');
  store.requests.length = 0;
  store.delete(...keys.slice(1));
  await folder.follow(store.etcd, signal);
  expect(namesIn(folder)).toBe('a/1 a/b/');
  expect(store.requests).toEqual(['range']);
  store.delete('a/b/0');
  await folder.follow(store.etcd, signal);
  expect(namesIn(folder)).toBe('a/1');
  expect(folder.keyCount).toBe(1);
});

it("lists and counts an adapter's key once", async () => {
  const store = new Store();
  store.put('a/1', 'a/\xff1', 'a/b/c:2', 'a/b/c:\xff2', 'a/d/3', 'a/\xffd/3', 'a/\xfforphan');
  const folder = new Folder(utf8('a/'));
  await folder.follow(store.etcd, signal);
  expect([namesIn(folder), folder.keyCount]).toEqual(['a/1 a/b/ a/d/ a/\ufffdorphan', 4]);
  store.put('a/\xff4', 'a/4');
  store.delete('a/\xff1', 'a/1', 'a/\xfforphan');
  await folder.follow(store.etcd, signal);
  expect([namesIn(folder), folder.keyCount]).toEqual(['a/4 a/b/ a/d/', 3]);
});

it('lists and counts all of a large folder only on request', async () => {
  const store = new Store();
  store.put(...Array.from({ length: 1_500 }, (_, i) => `a/${i}`));
  const folder = new Folder(utf8('a/'));
  await folder.follow(store.etcd, signal);
  expect([folder.entries.length, folder.keyCount]).toEqual([1_000, null]);
  expect(store.requests).not.toContain('count');
  store.delete('a/0');
  folder.readMore();
  await folder.follow(store.etcd, signal);
  expect([folder.entries.length, folder.keyCount]).toEqual([1_499, 1_499]);
});
