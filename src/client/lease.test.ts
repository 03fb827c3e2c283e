import { describe, expect, it } from 'vitest';
import { Servers, stopped, well } from '../../test/support/client/fake_servers.ts';
import { type Clock, Etcd, EtcdLeaseInvalidError } from './index.ts';

/** A clock that a test moves. */
class ManualClock implements Clock {
  #nowMs = 0;
  readonly #timers = new Map<() => void, number>();

  nowMs(): number {
    return this.#nowMs;
  }

  after(ms: number, callback: () => void): () => void {
    const call = (): void => callback();
    this.#timers.set(call, this.#nowMs + ms);
    return () => this.#timers.delete(call);
  }

  get waiting(): number {
    return this.#timers.size;
  }

  /** Moves the clock, and lets the client react. */
  async move(ms: number): Promise<void> {
    this.#nowMs += ms;
    for (const [call, atMs] of [...this.#timers].sort(([, a], [, b]) => a - b)) {
      if (atMs <= this.#nowMs && this.#timers.delete(call)) call();
    }
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
}

const renewals = ({ asked }: Servers): number =>
  asked.filter((each) => each.endsWith('keepalive')).length;

describe('a lease with a clock of its own', () => {
  it('is renewed by that clock, and ends by it while a renewal hangs', async () => {
    const clock = new ManualClock();
    const servers = new Servers({ a: well });
    const lease = servers.open({ clock }).lease(9);
    await lease.grant();
    await clock.move(2_900);
    expect(renewals(servers)).toBe(0);
    await clock.move(200);
    expect(renewals(servers)).toBe(1);
    servers.become('a', stopped);
    await clock.move(3_000);
    expect([renewals(servers), lease.signal.aborted]).toEqual([2, false]);
    await clock.move(5_500);
    expect(lease.signal.aborted).toBe(false);
    await clock.move(100);
    expect(lease.signal.reason).toBeInstanceOf(EtcdLeaseInvalidError);
    expect(clock.waiting).toBe(0);
  });

  it('leaves no timer after its release', async () => {
    const clock = new ManualClock();
    const lease = new Servers({ a: well }).open({ clock }).lease(9);
    await lease.grant();
    expect(clock.waiting).toBeGreaterThan(0);
    lease.release();
    await clock.move(60_000);
    expect([clock.waiting, lease.signal.aborted]).toEqual([0, false]);
  });
});

describe('a lease by its id', () => {
  it('is renewed only on request, or automatically if the caller wants that', async () => {
    const clock = new ManualClock();
    const servers = new Servers({ a: well });
    const etcd = servers.open({ clock });
    const manual = etcd.leaseById('7');
    await manual.put('a', 'b');
    expect([await manual.keepaliveOnce(), renewals(servers), clock.waiting]).toEqual([9, 1, 0]);
    const automatic = etcd.leaseById(7n, { keepalive: true });
    await automatic.put('a', 'b');
    expect([automatic.ttlSeconds, renewals(servers)]).toEqual([9, 2]);
    await clock.move(3_100);
    expect(renewals(servers)).toBe(3);
    await automatic.revoke();
    expect(clock.waiting).toBe(0);
  });
});

it('reads the response of a renewal to its end, which keeps the connection', async () => {
  const chunks = ['\n{"result":{"ID":"7","TTL":"9"}}\n', '\n', '\n', '\n'];
  const body = new ReadableStream({
    pull: (sink) =>
      chunks.length > 0 ? sink.enqueue(new TextEncoder().encode(chunks.shift())) : sink.close(),
  });
  const etcd = new Etcd({ binding: { fetch: async () => new Response(body) } });
  expect(await etcd.leaseById(7n, { keepalive: false }).keepaliveOnce()).toBe(9);
  expect(chunks).toEqual([]);
});
