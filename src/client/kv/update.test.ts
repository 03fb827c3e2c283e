import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { seededPrng } from '../../shared/lib/prng.ts';
import { Code, Etcd, type EtcdError, type KeyValue } from '../index.ts';

beforeEach(() => {
  vi.useFakeTimers();
  // The client draws its pauses.
  vi.spyOn(Math, 'random').mockImplementation(seededPrng(1).next);
});
afterEach(() => {
  vi.useRealTimers().restoreAllMocks();
  vi.unstubAllGlobals();
});

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
const add = (kv: KeyValue | null) => (kv?.number() ?? 0) + 1;
const times = <T>(length: number, work: (i: number) => T) =>
  Array.from({ length }, (_, i) => work(i));

/** A server with one key. A read takes 10 ms, and a write 40. */
class Server {
  revision = 1;
  kv: { value: string; mod_revision: number } | undefined;
  reads = 0;
  writes = 0;
  conflicts = 0;
  /** The ways of the next requests. */
  delaysMs: number[] = [];
  readonly etcd = this.client();

  client(): Etcd {
    return new Etcd({ binding: { fetch: (_, init) => this.#serve(JSON.parse(`${init?.body}`)) } });
  }

  get value(): string {
    return atob(this.kv?.value ?? '');
  }

  async #serve({ compare, success }: Record<string, Record<string, never>[]>): Promise<Response> {
    await sleep(this.delaysMs.shift() ?? 5);
    const succeeded = compare && Number(compare[0]?.['mod_revision'] ?? 0) === this.#modRevision;
    if (!compare) this.reads++;
    else if (succeeded) this.#write(success?.[0]?.['request_put']);
    else this.conflicts++;
    const header = { revision: this.revision };
    const reply = compare ? { header, succeeded } : { header, kvs: this.kv ? [this.kv] : [] };
    await sleep(compare ? 35 : 5);
    return Response.json(reply);
  }

  get #modRevision(): number {
    return this.kv?.mod_revision ?? 0;
  }

  #write(put: { value: string } | undefined): void {
    this.writes++;
    this.revision++;
    this.kv = put && { value: put.value, mod_revision: this.revision };
  }
}

/** Runs the timers until the work ends. @returns its result, and how long it took */
async function timed<T>(work: Promise<T>): Promise<[T, number]> {
  const startMs = performance.now();
  const result = work.then((value): [T, number] => [value, performance.now() - startMs]);
  await vi.runAllTimersAsync();
  return result;
}

/** Calls that arrive at random moments. */
function arrivals<T>(count: number, perSecond: number, call: () => Promise<T>): Promise<T[]> {
  const prng = seededPrng(count);
  let atMs = 0;
  const later = () => {
    atMs -= (1_000 * Math.log(1 - prng.next())) / perSecond;
    return sleep(atMs).then(call);
  };
  return Promise.all(times(count, later));
}

describe('the updates of one client do not defeat each other', () => {
  it.each([
    ['a steady load', 16, (etcd: Etcd) => etcd.update('n', add)],
    ['a burst', 1e6, (etcd: Etcd) => etcd.update('n', add)],
    ['new namespaces', 100, (etcd: Etcd) => etcd.namespace('a/').update('n', add)],
    ['new clients of a named cluster', 100, (etcd: Etcd) => etcd.cluster('a').update('n', add)],
  ])('%s', async (_, perSecond, update) => {
    const server = new Server();
    const [results] = await timed(arrivals(80, perSecond, () => update(server.etcd)));
    expect(new Set(results.map((kv) => kv?.number())).size).toBe(80);
    expect(server).toMatchObject({ value: '80', conflicts: 0 });
    expect(server.reads).toBeLessThanOrEqual(80 + 80 / 3);
  });

  it('with a slow function', async () => {
    const server = new Server();
    const slow = (kv: KeyValue | null) => sleep(1_500).then(() => add(kv));
    await timed(Promise.all(times(5, () => server.etcd.update('n', slow))));
    expect(server).toMatchObject({ value: '5', conflicts: 0 });
  });

  it('where a request may not wake another one', async () => {
    vi.stubGlobal('Cloudflare', { compatibilityFlags: {} });
    const server = new Server();
    await timed(arrivals(40, 100, () => server.etcd.update('n', add)));
    expect(server).toMatchObject({ value: '40', conflicts: 0 });
  });

  it('in an overload, where those that fail have had no effect', async () => {
    const server = new Server();
    const update = () =>
      server.etcd.update('n', add, { timeoutMs: 1_000 }).then(
        () => 'done',
        ({ outcome }: EtcdError) => outcome,
      );
    const [outcomes, ms] = await timed(arrivals(200, 75, update));
    expect(new Set(outcomes)).toEqual(new Set(['done', 'none']));
    expect(server.writes).toBeGreaterThan((0.9 * ms) / 40);
  });
});

