import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { CallContext } from '../../src/client/transport/channel.ts';
import { SessionChannel } from '../../src/client/transport/session_channel.ts';
import { socketOpenerOf } from '../../src/client/transport/socket.ts';
import { billing } from '../../src/shared/config/prices.ts';
import { limits } from '../../src/shared/config.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { eventsOf, Page, Room, WAIT } from '../support/testing/rooms.ts';

const KEY = 'presence/ann';
const [PUT, DELETE] = [`put ${KEY}`, `delete ${KEY}`];
const TTL_MS = 120_000;

/** Ann is present, and the app watches her key. */
async function visit(members = 1, prepare = (_: Page): void => {}, ttl = TTL_MS / 1_000) {
  const room = new Room(members);
  const events = await eventsOf(room.root, 'presence/');
  const page = new Page(room, 'ann');
  prepare(page);
  const presence = await page.etcd.presence(KEY, 'here', { ttl });
  const sees = (...expected: string[]) => vi.waitFor(() => expect(events).toEqual(expected), WAIT);
  const member = (at: number) => must(room.objectsOf('room')[at], 'the member exists');
  await sees(PUT);
  return { room, page, presence, sees, member };
}

describe('a present key', () => {
  it('stays while its page is idle, for less than $0.25 a month, and goes when it closes', async () => {
    const { room, page, sees } = await visit();
    const dollars = async () => {
      const costs = (await room.root.maintenance.metrics()).matchAll(
        /^edgetcd_deployment_month_cost\S* (.*)/gm,
      );
      return [...costs].reduce((sum, [, each]) => sum + Number(each), 0);
    };
    const before = await dollars();
    await room.clock.advance(16 * TTL_MS);
    const month = (((await dollars()) - before) * billing.monthSeconds * 1_000) / (16 * TTL_MS);
    expect(month).toBeGreaterThan(0.05);
    expect(month).toBeLessThan(0.25);
    page.etcd.close();
    await sees(PUT, DELETE);
  });

  it('goes within its TTL after a silent loss, and returns with its last value', async () => {
    const { room, page, presence, sees } = await visit();
    await presence.update('away');
    await room.clock.advance(TTL_MS);
    page.goOffline();
    await room.clock.advance(TTL_MS / 2);
    await sees(PUT, PUT);
    await room.clock.advance(TTL_MS / 2 + 1_000);
    await sees(PUT, PUT, DELETE);
    page.goOnline();
    await sees(PUT, PUT, DELETE, PUT);
    expect(await room.root.get(KEY)).toBe('away');
  });

  it.each([1_600_000, 2_200_000])('returns after a refused update of %i bytes', async (bytes) => {
    const { room, presence, sees } = await visit();
    await expect(presence.update(new Uint8Array(bytes))).rejects.toMatchObject({ outcome: 'none' });
    await room.root.delete().key(KEY);
    await sees(PUT, DELETE, PUT);
    expect(await room.root.get(KEY)).toBe('here');
  });

  it('reports by its signal an update without a connection that is refused later', async () => {
    const { room, page, presence, sees } = await visit();
    page.goOffline();
    await room.clock.advance(TTL_MS + 1_000);
    await sees(PUT, DELETE);
    // The call fails if the client has not noticed the loss yet. It keeps the value either way.
    await presence.update(new Uint8Array(1_600_000)).catch(() => {});
    page.goOnline();
    await vi.waitFor(() => expect(presence.signal.reason).toMatchObject({ code: 3 }), WAIT);
    await sees(PUT, DELETE);
  });

  it('does not go with a connection that it has replaced', async () => {
    const { room, page, sees } = await visit();
    page.goOffline();
    page.goOnline();
    await sees(PUT, PUT);
    await room.clock.advance(2 * TTL_MS);
    expect((await room.root.call('/v3/lease/leases', {})).leases).toHaveLength(1);
    await sees(PUT, PUT);
  });

  it('outlasts its token, unless the page gets no other', async () => {
    const { room, page, presence, sees } = await visit(1, (each) => {
      each.tokenSeconds = 60;
    });
    await room.clock.advance(60_500);
    await sees(PUT, PUT);
    page.tokenSeconds = -1;
    await room.clock.advance(61_000 + limits.heldGraceMs);
    await sees(PUT, PUT, DELETE);
    await vi.waitFor(() => expect(presence.signal.reason).toMatchObject({ code: 16 }), WAIT);
  });

  it('stays with the other page of the same user', async () => {
    const { room, presence, sees } = await visit();
    await (await new Page(room, 'ann').etcd.presence(KEY)).leave();
    await sees(PUT, PUT, DELETE, PUT);
    await presence.leave();
    await sees(PUT, PUT, DELETE, PUT, DELETE);
  });

  it('goes soon after a restart of its member, if the page does not return', async () => {
    const { room, page, member } = await visit();
    await room.clock.advance(10_000);
    page.goOffline();
    member(0).end();
    await room.clock.advance(TTL_MS);
    expect(await room.root.get(KEY).serializable()).toBeNull();
  });

  it('stays while its member restarts for new limits', async () => {
    const { room, sees } = await visit();
    await room.changeLimits({ bytes: 20_000_000 });
    await sees(PUT, PUT);
  });

  it('stays while the room has no place for its watch, and watches once there is one', async () => {
    const room = new Room();
    await room.root.put('first', '');
    await room.changeLimits({ watchers: 1 });
    const other = await room.root.watch().key('other').create();
    await expect(room.root.watch().create()).rejects.toMatchObject({ code: 8 });
    const page = new Page(room, 'ann');
    const presence = await page.etcd.presence(KEY, 'here');
    await room.clock.advance(TTL_MS / 2);
    other.cancel();
    await room.root.delete().key(KEY);
    await vi.waitFor(async () => {
      await room.clock.advance(10_000);
      expect(await room.root.get(KEY)).toBe('here');
    }, WAIT);
    expect([page.tokens, presence.signal.aborted]).toEqual([1, false]);
  });

  it('survives a change of leader, and ends with its lease if its member stays down', async () => {
    const { room, page, sees } = await visit(3, undefined, 4);
    const { leader } = await room.root.call('/v3/maintenance/status', {});
    const { members } = await room.root.call('/v3/cluster/member/list', {});
    const holder = members.findIndex(({ ID }) => ID === leader);
    const targetID = members.find(({ ID }) => ID !== leader)?.ID;
    await room.root.call('/v3/maintenance/transfer-leadership', { targetID });
    await room.clock.advance(8 * 4_000);
    await sees(PUT);
    page.goOffline();
    const name = members[holder]?.name;
    must(
      room.objectsOf('room').find((each) => each.name.endsWith(`/${name}`)),
      'it exists',
    ).stop();
    await room.clock.advance(10 * 4_000);
    await sees(PUT, DELETE);
  });

  it('has an ordinary lease where no WebSocket opens', async () => {
    const { room, page, presence, sees } = await visit(1, (each) => {
      each.refusals = Infinity;
    });
    await room.clock.advance(2 * TTL_MS);
    expect(page.requests).toContain('/v3/lease/keepalive');
    await presence.leave();
    await sees(PUT, DELETE);
  });

  it('needs the permission, and leaves no lease without it', async () => {
    const room = new Room();
    const { etcd } = new Page(room, 'bob');
    await expect(etcd.presence(KEY)).rejects.toThrow('permission denied');
    await expect(etcd.presence('presence/bob', '', { ttl: 1e9 })).rejects.toThrow('too large');
    const leases = async () => (await room.root.call('/v3/lease/leases', {})).leases;
    await vi.waitFor(async () => expect(await leases()).toEqual([]), WAIT);
  });
});

