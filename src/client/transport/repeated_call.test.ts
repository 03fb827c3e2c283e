import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import {
  failure,
  hang,
  header,
  refused,
  type Serve,
  Servers,
  stopped,
  well,
} from '../../../test/support/client/fake_servers.ts';
import { Code, type Etcd } from '../index.ts';
import { HangUp, sleep } from '../limits.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const slow =
  (ms: number, serve = well): Serve =>
  async (path, body, init) => {
    await sleep(ms, init.signal);
    return serve(path, body, init);
  };

/** Serves probes at once, and reads in another way. */
const reading =
  (serve: Serve): Serve =>
  (path, ...rest) =>
    path === '/v3/kv/range' ? serve(path, ...rest) : { header, leader: '1' };

const sized = (parts: number) => ({ headers: { 'content-length': `${1_000 * parts}` } });

/** Sends its response in parts. */
const trickling = (parts: number, then: 'ends' | 'dies', gapMs = 1_000): Serve =>
  reading((_path, _body, init) => {
    let sent = 0;
    const pull = async (body: ReadableStreamDefaultController) => {
      await sleep(gapMs, init.signal);
      if (++sent < parts) return body.enqueue(new Uint8Array(1_000).fill(32));
      if (then === 'dies') await hang(init);
      body.enqueue(new TextEncoder().encode(JSON.stringify({ header })));
      body.close();
    };
    return new Response(new ReadableStream({ pull }), sized(parts));
  });

/** A link that carries a response in so many seconds. Responses that share it take longer. */
function link(seconds: number, parts = 100): Serve {
  let freeMs = 0;
  return reading((_path, _body, init) => {
    let left = parts;
    const pull = async (body: ReadableStreamDefaultController) => {
      freeMs = Math.max(freeMs, performance.now()) + (1_000 * seconds) / parts;
      await sleep(freeMs - performance.now(), init.signal);
      if (--left > 0) return body.enqueue(new Uint8Array(1_000).fill(32));
      body.enqueue(new TextEncoder().encode(JSON.stringify({ header })));
      body.close();
    };
    return new Response(new ReadableStream({ pull }), sized(parts));
  });
}

function lateProbes(ms: number, serve: Serve): Serve {
  return (path, ...rest) => (path === '/v3/kv/range' ? serve : slow(ms, serve))(path, ...rest);
}

/** A link on which a probe waits behind the responses. */
const fullLink = (seconds: number, parts?: number) => lateProbes(2_000, link(seconds, parts));

/** The servers that it wraps share the connections of a Worker's request. */
function sixConnections() {
  let free = 6;
  const queue = new Set<() => void>();
  const next = (): void => {
    const [first = () => free++] = queue;
    queue.delete(first);
    first();
  };
  return (serve: Serve): Serve =>
    async (path, body, init) => {
      if (free > 0) free--;
      else {
        await new Promise<void>((resolve, reject) => {
          queue.add(resolve);
          init.signal?.addEventListener(
            'abort',
            () => queue.delete(resolve) && reject(init.signal?.reason),
          );
        });
      }
      return Promise.resolve(serve(path, body, init)).finally(next);
    };
}

/** The result of a call, and its time in whole seconds. */
async function timed(call: PromiseLike<unknown>): Promise<[unknown, number]> {
  const startMs = performance.now();
  const seconds = () => Math.floor((performance.now() - startMs) / 1_000);
  const ended = failure(call).then((result): [unknown, number] => [result, seconds()]);
  await vi.advanceTimersByTimeAsync(60_000);
  expect(vi.getTimerCount()).toBe(0);
  return ended;
}

async function expectServed(call: PromiseLike<unknown>): Promise<void> {
  expect((await timed(call))[0]).toBe('no error');
}

const three = (serve: Serve) => new Servers({ a: serve, b: serve, c: serve });

