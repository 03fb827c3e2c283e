import { describe, expect, it } from 'vitest';
import { admitAs } from '../../../shared/api/auth/admission.ts';
import { ANONYMOUS, type CallContext, type CallReply } from '../../../shared/api/call.ts';
import { LIMITED } from '../../../shared/api/errors/client_errors.ts';
import { Code, ERRORS, EtcdError } from '../../../shared/api/errors/error.ts';
import { encodeError } from '../../../shared/api/errors/error_body.ts';
import type { Freshness, Provenance } from '../../../shared/api/freshness.ts';
import { limits } from '../../../shared/config.ts';
import { type CachedCall, ReadCache } from './read_cache.ts';

const BOUNDED: Freshness = { maxStalenessMs: 10_000 };
const LEASED: Freshness = { isLeased: true };
const FORGIVING: Freshness = { maxStalenessMs: 1_000, staleIfErrorMs: 60_000 };

function ok(stated: Partial<Provenance> = {}, more: Partial<CallReply> = {}): CallReply {
  const provenance = { clusterId: '7', revision: 5, ageMs: 0, readLeaseMs: 0, ...stated };
  const hints = { leader: null, retry: false };
  const body = `at ${provenance.revision}`;
  return { status: 200, body, ...hints, provenance: { source: 'member', ...provenance }, ...more };
}

const failed = (status: number): CallReply => ({ status, body: '', leader: null, retry: false });

/** A cache before a cluster whose replies and time the test sets. */
class Bench {
  nowMs = 1_000_000;
  reply: () => CallReply | Promise<CallReply> = () => ok();
  readonly sent: CallContext[] = [];
  readonly background: Promise<unknown>[] = [];
  isLate = false;
  readonly cache = new ReadCache({
    nowMs: () => this.nowMs,
    within: async (_ms, work) => (this.isLate ? 'late' : work),
  });

  read(freshness: Freshness, context: Partial<CallContext> = {}, call: Partial<CachedCall> = {}) {
    return this.cache.read({
      cluster: this,
      path: '/v3/kv/range',
      body: '{}',
      context: { ...ANONYMOUS, freshness, ...context },
      send: async (own) => {
        this.sent.push(own);
        return this.reply();
      },
      background: { waitUntil: (work) => this.background.push(work) },
      ...call,
    });
  }

  async source(...args: Parameters<Bench['read']>) {
    const { provenance, status } = await this.read(...args);
    return provenance?.source ?? status;
  }

  /** Lets the next calls wait. @returns a function for each that ends it */
  hold(): ((reply: CallReply) => void)[] {
    const waiting: ((reply: CallReply) => void)[] = [];
    this.reply = () => new Promise((resolve) => waiting.push(resolve));
    return waiting;
  }
}

async function filled(reply = ok()): Promise<Bench> {
  const bench = new Bench();
  bench.reply = () => reply;
  await bench.read(BOUNDED);
  return bench;
}

describe('the age of an entry', () => {
  it('counts from when the request was sent, and adds the age of the response', async () => {
    const bench = new Bench();
    bench.reply = () => {
      bench.nowMs += 300;
      return ok({ ageMs: 2_000 });
    };
    await bench.read(BOUNDED);
    const { provenance, body } = await bench.read(BOUNDED);
    expect([body, provenance]).toMatchObject(['at 5', { ageMs: 2_300, source: 'isolate' }]);
    expect(bench.sent).toHaveLength(1);
    expect(await bench.source({ maxStalenessMs: 2_300 })).toBe('member');
  });

  it('is no age after the clock was set back', async () => {
    const bench = await filled();
    bench.nowMs -= 1;
    expect(await bench.source(BOUNDED)).toBe('member');
  });

  it('serves a leased read only within the lease of the last response', async () => {
    const bench = await filled(ok({ readLeaseMs: 2_000 }));
    bench.nowMs += 1_000;
    expect(await bench.source(LEASED)).toBe('isolate');
    bench.nowMs += 1_000;
    bench.reply = () => ok();
    expect([await bench.source(LEASED), await bench.source(LEASED)]).toEqual(['member', 'member']);
  });
});

