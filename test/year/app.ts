import assert from 'node:assert/strict';
import { setTimeout } from 'node:timers/promises';
import type { Etcd } from '../../src/client/index.ts';
import { intBetween, type Prng } from '../../src/shared/lib/prng.ts';
import { Deadlines, type Span } from './deadlines.ts';
import type { Site } from './site.ts';

const HOUR_SECONDS = 3_600;
const USERS = 40;
const LOGINS_PER_VISIT = 6;
const LOGIN_SECONDS = 60 * HOUR_SECONDS;
/** One window ends during a visit, and the other one outlasts two deploys. */
const WINDOWS_SECONDS = [30, 20 * HOUR_SECONDS];
const BANNER_SECONDS = 40;
/** A watcher sees an expiry within two seconds, and one more passes while the clock skips ahead. */
const EVENT_MS_MAX = 3_000;
/** Above the client's first pause. */
const RECONNECT_MS = 60;
const JOB_SECONDS = 20 * HOUR_SECONDS;
const LEASE_LATE_MS_MAX = 10 * 60_000;

export const CACHE_WRITES_PER_VISIT = 5;

/** An app without an operator. Each of its steps throws if the store has failed it. */
export class App {
  readonly etcd: Etcd;
  readonly #site: Site;
  readonly #prng: Prng;
  readonly #pageBytes: number;
  readonly #deadlines = new Deadlines();
  readonly #counts = new Map<string, number>();
  /** When the lease of a job that has crashed was granted. */
  #crashedJob: Span | null = null;

  /** @param pageBytes the size of a cached value */
  constructor(site: Site, prng: Prng, pageBytes: number) {
    this.etcd = site.client();
    this.#site = site;
    this.#prng = prng;
    this.#pageBytes = pageBytes;
  }

  /** Users log in, pass the rate limits, and refresh the cache. */
  async serve(): Promise<void> {
    const { etcd } = this;
    const [logins, read] = await this.#timed(() => etcd.getAll().prefix('login/').keys());
    this.#deadlines.checkAll('login/', logins, read);
    const users = Array.from({ length: LOGINS_PER_VISIT }, () => intBetween(this.#prng, 1, USERS));
    await this.#putAll(
      users.map((user) => `login/${user}`),
      'session',
      LOGIN_SECONDS,
    );
    for (const seconds of WINDOWS_SECONDS) await this.#count(`limit/${seconds}`, seconds);
    const page = String(this.#prng.next()).padEnd(this.#pageBytes);
    for (let i = 0; i < CACHE_WRITES_PER_VISIT; i++) {
      await this.#site.run(() => etcd.put(`cache/${i % 2}`, page));
    }
    assert.equal(await this.#site.run(() => etcd.get('cache/0').string()), page, 'a cached page');
  }

  /** Two pages join a room and watch the flags. @param disturb runs while they are present */
  async meet(disturb: () => void): Promise<void> {
    const site = this.#site;
    const [ann, bob] = [site.client(), site.client()];
    const present = () => site.run(() => this.etcd.getAll().prefix('room/').keys());
    const presence = await site.run(() => ann.presence('room/ann', 'here'));
    await site.run(() => bob.presence('room/bob', 'here'));
    const events = await this.#watchFlags(ann);
    await site.run(() => this.etcd.put('flag/theme', this.#prng.next()));
    const banner = await this.#putAll(['flag/banner'], 'sale', BANNER_SECONDS);
    await site.clock.advance(intBetween(this.#prng, 0, 10_000));
    disturb();
    // A watcher waits in real time before it reconnects, and the clock must not outrun it.
    await site.clock.advance(0);
    await setTimeout(RECONNECT_MS);
    const dueMs = banner.untilMs + 1000 * BANNER_SECONDS;
    await site.clock.advance(dueMs + EVENT_MS_MAX - site.clock.nowMs());
    if (events.length < 3) await site.clock.advance(LEASE_LATE_MS_MAX);
    const seen = events.map(({ text }) => text);
    assert.deepEqual(seen, ['put flag/theme', 'put flag/banner', 'delete flag/banner']);
    const atMs = events.at(-1)?.atMs ?? 0;
    assert(atMs <= dueMs + EVENT_MS_MAX, `a watched key has ended ${atMs - dueMs} ms late`);
    this.#deadlines.check('flag/banner', false, { fromMs: atMs, untilMs: atMs });
    assert.deepEqual(await present(), ['room/ann', 'room/bob'], 'the pages that are present');
    await site.run(() => presence.leave());
    for (const page of [ann, bob]) page.close();
    await site.clock.advance(EVENT_MS_MAX);
    assert.deepEqual(await present(), [], 'the pages that have left');
  }

  /** Runs the daily job under its lock. @param crashes the job leaves the lock to its TTL */
  async runJob(crashes: boolean): Promise<void> {
    const { etcd } = this;
    const [lock, granted] = await this.#timed(() => etcd.lock('job').ttl(JOB_SECONDS).tryAcquire());
    const result = etcd.put('report').value(`${granted.fromMs}`);
    const done = await this.#site.run(() => etcd.txn().and(lock.held).then(result).commit());
    assert(done.succeeded, 'the job has lost its lock');
    this.#crashedJob = crashes ? granted : null;
    if (crashes) lock.lease.release();
    else await this.#site.run(() => lock.release());
  }

  /** Waits for the last moment of a crashed job's lock, and then for its latest end. */
  async outwaitJob(): Promise<void> {
    if (this.#crashedJob === null) return;
    const { clock } = this.#site;
    const { fromMs, untilMs } = this.#crashedJob;
    const holdersAt = async (atMs: number) => {
      await clock.advance(atMs + 1000 * JOB_SECONDS - clock.nowMs());
      return this.#site.run(() => this.etcd.getAll().prefix('job/').count());
    };
    assert.equal(await holdersAt(fromMs - 10_000), 1, 'the lock of the job has ended early');
    assert.equal(await holdersAt(untilMs + LEASE_LATE_MS_MAX), 0, 'the lock of the job ends late');
  }

  async #watchFlags(page: Etcd): Promise<{ text: string; atMs: number }[]> {
    const events: { text: string; atMs: number }[] = [];
    const note = (text: string) => events.push({ text, atMs: this.#site.clock.nowMs() });
    const watcher = await this.#site.run(() => page.watch().prefix('flag/').create());
    const read = async () => {
      for await (const { type, key } of watcher) note(`${type} ${key}`);
    };
    read().catch((error: unknown) => note(String(error)));
    return events;
  }

  async #count(key: string, ttl: number): Promise<void> {
    const [{ value }, span] = await this.#timed(() => this.etcd.increment(key, 1, { ttl }));
    this.#deadlines.check(key, value > 1, span);
    if (value === 1) this.#deadlines.written(key, span, ttl);
    else assert.equal(value, (this.#counts.get(key) ?? 0) + 1, `the count of ${key}`);
    this.#counts.set(key, Number(value));
  }

  async #putAll(keys: readonly string[], value: string, ttl: number): Promise<Span> {
    const put = (key: string) => this.etcd.put(key, value, { ttl });
    const [, span] = await this.#timed(() => Promise.all(keys.map(put)));
    for (const key of keys) this.#deadlines.written(key, span, ttl);
    return span;
  }

  async #timed<T>(call: () => Promise<T>): Promise<[T, Span]> {
    const { clock } = this.#site;
    const fromMs = clock.nowMs();
    const result = await this.#site.run(call);
    return [result, { fromMs, untilMs: clock.nowMs() }];
  }
}