describe('a slow response', () => {
  it.each<[string, (etcd: Etcd) => PromiseLike<unknown>]>([
    ['a get', (etcd) => etcd.get('k')],
    ['a transaction without writes', (etcd) => etcd.txn().then(etcd.get('k')).commit()],
    ['a put', (etcd) => etcd.put('k', 'v')],
    ['a grant', (etcd) => etcd.lease(90, { keepalive: false }).grant()],
  ])('answers %s at several endpoints', async (_, call) => {
    for (const seconds of [3, 20]) {
      const etcd = three(slow(1_000 * seconds + 500)).open({ timeoutMs: 30_000 });
      expect(await timed(call(etcd))).toEqual(['no error', seconds]);
    }
  });

  it('keeps the next call at its endpoint, because no other one has responded', async () => {
    const servers = new Servers({ a: reading(slow(3_500)), b: stopped });
    const etcd = servers.open();
    await timed(etcd.get('k'));
    servers.become('a', well);
    expect(await timed(etcd.get('k'))).toEqual(['no error', 0]);
  });

  it('sends no later call to a dead endpoint whose share has outlasted the call', async () => {
    const etcd = new Servers({ a: trickling(4, 'ends'), b: stopped }).open();
    for (const seconds of [4, 4, 4, 4]) {
      expect(await timed(etcd.get('k'))).toEqual(['no error', seconds]);
    }
  });

  it('sends no later call to a dead endpoint that has had its share', async () => {
    const etcd = new Servers({ a: link(8), b: stopped }).open();
    for (let i = 0; i < 4; i++) expect(await timed(etcd.get('k'))).toEqual(['no error', 8]);
  });

  it('sends no later write back to an endpoint whose writes have filled six connections', async () => {
    const limited = sixConnections();
    const etcd = new Servers({
      a: limited(slow(5_000)),
      b: limited(slow(20)),
      c: limited(slow(20)),
    }).open();
    const burst = () => Promise.all(Array.from({ length: 6 }, () => etcd.put('k', 'v')));
    expect(await timed(burst().then(burst).then(burst))).toEqual(['no error', 5]);
  });

  it('answers a login', async () => {
    const serve: Serve = (path) => (path.endsWith('authenticate') ? { token: 't' } : { header });
    const etcd = three(slow(3_500, serve)).open({ auth: { username: 'u', password: 'p' } });
    expect(await timed(etcd.get('k'))).toEqual(['no error', 7]);
  });

  it('answers a read without a timeout at the only endpoint', async () => {
    const etcd = new Servers({ a: slow(25_000) }).open({ timeoutMs: 0 });
    expect(await timed(etcd.get('k'))).toEqual(['no error', 25]);
  });

  it('answers each read of a crowd', async () => {
    const etcd = three(reading(slow(3_500))).open();
    const reads = Array.from({ length: 50 }, () => etcd.get('k'));
    expect(await timed(Promise.all(reads))).toEqual(['no error', 3]);
  });

  it('answers a read that began at a dead endpoint', async () => {
    const etcd = new Servers({ a: stopped, b: reading(slow(5_000)) }).open();
    expect(await timed(etcd.get('k'))).toEqual(['no error', 7]);
  });

  it('ends the call if it is a rejection', async () => {
    const denied = { code: Code.permissionDenied, message: 'etcdserver: permission denied' };
    const servers = three(reading(slow(3_500, () => Response.json(denied, { status: 403 }))));
    expect(await timed(servers.open().get('k'))).toMatchObject([denied, 3]);
  });

  it.each([
    [9, 10_000],
    [20, 30_000],
    [20, 0],
    [23, 0],
  ])("of %i s has the client's own link to itself", async (seconds, timeoutMs) => {
    const servers = three(link(seconds));
    const [result, took] = await timed(servers.open({ timeoutMs }).get('k'));
    expect([result, took <= 1.1 * seconds]).toEqual(['no error', true]);
    expect(servers.asked.filter((it) => it.endsWith('range'))).toHaveLength(1);
  });

  it("serves parallel reads on the client's own link, and at an endpoint with a faster one", async () => {
    const reads = (etcd: Etcd) => Promise.all(Array.from({ length: 10 }, () => etcd.get('k')));
    expect(await timed(reads(three(link(0.6)).open()))).toEqual(['no error', 6]);
    expect((await timed(reads(three(link(0.6, 7)).open())))[0]).toBe('no error');
    for (const seconds of [0, 2]) {
      const etcd = new Servers({ a: link(2), b: reading(slow(1_000 * seconds + 300)) }).open();
      expect(await timed(reads(etcd))).toEqual(['no error', 3 + seconds]);
    }
  });

  it('answers a crowd whose responses hold up the probes, if no other endpoint does', async () => {
    const etcd = new Servers({ a: fullLink(1), b: stopped }).open();
    const reads = Array.from({ length: 6 }, () => etcd.get('k'));
    expect((await timed(Promise.all(reads)))[0]).toBe('no error');
  });

  it.each([0, 1_000])('leaves the link free after its call, at a distance of %i ms', async (ms) => {
    const own = link(3.5, 14);
    const servers = new Servers({ a: own, b: reading(slow(ms, own)) });
    const read = servers.open().get('k');
    const other = new Servers({ a: own }).open();
    const [, seconds] = await timed(read.then(() => other.get('k')));
    expect(seconds).toBe(7);
  });

  it('is not asked for again while it outruns a second one', async () => {
    const servers = new Servers({ a: link(8), b: link(20), c: refused });
    expect(await timed(servers.open().get('k'))).toEqual(['no error', 8]);
    expect(servers.asked.filter((it) => it === 'a /v3/kv/range')).toHaveLength(1);
  });

  it('ends the pause between two attempts', async () => {
    const servers = new Servers({ a: reading(slow(7_999)), b: refused });
    void sleep(100).then(() => servers.become('a', reading(refused)));
    expect(await timed(servers.open().get('k'))).toEqual(['no error', 7]);
  });

  it('causes no second responses in the reads that follow it on the same link', async () => {
    const own = link(2.8, 7);
    const servers = three(reading(well));
    const etcd = servers.open();
    const reads = async () => {
      for (let i = 0; i < 8; i++) await etcd.get('k');
    };
    const run = async () => {
      await reads();
      for (const name of 'abc') servers.become(name, lateProbes(400, own));
      await etcd.get('k');
      servers.asked.length = 0;
      await reads();
    };
    expect((await timed(run()))[0]).toBe('no error');
    expect(servers.asked.filter((it) => it.endsWith('range'))).toHaveLength(8);
  });

  it("answers 20 parallel reads that fill the client's own link, each at its first request", async () => {
    const servers = three(fullLink(0.4, 13));
    const etcd = servers.open();
    await expectServed(Promise.all(Array.from({ length: 20 }, () => etcd.get('k'))));
    expect(servers.asked.filter((it) => it.endsWith('range'))).toHaveLength(20);
  });

  it.each([{}, { 'content-encoding': 'gzip', 'content-length': '90000' }])(
    'of unknown length has all but the last share (%j)',
    async (headers) => {
      const unsized = (serve: Serve) =>
        reading(
          async (...call) => new Response(((await serve(...call)) as Response).body, { headers }),
        );
      expect(
        await timed(
          three(unsized(link(6)))
            .open()
            .get('k'),
        ),
      ).toEqual(['no error', 6]);
      await expectServed(new Servers({ a: unsized(link(20)), b: well }).open().get('k'));
    },
  );

  it('ends with the timeout or the signal of its call', async () => {
    const late = [{ code: Code.deadlineExceeded }, 10];
    expect(await timed(three(link(20)).open().get('k'))).toMatchObject(late);
    const { signal } = new HangUp(performance.now() + 8_000);
    const [, seconds] = await timed(three(link(20)).open().get('k').options({ signal }));
    expect(seconds).toBe(8);
  });
});