describe('an entry', () => {
  const sponsor = { token: 'a', user: 'ann', members: [], checkedMs: 1 };
  const others: Partial<CallContext>[] = [
    { token: '' },
    { token: 'a' },
    { token: 'b' },
    { admission: admitAs('root') },
    { admission: admitAs('guest') },
    { admission: admitAs('guest', 'ann') },
    { admission: { ...admitAs('guest', 'ann'), issuedMs: 1 } },
    { admission: { ...admitAs('root'), sponsor } },
    { utf8: true },
    { pieces: 'protobuf' },
  ];

  it('serves no other credential, encoding, request or cluster', async () => {
    const bench = await filled();
    for (const other of others) expect(await bench.source(BOUNDED, other)).toBe('member');
    for (const other of others) expect(await bench.source(BOUNDED, other)).toBe('isolate');
    for (const other of [{ cluster: {} }, { body: '{ }' }, { path: '/v3/kv/txn' }]) {
      expect(await bench.source(BOUNDED, {}, other)).toBe('member');
    }
  });

  it('serves no default read, and no floor above it or of another cluster', async () => {
    const bench = await filled();
    const from = (clusterId: string, revision: number) =>
      bench.source({ ...BOUNDED, minRevision: { clusterId, revision } });
    expect(await bench.source(BOUNDED, { freshness: undefined })).toBe('member');
    const sources = [await from('7', 5), await from('7', 6), await from('8', 1)];
    expect(sources).toEqual(['isolate', 'member', 'member']);
  });

  it('outlasts the rejected floor of another client', async () => {
    const bench = await filled();
    bench.reply = () => ({ ...failed(400), ...encodeError(EtcdError.of('floorNotReached')) });
    const minRevision = { clusterId: '8', revision: 1 };
    expect(await bench.source({ ...BOUNDED, minRevision })).toBe(400);
    expect(await bench.source(BOUNDED)).toBe('isolate');
  });

  it('ends with its token, also in an outage', async () => {
    const bench = await filled(ok({ credentialMs: 500 }));
    bench.nowMs += 499;
    expect(await bench.source(BOUNDED)).toBe('isolate');
    bench.nowMs += 1;
    bench.reply = () => failed(503);
    expect(await bench.source(FORGIVING)).toBe(503);
  });

  it.each<[string, CallReply]>([
    ['a write, or the response of an earlier release', ok({}, { provenance: undefined })],
    ['an error', failed(403)],
    ['a stream', ok({}, { content: { body: new ReadableStream(), bytes: 1 } })],
    ['a large response', ok({}, { body: 'x'.repeat(limits.readCacheEntryBytesMax) })],
  ])('is not made of %s', async (_, reply) => {
    expect((await filled(reply)).cache.bytes).toBe(0);
  });

  it.each<[string, Partial<Provenance>, string]>([
    ['keeps the higher revision', { revision: 4 }, 'at 5'],
    ['keeps the cluster that has responded to the later request', { clusterId: '6' }, 'at 5'],
    ['takes a higher revision', { revision: 6 }, 'at 6'],
  ])('%s when a response is late', async (_, late, kept) => {
    const bench = new Bench();
    const waiting = bench.hold();
    const first = bench.read(BOUNDED);
    bench.nowMs += 10;
    const second = bench.read(BOUNDED);
    waiting[1]?.(ok());
    await second;
    waiting[0]?.(ok({ revision: 9, ...late }));
    await first;
    expect((await bench.read(BOUNDED)).body).toBe(kept);
  });

  it('gives way to a cluster that has begun again under the same id', async () => {
    const bench = await filled();
    bench.nowMs += 10_000;
    bench.reply = () => ok({ revision: 2 });
    await bench.read(BOUNDED);
    expect(await bench.read(BOUNDED)).toMatchObject(ok({ revision: 2, source: 'isolate' }));
  });

  it('is dropped when newer ones need the room', async () => {
    const bench = await filled(ok({}, { body: '\u20ac'.repeat(300_000) }));
    for (let i = 0; i < 7; i++) await bench.read(BOUNDED, {}, { body: `${i}` });
    expect(bench.cache.bytes).toBeLessThanOrEqual(limits.readCacheBytesMax);
    expect(await bench.source(BOUNDED, {}, { body: '6' })).toBe('isolate');
    expect(await bench.source(BOUNDED)).toBe('member');
  });
});

