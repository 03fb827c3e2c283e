import { serialize } from 'node:v8';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { SocketEnd } from '../../src/testing/platform/web_socket.ts';
import { eventsOf, Page, Room, WAIT } from '../support/testing/rooms.ts';

const until = (events: readonly string[], expected: readonly string[]) =>
  vi.waitFor(() => expect(events).toEqual(expected), WAIT);

it('the subject of a token counts from the request that creates its cluster', async () => {
  const room = new Room();
  const { etcd } = new Page(room, 'ann');
  await etcd.put('presence/ann', '');
  await expect(etcd.put('presence/anna', '')).rejects.toThrow('permission denied');
  const { changes } = await etcd.call('/v3/kv/history', { key: utf8('presence/ann') });
  expect(changes.map(({ user }) => user)).toEqual(['ann']);
});

describe('a function for tokens', () => {
  it.each([undefined, 'fetch', 'session'] as const)(
    'keeps watches and leases beyond the end of a token, with the transport %s',
    async (transport) => {
      const room = new Room();
      const page = new Page(room, 'ann', transport && { transport });
      page.tokenSeconds = 3;
      const events = await eventsOf(page.etcd, 'news/');
      page.tokenSeconds = 3_600;
      const lease = page.etcd.lease(600);
      await lease.put('presence/ann', '');
      await room.clock.advance(4_000);
      await room.root.put('news/1', '');
      expect(await lease.keepaliveOnce()).toBe(600);
      await until(events, ['put news/1']);
      expect([page.tokens, lease.signal.aborted]).toEqual([2, false]);
    },
  );

  it('may fail for a while, but a watch gives up on tokens that never work', async () => {
    const room = new Room();
    const token = vi.fn(() => room.token('ann', 60)).mockRejectedValueOnce(new Error('offline'));
    await eventsOf(new Page(room, '', { auth: { token } }).etcd, '');
    expect(token).toHaveBeenCalledTimes(2);
    const { etcd } = new Page(room, '', { auth: { token: () => room.token('ann', -1) } });
    await expect(etcd.watch().json().next()).rejects.toThrow('the token has expired');
  });
});

describe('the watches of a client', () => {
  it('share one WebSocket, which closes with the last of them', async () => {
    const page = new Page(new Room(), 'ann');
    const watchers = await Promise.all(
      [...'abcdefg'].map((key) => page.etcd.watch().key(key).create()),
    );
    expect([page.sockets.length, page.requests]).toEqual([1, []]);
    for (const watcher of watchers) watcher.cancel();
    await vi.waitFor(() => expect(page.openSockets).toBe(0), WAIT);
  });

  it.each([
    ['its signal', 'a page'],
    ['its client', 'a Worker'],
  ])('close it when %s ends the last one between two reads, in %s', async (end, place) => {
    const room = new Room();
    const page = new Page(room, 'ann');
    if (place === 'a Worker') vi.stubGlobal('WebSocketPair', null);
    onTestFinished(() => void vi.unstubAllGlobals());
    const stop = new AbortController();
    const watcher = await page.etcd.watch().key('a').signal(stop.signal).create();
    await room.root.put('a', '');
    await watcher.batches().next();
    if (end === 'its signal') stop.abort();
    else page.etcd.close();
    await vi.waitFor(() => expect(page.openSockets).toBe(0), WAIT);
  });

  it('end one by one with their signals, also between two reads', async () => {
    const room = new Room();
    const { etcd, sockets } = new Page(room, 'ann');
    const events = await eventsOf(etcd, 'b');
    const stop = new AbortController();
    const watcher = await etcd.watch().key('a').signal(stop.signal).create();
    await room.root.put('a', '');
    await watcher.batches().next();
    const sent = vi.spyOn(sockets[0] as SocketEnd, 'send');
    stop.abort();
    await room.root.put('b', '');
    await until(events, ['put b']);
    expect(sent).toHaveBeenCalledOnce();
  });

  it('fit into the attachment of a hibernating socket by the dozen', async () => {
    const room = new Room();
    const { etcd } = new Page(room, 'ann');
    const attach = vi.spyOn(SocketEnd.prototype, 'serializeAttachment');
    await Promise.all(Array.from({ length: 60 }, (_, i) => etcd.watch().key(`${i}`).create()));
    await room.clock.advance(3_000);
    const [attachment] = attach.mock.lastCall ?? [];
    attach.mockRestore();
    expect(attachment).toMatchObject({ phase: 'saved' });
    expect(serialize(attachment).length).toBeLessThan(16_384);
  });

  it('use HTTP where no WebSocket opens', async () => {
    const room = new Room();
    const page = new Page(room, 'ann');
    page.refusals = Infinity;
    const events = await eventsOf(page.etcd, 'news/');
    await room.root.put('news/1', '');
    await until(events, ['put news/1']);
    expect(page.sockets).toEqual([]);
  });

  it('move to a WebSocket that opens at the second attempt', async () => {
    const room = new Room();
    const page = new Page(room, 'ann');
    page.refusals = 1;
    const events = await eventsOf(page.etcd, 'news/');
    await room.root.put('news/1', '');
    await vi.waitFor(() => expect(page.sockets).toHaveLength(1), WAIT);
    const sent = vi.spyOn(page.sockets[0] as EventTarget, 'dispatchEvent');
    await vi.waitFor(async () => {
      await room.root.put('news/1', '');
      expect(sent.mock.calls.length).toBeGreaterThan(2);
    }, WAIT);
    const { version } = (await room.root.getAll().prefix('news/').response()).kvs[0] ?? {};
    await until(events, Array(version).fill('put news/1'));
    expect(page.requests).toEqual(['/v3/watch']);
  });
});