describe('a large put', () => {
  const value = 'v'.repeat(600_000);
  const uploading =
    (serve: Serve, probeMs = 0): Serve =>
    (path, ...rest) =>
      (path === '/v3/kv/put' ? serve : slow(probeMs, reading(well)))(path, ...rest);

  it.each([
    [10_000, 0],
    [10_000, 2_000],
    [0, 2_000],
  ])('is uploaded once at a timeout of %i, if probes take %i ms', async (timeoutMs, probeMs) => {
    const servers = three(uploading(slow(6_900), probeMs));
    expect(await timed(servers.open({ timeoutMs }).put('k', value))).toEqual(['no error', 6]);
    expect(servers.asked.filter((it) => it.endsWith('put'))).toHaveLength(1);
  });

  it('leaves a dead endpoint once another one has answered a probe', async () => {
    const etcd = new Servers({ a: stopped, b: uploading(well) }).open({ timeoutMs: 60_000 });
    expect(await timed(etcd.put('k', value))).toEqual(['no error', 3]);
  });

  it.each([
    [1_000, 200],
    [10_000, 2_500],
    [0, 2_500],
  ])('leaves an endpoint that loses it, at a timeout of %i', async (timeoutMs, uploadMs) => {
    const other = uploading(slow(uploadMs));
    const servers = new Servers({ a: uploading(stopped), b: other, c: other });
    await expectServed(servers.open({ timeoutMs }).put('k', value + value));
    expect(servers.asked.filter((it) => it.endsWith('put'))).toHaveLength(2);
  });
});