it('the updates of two clients all take effect', async () => {
  const server = new Server();
  const clients = [server.etcd, server.client()];
  await timed(Promise.all(times(30, (i) => clients[i % 2]?.update('n', add))));
  expect(server.value).toBe('30');
});

describe('a busy client', () => {
  it.each([2, 4, 30])('with %i workers leaves room for the updates of others', async (workers) => {
    const server = new Server();
    let isOver = false;
    const work = async () => {
      while (!isOver) await server.etcd.update('n', add);
    };
    const others = arrivals(20, 1, () => server.client().update('n', add));
    const ended = others.catch(String).finally(() => {
      isOver = true;
    });
    const [[results]] = await timed(Promise.all([ended, ...times(workers, work)]));
    expect(results).toHaveLength(20);
  });

  it.each([
    [245, 1e6],
    [310, 100],
  ])('serves %i calls at %i a second, which need nearly all of their time', async (count, rate) => {
    const server = new Server();
    await timed(arrivals(count, rate, () => server.etcd.update('n', add)));
    expect(server.value).toBe(`${count}`);
  });
});

it('an update that always loses begins no write that its timeout would cut', async () => {
  const server = new Server();
  const lose = () => {
    server.kv = { value: '', mod_revision: ++server.revision };
    return 'lost';
  };
  for (let timeoutMs = 100; timeoutMs < 500; timeoutMs += 10) {
    const [error] = await timed(server.etcd.update('n', lose, { timeoutMs }).catch((it) => it));
    expect(error).toMatchObject({ code: Code.deadlineExceeded, outcome: 'none' });
  }
});

it.each([
  [9_400, 10_000, 0],
  [500, 1_000, 0],
  [900, 2_000, 0],
  [1_100, 3_000, 800],
])('an update that loses in a stall of %i ms uses all its %i', async (ms, timeoutMs, computeMs) => {
  const server = new Server();
  server.delaysMs = [5, ms];
  const slowly = (kv: KeyValue | null) => sleep(computeMs).then(() => add(kv));
  const other = sleep(computeMs + 100).then(() => server.client().update('n', add));
  await timed(Promise.all([server.etcd.update('n', slowly, { timeoutMs }), other]));
  expect(server).toMatchObject({ value: '2', conflicts: 1 });
});

it('an update takes its second slow write for no stall, and begins no third too late', async () => {
  const server = new Server();
  server.delaysMs = [5, 380, 5, 380, 5, 380];
  const defeated = (kv: KeyValue | null) => {
    server.kv = { value: btoa('1'), mod_revision: ++server.revision };
    return add(kv);
  };
  const [error] = await timed(
    server.etcd.update('n', defeated, { timeoutMs: 1_000 }).catch(Object),
  );
  expect([error.outcome, server.conflicts]).toEqual(['none', 2]);
});

