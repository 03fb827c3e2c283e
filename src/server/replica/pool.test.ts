import { describe, expect, it } from 'vitest';
import type { PoolRequest } from '../../shared/api/replica_pool.ts';
import { poolLimits } from '../../shared/config/reads/replica_pool.ts';
import { must } from '../../shared/lib/assert.ts';
import type { ReplicaUsage } from '../../shared/metrics/usage.ts';
import { Pool } from './pool.ts';
import { ALONE } from './pool_size.ts';

const SOCKETS_MAX = 10;

class Replica {
  pool: Pool;
  sockets = 0;
  hasData = false;
  isDown = false;
  size = ALONE;
  readonly #start: () => Pool;

  constructor(site: Location, number: number) {
    this.#start = () =>
      new Pool({
        ...{ number, countMax: site.replicas.length, socketsMax: SOCKETS_MAX },
        wallClockMs: () => site.nowMs,
        within: (_, call) => call.catch(() => null),
        hasData: () => this.hasData,
        sockets: () => this.sockets,
        usage: () => ({ sockets: this.sockets }) as ReplicaUsage,
        readSize: () => this.size,
        writeSize: (size) => Object.assign(this, { size }),
        replica: (other) => ({ pool: (request) => site.at(other).handle(request) }),
      });
    this.pool = this.#start();
  }

  evict(): void {
    this.pool = this.#start();
  }

  async handle(request: PoolRequest) {
    if (this.isDown) throw new Error('lost');
    const forget = async () =>
      void Object.assign(this, { sockets: 0, hasData: false, size: ALONE });
    return request.kind === 'identify' ? Promise.resolve('') : this.pool.handle(request, forget);
  }

  /** @returns whether it has served the request */
  async serve(kind: 'call' | 'stream'): Promise<boolean> {
    const served = await this.pool.serve(kind, async () => {
      this.hasData = true;
      await Promise.resolve();
      if (kind === 'stream') this.sockets++;
      return true;
    });
    return served ?? false;
  }
}

class Location {
  nowMs = 1_000_000;
  readonly replicas = new Array<Replica>(4);

  constructor() {
    for (const number of this.replicas.keys()) this.replicas[number] = new Replica(this, number);
  }

  at(number: number): Replica {
    return must(this.replicas[number], 'a replica');
  }

  get sockets(): number[] {
    return this.replicas.map(({ sockets }) => sockets);
  }

  /** Spreads calls as gateways do. @returns the number of replicas afterwards */
  async call(perSecond: number, seconds: number): Promise<number> {
    for (let i = 0; i < perSecond * seconds; i++) {
      this.nowMs += 1_000 / perSecond;
      await this.at(i % this.at(0).pool.hint.count).serve('call');
    }
    return this.at(0).pool.hint.count;
  }

  /** Connects as a new gateway does. @returns whether a replica has room */
  async connect(): Promise<boolean> {
    let number: number | null = 0;
    for (let attempt = 0; number !== null && attempt < poolLimits.attempts; attempt++) {
      if (await this.at(number).serve('stream')) return true;
      number = this.at(number).pool.hint.spare;
    }
    return false;
  }

  async fill(sockets: number): Promise<void> {
    for (let i = 0; i < sockets; i++) expect(await this.connect()).toBe(true);
  }
}

describe('the number of replicas', () => {
  it('rises with the calls up to the maximum, and falls a minute after them', async () => {
    const site = new Location();
    expect(await site.call(450, 3)).toBe(1);
    expect(await site.call(600, 3)).toBe(2);
    expect(await site.call(2_600, 3)).toBe(4);
    expect(await site.call(5, 50)).toBe(4);
    expect(await site.call(5, 80)).toBe(1);
  });

  it('rises with the sockets, until the members must take them', async () => {
    const site = new Location();
    await site.fill(25);
    expect(site.sockets).toEqual([10, 10, 5, 0]);
    await site.fill(15);
    expect([await site.connect(), await site.at(0).serve('call')]).toEqual([false, true]);
    site.at(2).sockets--;
    site.nowMs += poolLimits.busyCensusMs;
    expect(await site.connect()).toBe(true);
  });

  it('counts sockets that open at the same time', async () => {
    const site = new Location();
    await site.fill(1);
    await Promise.all(Array.from({ length: 15 }, () => site.connect()));
    expect(site.sockets).toEqual([10, 6, 0, 0]);
  });

  it('survives an eviction, and the loss of all sockets in a deploy', async () => {
    const site = new Location();
    await site.fill(35);
    site.nowMs += 86_400_000;
    for (const replica of site.replicas) Object.assign(replica, { sockets: 0 }).evict();
    expect(await site.call(5, 20)).toBe(4);
  });

  it('leaves out a replica that the first one has not counted', async () => {
    const site = new Location();
    await site.fill(1);
    expect([await site.at(1).serve('call'), site.at(1).hasData]).toEqual([false, false]);
  });
});

describe('the first replica', () => {
  async function shrunk(): Promise<Location> {
    const site = new Location();
    await site.fill(25);
    for (const replica of site.replicas) replica.sockets = 0;
    expect(await site.call(1, 130)).toBe(1);
    return site;
  }

  it('lists and feeds the others as long as they have data', async () => {
    const site = await shrunk();
    site.at(1).isDown = true;
    expect(await site.at(0).handle({ kind: 'report' })).toMatchObject([
      { number: 0 },
      { number: 1, usage: null },
      { number: 2, usage: '{"sockets":0}' },
    ]);
    site.at(2).hasData = false;
    expect(await site.at(0).pool.feedsOthers()).toBe(true);
    Object.assign(site.at(1), { isDown: false, hasData: false });
    expect(await site.at(0).pool.feedsOthers()).toBe(false);
  });

  it('wipes them, and keeps their list until all have confirmed it', async () => {
    const site = await shrunk();
    site.at(2).isDown = true;
    await expect(site.at(0).handle({ kind: 'wipe' })).rejects.toThrow('lost');
    site.at(2).isDown = false;
    await site.at(0).handle({ kind: 'wipe' });
    expect(site.replicas.filter(({ hasData }) => hasData)).toEqual([]);
  });
});
