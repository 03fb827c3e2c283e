import { expect, it, vi } from 'vitest';
import {
  Code,
  type Etcd,
  EtcdError,
  EtcdWatchCompactedError,
  type WatchEvent,
} from '../../../src/client/index.ts';

/** A namespace of the suite's own, and the client that it belongs to. */
type Watched = () => { readonly etcd: ReturnType<Etcd['namespace']>; readonly whole: Etcd };

/** Lets so much time pass that progress is due. Meanwhile the objects may sleep and hibernate. */
type Rest = () => Promise<void>;

/** The next events, up to this count. */
export async function take(events: AsyncIterable<WatchEvent>, count: number): Promise<string[]> {
  const seen: string[] = [];
  for await (const { type, key, kv } of events) {
    seen.push(type === 'put' ? `${key}=${kv.string()}` : `${key} deleted`);
    if (seen.length === count) break;
  }
  return seen;
}

export const codeOf = (work: PromiseLike<unknown>): Promise<unknown> =>
  Promise.resolve(work).then(
    () => 'no error',
    (error: unknown) => (error instanceof EtcdError ? error.code : error),
  );

/** The promises of a watch that every release keeps. */
export function watches(of: Watched, rest: Rest = async () => {}): void {
  it('watches a key from the current revision, once per event and in order', async () => {
    const keys = of().etcd.namespace('watched/');
    await keys.put('before').value('0');
    const watcher = await keys.watch().create();
    await rest();
    await keys.put('a').value('1');
    await keys.txn().then(keys.put('b').value('2'), keys.put('c').value('3')).commit();
    await rest();
    await keys.delete().key('a');
    expect(await take(watcher, 4)).toEqual(['a=1', 'b=2', 'c=3', 'a deleted']);
  });

  it('watches from an old revision, with previous values', async () => {
    const keys = of().etcd.namespace('history/');
    const { revision } = await keys.put('a').value('1');
    await keys.put('a').value('2');
    await rest();
    const seen: unknown[] = [];
    for await (const event of keys.watch().key('a').startRevision(revision).withPreviousKV()) {
      seen.push([event.kv.string(), event.previous?.string() ?? null, event.revision - revision]);
      if (seen.length === 2) break;
    }
    expect(seen[0]).toEqual(['1', null, 0]);
    expect(seen[1]).toEqual(['2', '1', expect.any(Number)]);
  });

  it('filters events and keeps revisions together', async () => {
    const keys = of().etcd.namespace('whole/');
    const { revision } = await keys
      .txn()
      .then(keys.put('a').value('1'), keys.put('b').value('2'))
      .commit();
    await keys.delete().all();
    const deletions = keys.watch().only('delete').startRevision(revision);
    expect(await take(deletions, 2)).toEqual(['a deleted', 'b deleted']);
    const watcher = await keys.watch().startRevision(revision).create();
    for await (const { events } of watcher.batches()) {
      expect(events.length).toBeGreaterThanOrEqual(2);
      break;
    }
  });

  it('ends a watch on cancel, on a signal and when the loop ends', async () => {
    const { etcd } = of();
    const watcher = await etcd.watch().key('quiet').create();
    const reading = take(watcher, 1);
    await rest();
    watcher.cancel();
    expect(await reading).toEqual([]);
    const abort = new AbortController();
    const signalled = await etcd.watch().key('quiet').signal(abort.signal).create();
    const rejected = expect(take(signalled, 1)).rejects.toThrow('enough');
    abort.abort(new Error('enough'));
    await rejected;
  });

  it('reports that the requested history was compacted', async () => {
    const { etcd, whole } = of();
    const { revision } = await etcd.put('compacted').value('1');
    const { revision: next } = await etcd.put('compacted').value('2');
    await whole.maintenance.compact(next, { physical: true });
    await rest();
    const watch = () =>
      take(etcd.watch().key('compacted').startRevision(revision), 1).catch((e: unknown) => e);
    // As in etcd, a member serves the history until it has applied the compaction itself.
    const error = await vi.waitUntil(async () => {
      const outcome = await watch();
      if (!Array.isArray(outcome)) return outcome;
      expect(outcome).toEqual(['compacted=1']);
      return null;
    }, 20_000);
    expect(error).toBeInstanceOf(EtcdWatchCompactedError);
    expect((error as EtcdWatchCompactedError).compactRevision).toBeGreaterThanOrEqual(next);
    expect(await codeOf(etcd.get('compacted').revision(revision))).toBe(Code.outOfRange);
  });
}

/** The promises of a watch that depend on time. */
export function quietWatches(of: Watched, rest: Rest): void {
  it.each([
    ['a few', 3],
    ['many', 128],
  ])('keeps a quiet watch through %s other changes and a compaction', async (name, count) => {
    const { etcd, whole } = of();
    const watcher = await etcd.watch().key(name).create();
    await rest();
    // Many are more than a starting member notes for the watches that it has yet to resume.
    const puts = Array.from({ length: count }, (_, i) => etcd.put(`${i}`.padEnd(600)).value(''));
    await etcd
      .txn()
      .then(...puts)
      .commit();
    await whole.maintenance.compact((await etcd.put('other').value('')).revision);
    await etcd.put(name).value('1');
    expect(await take(watcher, 1)).toEqual([`${name}=1`]);
  });

  it.each(['no', 'a recent'])('tells a watch with %s event of later revisions', async (name) => {
    const { etcd } = of();
    const watcher = await etcd.watch().key(name).create();
    const reading = take(watcher, Number.POSITIVE_INFINITY);
    await rest();
    if (name !== 'no') await etcd.put(name).value('1');
    const { revision } = await etcd.put('other').value('');
    await rest();
    await vi.waitFor(() => expect(watcher.nextRevision).toBe(revision + 1), { timeout: 20_000 });
    watcher.cancel();
    expect(await reading).toHaveLength(name === 'no' ? 0 : 1);
  });

  it('keeps filters and previous values, also of a large revision', async () => {
    const keys = of().etcd.namespace('large/');
    for (const key of ['a', 'b']) await keys.put(key).value(key.repeat(300_000));
    const watcher = await keys.watch().only('delete').withPreviousKV().create();
    await rest();
    await keys.put('c').value('c');
    await keys.delete().all();
    for await (const { events } of watcher.batches()) {
      if (events.length === 0) continue;
      expect(events.map(({ previous }) => previous?.valueBytes.length)).toEqual([3e5, 3e5, 1]);
      break;
    }
  });
}