describe('a lease that a socket holds', () => {
  /** A session without the client's presence, which would leave by itself. */
  function open(room: Room, role: string) {
    const fetch = (url: string, init?: RequestInit) =>
      room.gateway.fetch(new URL(url).pathname, init, { cluster: 'room', role });
    const session = new SessionChannel('http://etcd', socketOpenerOf({ fetch }));
    onTestFinished(() => session.close());
    const path = '/v3/lease/hold';
    const context = { token: null, deadlineMs: Infinity, requireLeader: false, signal: null };
    return async (more: Partial<CallContext>) => {
      const request = session.encode(path, { TTL: 60 });
      return (await session.stream(path, request, { ...context, ...more }).next()).value?.ID;
    };
  }

  it('is a new one whatever idempotency key its stream has', async () => {
    const hold = open(new Room(), 'root');
    const idempotency = { key: 'k', since: 0 };
    expect(await hold({ idempotency })).not.toBe(await hold({ idempotency }));
  });

  it('ends at the first renewal after its user was deleted', async () => {
    const room = new Room();
    let ping = () => {};
    const onSocket = (given: () => void) => {
      ping = given;
    };
    const ID = await open(room, 'guest')({ onSocket });
    const afterRenewal = async () => {
      for (let i = 0; i < 2 * limits.heldRenewalSilences + 1; i++) {
        await room.clock.advance(30_000);
        ping();
      }
      return (await room.root.call('/v3/lease/leases', {})).leases;
    };
    expect(await afterRenewal()).toEqual([{ ID }]);
    await room.root.call('/v3/auth/user/delete', { name: 'guest' });
    expect(await afterRenewal()).toEqual([]);
  });
});