it('updates that turn out to change nothing run side by side', async () => {
  const server = new Server();
  const refresh = (kv: KeyValue | null) => sleep(200).then(() => (kv ? undefined : 'fresh'));
  const [results, ms] = await timed(Promise.all(times(60, () => server.etcd.update('n', refresh))));
  expect(new Set(results.map((kv) => kv?.string()))).toEqual(new Set(['fresh']));
  expect([server.writes, server.conflicts]).toEqual([1, 0]);
  expect(ms).toBeLessThan(4 * 200);
});

it('the next update sees a deletion, and no change that a caller makes to its bytes', async () => {
  const { etcd } = new Server();
  const seen: unknown[] = [];
  const step = (value: string | null) =>
    etcd.update('n', (kv) => {
      seen.push(kv?.string() ?? null);
      kv?.valueBytes.fill(0);
      return value;
    });
  const first = step('a').then((kv) => kv?.valueBytes.fill(0));
  await timed(Promise.all([first, step('b'), step(null), step('c')]));
  expect(seen.slice(4)).toEqual(['a', 'b']);
});

it('requests that the platform has ended do not block the others', async () => {
  const server = new Server();
  // So that nothing wakes them later.
  vi.stubGlobal('Cloudflare', {});
  for (let i = 0; i < 50; i++) void server.etcd.update('n', add);
  await vi.advanceTimersByTimeAsync(100);
  const { writes } = server;
  vi.clearAllTimers();
  vi.unstubAllGlobals();
  const [, ms] = await timed(Promise.all(times(5, () => server.etcd.update('n', add))));
  expect(server.writes).toBe(writes + 5);
  expect(ms).toBeLessThan(3_000);
});

it('a function that hangs takes only a part of the time of the others', async () => {
  const server = new Server();
  void server.etcd.update('n', add);
  void server.etcd.update('n', (kv) => (kv ? new Promise(() => {}) : 0));
  await timed(server.etcd.update('n', add, { timeoutMs: 600 }));
  expect(server.value).toBe('2');
});

describe('functions that wait for other updates of the client', () => {
  it.each([2, 8])('%i of them update two keys crosswise', async (count) => {
    const [a, b] = [new Server(), new Server()];
    const nested = (outer: Server, inner: Server) =>
      outer.etcd.update('n', (kv) => inner.etcd.update('n', add).then(() => add(kv)));
    const [, ms] = await timed(
      Promise.all(times(count, (i) => (i % 2 ? nested(a, b) : nested(b, a)))),
    );
    expect(ms).toBeLessThan(8_000);
  });

  it('take a lock, whose holders update the key', async () => {
    const server = new Server();
    let last: Promise<unknown> = Promise.resolve();
    const locked = <T>(work: () => T | Promise<T>): Promise<T> => {
      const done = last.then(() => sleep(30)).then(work);
      last = done;
      return done;
    };
    let calls = 0;
    const call = () =>
      calls++ % 2
        ? server.etcd.update('n', (kv) => locked(() => add(kv)))
        : locked(() => server.etcd.update('n', add));
    await timed(arrivals(40, 8, call));
    expect(server.value).toBe('40');
  });
});

it('a signal ends the wait for a turn', async () => {
  const server = new Server();
  const [first, left] = [server.etcd.update('n', add), new AbortController()];
  const second = server.etcd.update('n', add, { signal: left.signal }).catch(String);
  await vi.advanceTimersByTimeAsync(20);
  left.abort('left');
  expect(await second).toBe('left');
  await timed(Promise.all([first, server.etcd.update('n', add)]));
  expect([server.value, vi.getTimerCount()]).toEqual(['2', 0]);
});

it('a restore that lowers the revision leaves no earlier value in use', async () => {
  const server = new Server();
  server.revision = 100;
  void server.etcd.update('n', () => new Promise(() => {}));
  await timed(server.etcd.update('n', () => 7));
  Object.assign(server, { revision: 1, kv: undefined });
  await timed(server.etcd.update('n', add));
  expect(server).toMatchObject({ value: '1', conflicts: 0 });
});