describe('a refresh', () => {
  it('begins once at three quarters of the bound, and again if it is dropped', async () => {
    const bench = await filled();
    const waiting = bench.hold();
    for (const ms of [7_499, 1, 1, limits.refreshMarkMs - 2]) {
      bench.nowMs += ms;
      expect(await bench.source(BOUNDED)).toBe('isolate');
    }
    expect(bench.sent.slice(1)).toMatchObject([{ freshness: { maxStalenessMs: 2_500 } }]);
    bench.nowMs += 1;
    await bench.read(BOUNDED);
    waiting[1]?.(ok({ revision: 6 }));
    await bench.background[1];
    expect(await bench.read(BOUNDED)).toMatchObject(ok({ revision: 6, source: 'isolate' }));
  });

  it.each([
    [403, 403],
    [404, 404],
    [503, 'isolate'],
  ])('that gets the status %i leads to %s', async (status, next) => {
    const bench = await filled();
    bench.nowMs += 8_000;
    bench.reply = () => failed(status);
    await bench.read(BOUNDED);
    await Promise.all(bench.background);
    expect(await bench.source(BOUNDED)).toBe(next);
  });
});

describe('in an outage', () => {
  const lost = () => Promise.reject(new EtcdError(Code.unavailable, 'lost'));

  it('only a read that asks for it gets an entry beyond its bound, marked as stale', async () => {
    const bench = await filled();
    bench.nowMs += 30_000;
    bench.reply = lost;
    await expect(bench.read(BOUNDED)).rejects.toThrow('lost');
    const { provenance } = await bench.read(FORGIVING);
    expect(provenance).toMatchObject({ source: 'stale', ageMs: 30_000 });
    const minRevision = { clusterId: '7', revision: 6 };
    await expect(bench.read({ ...FORGIVING, minRevision })).rejects.toThrow('lost');
    bench.nowMs += 30_000;
    await expect(bench.read(FORGIVING)).rejects.toThrow('lost');
  });

  it('one read waits for a silent cluster, and the late response ends the outage', async () => {
    const bench = await filled();
    bench.nowMs += 30_000;
    const waiting = bench.hold();
    bench.isLate = true;
    expect(await bench.source(FORGIVING)).toBe('stale');
    bench.isLate = false;
    expect(await bench.source(FORGIVING)).toBe('stale');
    waiting[0]?.(ok());
    await bench.background[1];
    expect(await bench.source(FORGIVING)).toBe('isolate');
  });

  it.each([BOUNDED, FORGIVING])('a deadline too short for a denial is none: %j', async (first) => {
    const bench = await filled();
    bench.nowMs += 30_000;
    bench.reply = () => failed(bench.sent.at(-1)?.timeoutMs === 1 ? 504 : 403);
    expect(await bench.source(first, { timeoutMs: 1 })).not.toBe('stale');
    expect(await bench.source(FORGIVING, { timeoutMs: 1 })).not.toBe('stale');
    expect(bench.cache.bytes).toBe(0);
  });

  it.each([
    [`${LIMITED}: its limit is 1 per second`, 429],
    [ERRORS.replyTooLarge[1], 429],
    [ERRORS.tooManyRequests[1], 'stale'],
  ])('only a 429 of a member under load is one: %s', async (message, source) => {
    const bench = await filled();
    bench.nowMs += 30_000;
    const refusal = encodeError(new EtcdError(Code.resourceExhausted, message));
    bench.reply = () => ({ ...failed(429), ...refusal });
    expect([await bench.source(FORGIVING), await bench.source(FORGIVING)]).toEqual([
      source,
      source,
    ]);
    expect(bench.cache.bytes).toBeGreaterThan(0);
  });

  it('a denial is no outage', async () => {
    const bench = await filled();
    bench.nowMs += 30_000;
    bench.reply = () => failed(403);
    expect(await bench.source(FORGIVING)).toBe(403);
    bench.reply = () => failed(503);
    expect(await bench.source(FORGIVING)).toBe(503);
  });
});