describe('a read leaves an endpoint', () => {
  it('that loses it after a share of the timeout, and then closes that request', async () => {
    const signals: RequestInit['signal'][] = [];
    const loses = reading((_path, _body, init) => signals.push(init.signal) && hang(init));
    const etcd = new Servers({ a: loses, b: well }).open({ timeoutMs: 600_000 });
    expect(await timed(etcd.get('k'))).toEqual(['no error', 3]);
    expect(signals.map((signal) => signal?.aborted)).toEqual([true]);
  });

  it.each([
    ['whose response would outlast the timeout', trickling(20, 'ends'), [3, 0, 0]],
    ['whose response arrives slowly', trickling(6, 'ends'), [6, 0, 0]],
    ['that has won by its head start', reading(slow(3_200)), [3, 0, 0]],
  ])('%s', async (_, a, times) => {
    const etcd = new Servers({ a, b: reading(slow(300)) }).open();
    for (const seconds of times) expect(await timed(etcd.get('k'))).toEqual(['no error', seconds]);
  });

  it.each([10_000, 0])('for one with a faster link, at a timeout of %i', async (timeoutMs) => {
    const etcd = new Servers({ a: link(12), b: link(12), c: link(1.5) }).open({ timeoutMs });
    await expectServed(etcd.get('k'));
    await expectServed(etcd.get('k'));
    expect(await timed(etcd.get('k'))).toEqual(['no error', 1]);
  });

  it('whose response holds up a probe, and asks the next one only once', async () => {
    const servers = new Servers({ a: fullLink(12, 6), b: link(2) });
    await expectServed(servers.open().get('k'));
    expect(servers.asked.filter((it) => it.endsWith('range'))).toHaveLength(2);
  });

  it('for a faster one, however few parts have shown the speed of the first', async () => {
    const late: unknown[] = [];
    for (const count of [2, 3, 6]) {
      for (let seconds = 9; seconds <= 18; seconds += 0.5) {
        const b = reading(slow(1_000, link(1.4 / count, 6)));
        const etcd = new Servers({ a: fullLink(seconds / count, 6), b }).open();
        const read = (_: unknown, i: number) => sleep(300 * i).then(() => etcd.get('k'));
        const [result, took] = await timed(Promise.all(Array.from({ length: count }, read)));
        if (result !== 'no error') late.push([count, seconds, took]);
      }
    }
    expect(late).toEqual([]);
  });

  it('that dies in the middle of the response', async () => {
    const etcd = new Servers({ a: trickling(3, 'dies'), b: well }).open();
    await expectServed(etcd.get('k'));
  });

  it.each([
    ['early', trickling(2, 'dies')],
    ['late', trickling(21, 'dies', 100)],
  ])('that stops %s in six responses, and frees their connections', async (_, stops) => {
    const signals: RequestInit['signal'][] = [];
    const a: Serve = (path, body, init) =>
      path === '/v3/kv/range' && signals.push(init.signal) ? stops(path, body, init) : hang(init);
    const etcd = new Servers({ a, b: reading(slow(2_900)) }).open();
    const reads = Promise.all(Array.from({ length: 6 }, () => etcd.get('k')));
    await expectServed(reads);
    expect(signals.filter((signal) => signal?.aborted)).toHaveLength(6);
  });

  it('that needs only a moment more than its share', async () => {
    const etcd = new Servers({ a: link(3.005, 5), b: reading(slow(300)) }).open();
    for (const seconds of [3, 0]) expect(await timed(etcd.get('k'))).toEqual(['no error', seconds]);
  });

  it.each([
    ['stops', trickling(5, 'dies', 100)],
    ['crawls', link(40)],
  ])('whose response %s, or outlasts that if no other one serves', async (_, a) => {
    const cases: [Servers, number][] = [
      [new Servers({ a, b: refused }), 5_000],
      [new Servers({ a }), 0],
    ];
    for (const [servers, timeoutMs] of cases) {
      void sleep(100).then(() => servers.become('a', reading(well)));
      await expectServed(servers.open({ timeoutMs }).get('k'));
    }
  });

  it('for a faster third one, also with parallel reads', async () => {
    for (let seconds = 2.6; seconds < 3.7; seconds += 0.1) {
      const own = link(seconds, 13);
      const b = lateProbes(900, own);
      const etcd = new Servers({ a: own, b, c: reading(slow(400, link(0.4, 13))) }).open();
      const reads = () => Promise.all([etcd.get('k'), etcd.get('k')]);
      await expectServed(reads());
      await expectServed(reads());
      expect([seconds, await timed(reads())]).toEqual([seconds, ['no error', 1]]);
    }
  });

  it('for one that was catching up, even if the next read follows at once', async () => {
    const etcd = new Servers({ a: link(5), b: link(2.5) }).open();
    expect(await timed(etcd.get('k').then(() => etcd.get('k')))).toEqual(['no error', 7]);
  });

  it('for a distant one whose responses to parallel reads have only just begun', async () => {
    for (let ms = 200; ms <= 440; ms += 20) {
      const etcd = new Servers({ a: link(1.75), b: reading(slow(ms, link(0.2))) }).open();
      const reads = () => Promise.all([etcd.get('k'), etcd.get('k')]);
      expect([ms, await timed(reads().then(reads))]).toEqual([ms, ['no error', 4]]);
    }
  });

  it('that it has asked twice, for one that it has not tried', async () => {
    const late = link(20);
    const etcd = new Servers({ a: stopped, b: reading(slow(1_000, late)), c: well }).open();
    expect(await timed(etcd.get('k'))).toEqual(['no error', 6]);
  });

  it('that dies late in the response, for one that is just as fast', async () => {
    const halts = link(2);
    const a: Serve = async (path, body, init) => {
      const response = await halts(path, body, init);
      if (!(response instanceof Response)) return response;
      let left = 90;
      const transform = async (part: Uint8Array, out: TransformStreamDefaultController) =>
        left-- > 0 ? out.enqueue(part) : await hang(init);
      return new Response(response.body?.pipeThrough(new TransformStream({ transform })));
    };
    const etcd = new Servers({ a, b: link(2.8) }).open();
    await expectServed(etcd.get('k'));
  });

  it('beside other reads, although its own link was slow a minute ago', async () => {
    const own = link(5);
    const servers = new Servers({ a: own, b: own });
    const etcd = servers.open();
    await timed(etcd.get('k'));
    servers.become('a', link(20));
    servers.become('b', reading(slow(2_000)));
    await expectServed(Promise.all([etcd.get('k'), etcd.get('k')]));
  });

  it('for one that has a link of its own, although that is not much faster', async () => {
    const etcd = new Servers({ a: link(11), b: link(6) }).open();
    expect(await timed(etcd.get('k'))).toEqual(['no error', 9]);
  });

  it.each([
    [1, 20, 3],
    [2, 4, 6],
    [2, 20, 6],
  ])('if %i are dead, and %i reads fill six connections', async (dead, count, seconds) => {
    const limited = sixConnections();
    const others = dead === 1 ? { b: limited(well) } : { b: limited(stopped), c: limited(well) };
    const etcd = new Servers({ a: limited(stopped), ...others }).open();
    const reads = Array.from({ length: count }, () => etcd.get('k'));
    expect(await timed(Promise.all(reads))).toEqual(['no error', seconds]);
  });
});
