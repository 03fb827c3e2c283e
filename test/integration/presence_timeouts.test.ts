import { describe, expect, it } from 'vitest';
import { eventsOf } from '../support/testing/rooms.ts';
import type { SlowSite } from '../support/testing/slow_site.ts';
import { founded, run, STALL_MS } from '../support/testing/stalls.ts';

const KEY = 'servers/a';

/** A server that is registered, and whose network loses each get. */
async function registered(slow: SlowSite, ttl: number) {
  const sockets: WebSocket[] = [];
  const fetch = async (url: string, init?: RequestInit) => {
    if (url.endsWith('/v3/kv/range')) {
      await new Promise((_, lost) => init?.signal?.addEventListener('abort', lost));
    }
    const response = await slow.site.binding.fetch(url, init);
    const { webSocket } = response as { webSocket?: WebSocket };
    if (webSocket) sockets.push(webSocket);
    return response;
  };
  const own = slow.site.client({ binding: { fetch }, timeoutMs: 10_000 });
  await own.presence(KEY, 'a', { ttl });
  const loseCall = () => expect(own.get('config').string()).rejects.toMatchObject({ code: 4 });
  const openSockets = () => sockets.filter(({ readyState }) => readyState === 1).length;
  return { own, loseCall, openSockets };
}

describe('a presence whose client loses another call', () => {
  it.each([1, 3])('keeps its lease, and still watches its key (%i members)', (members) =>
    run({ members }, async (slow) => {
      const { etcd } = await founded(slow);
      const { own, loseCall, openSockets } = await registered(slow, 10);
      const events = await eventsOf(etcd, 'servers/');
      for (let i = 0; i < 4; i++) await loseCall();
      await slow.sleep(60_000);
      expect([events, openSockets()]).toEqual([[], 2]);
      await etcd.delete().key(KEY);
      await slow.sleep(1_000);
      expect(events).toEqual([`delete ${KEY}`, `put ${KEY}`]);
      own.close();
      await slow.sleep(1_000);
      expect([await etcd.get(KEY), openSockets()]).toEqual([null, 0]);
    }),
  );

  it('stays while its member stalls and answers pings, even if its watch misses a compaction', () =>
    run({}, async (slow) => {
      const { etcd, leader } = await founded(slow);
      const { loseCall } = await registered(slow, 10);
      const [before] = (await etcd.getAll().prefix(KEY).response()).kvs;
      slow.stall(leader, STALL_MS);
      await etcd.put('other', '1');
      const { revision } = await etcd.put('other', '2');
      await etcd.call('/v3/kv/compaction', { revision });
      await loseCall();
      await slow.sleep(60_000);
      const [after] = (await etcd.getAll().prefix(KEY).response()).kvs;
      expect(after).toMatchObject({ lease: before?.lease, version: 2 });
    }));

  it('returns at once if that stall outlasts its lease, and its other watches move', () =>
    run({}, async (slow) => {
      const { etcd, leader } = await founded(slow);
      const { own, loseCall } = await registered(slow, 4);
      const events = await eventsOf(own, 'config/');
      slow.stall(leader, 50_000);
      await Promise.all([etcd.put('config/a', ''), loseCall()]);
      await slow.sleep(5_000);
      expect(events).toEqual(['put config/a']);
      let absentMs = 0;
      for (const endMs = Date.now() + 45_000; Date.now() < endMs; await slow.sleep(500)) {
        if (!(await etcd.get(KEY).exists())) absentMs += 500;
      }
      expect(absentMs).toBeLessThanOrEqual(1_000);
    }));
});
