import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { ERRORS } from '../../../shared/api/errors/error.ts';
import { limits } from '../../../shared/config.ts';
import { readBuffer, readText } from './body.ts';
import { LargeBodies, uploadOf } from './large_bodies.ts';

beforeEach(() => void vi.useFakeTimers({ toNotFake: ['nextTick', 'queueMicrotask'] }));
afterEach(() => void vi.useRealTimers());

const ALL = limits.largeBodiesBytesMax;
const BOUNDS = { bytesMax: limits.bodyBytesMax, timeoutMs: limits.bodyTimeoutMs };
const CHUNK = new Uint8Array(limits.largeBodyBytes);
const MIB = 1024 * 1024;

interface Sender {
  readonly timeout?: string;
  /** The request has no Content-Length. */
  readonly isChunked?: boolean;
  /** The sender stops before its last chunk, until `resume` or `hangUp`. */
  readonly stalls?: boolean;
  /** The body is a write for this cluster. */
  readonly cluster?: { readonly writeQueueBytes: number };
}

function setUp() {
  const bodies = new LargeBodies();
  const begun: string[] = [];
  let readBytes = 0;
  const begin = (name: string, bytes: number, sender: Sender = {}) => {
    const controls = { finish: () => {}, resume: () => {}, hangUp: () => {} };
    const resumed = new Promise<void>((resume, hangUp) =>
      Object.assign(controls, { resume, hangUp }),
    );
    let left = bytes;
    const pull = async (controller: ReadableStreamDefaultController) => {
      if (sender.stalls && left <= CHUNK.length) await resumed;
      const chunk = CHUNK.slice(0, left);
      left -= chunk.length;
      readBytes += chunk.length;
      controller.enqueue(chunk);
      if (left === 0) controller.close();
    };
    const headers = new Headers({ 'grpc-timeout': sender.timeout ?? '' });
    if (!sender.isChunked) headers.set('content-length', `${bytes}`);
    const body = new ReadableStream({ pull }, { highWaterMark: 0 });
    const init = { method: 'POST', headers, body, duplex: 'half' };
    const request = new Request('http://edgetcd.example/', init);
    const done = bodies.run(request, async () => {
      await (sender.isChunked ? readText : readBuffer)(request, BOUNDS);
      if (sender.cluster) await uploadOf(request)?.awaitQueue(sender.cluster);
      begun.push(name);
      await new Promise<void>((finish) => Object.assign(controls, { finish }));
      return name;
    });
    return Object.assign(controls, { done: done.catch((error: Error) => error.message) });
  };
  /** The same, when the gateway has read what it can. */
  const send = async (...values: Parameters<typeof begin>) => {
    const sent = begin(...values);
    await vi.advanceTimersByTimeAsync(0);
    return sent;
  };
  return { begun, begin, send, readBytes: () => readBytes };
}

describe.each([false, true])('large bodies (chunked: %s)', (isChunked) => {
  it('are handled only when they fit beside the others', async () => {
    const { begun, send } = setUp();
    const first = await send('first', ALL, { isChunked });
    const second = await send('second', limits.largeBodyBytes, { isChunked });
    await send('small', limits.largeBodyBytes - 1, { isChunked });
    const tooLarge = await send('too large', limits.bodyBytesMax + 1);
    expect(await tooLarge.done).toContain('larger than max');
    expect(begun).toEqual(['first', 'small']);
    first.finish();
    await vi.advanceTimersByTimeAsync(0);
    second.finish();
    expect([await first.done, await second.done]).toEqual(['first', 'second']);
  });

  it('take no more room than they need', async () => {
    const { begun, send } = setUp();
    for (let i = 0; i < 40; i++) await send(`${i}`, 100_000, { isChunked });
    expect(begun).toHaveLength(40);
  });

  it('stay mostly unread in a burst, and are all handled in the end', async () => {
    const { begun, begin, readBytes } = setUp();
    const burst = Array.from({ length: 40 }, (_, i) => begin(`${i}`, MIB, { isChunked }));
    await vi.advanceTimersByTimeAsync(0);
    expect(readBytes()).toBeLessThanOrEqual(
      ALL + limits.arrivingBodiesBytesMax + burst.length * CHUNK.length,
    );
    for (let finished = 0; finished < burst.length; finished++) {
      expect(begun.length - finished).toBeLessThanOrEqual(ALL / MIB);
      burst[Number(begun[finished])]?.finish();
      await vi.advanceTimersByTimeAsync(0);
    }
    expect([begun.length, vi.getTimerCount()]).toEqual([burst.length, 0]);
  });

  it('do not wait behind a few slow senders', async () => {
    const { begun, send } = setUp();
    const slow = [];
    for (let i = 0; i < 4; i++) slow.push(await send('slow', 2 * MIB, { isChunked, stalls: true }));
    const fast = await send('fast', 2 * MIB, { isChunked });
    fast.finish();
    slow[0]?.resume();
    await vi.advanceTimersByTimeAsync(0);
    expect(begun).toEqual(['fast', 'slow']);
  });

  it('get the room of senders that hang up, or stall until their time is over', async () => {
    const { begun, send } = setUp();
    const stalled = [];
    for (let i = 0; i < 6; i++) stalled.push(await send('', 2 * MIB, { isChunked, stalls: true }));
    const next = await send('next', 2 * MIB, { isChunked });
    expect(begun).toEqual([]);
    stalled[5]?.hangUp();
    await vi.advanceTimersByTimeAsync(0);
    expect(begun).toEqual(['next']);
    next.finish();
    await vi.advanceTimersByTimeAsync(limits.bodyTimeoutMs);
    expect(await stalled[0]?.done).toContain('did not arrive within');
    await send('last', ALL, { isChunked });
    expect(begun).toEqual(['next', 'last']);
  });

  it('have all their time to arrive after a wait', async () => {
    const { begun, send } = setUp();
    const first = await send('first', ALL);
    await send('', limits.arrivingBodiesBytesMax, { stalls: true });
    const slow = await send('slow', MIB, { isChunked, stalls: true });
    await vi.advanceTimersByTimeAsync(15_000);
    first.finish();
    await vi.advanceTimersByTimeAsync(20_000);
    slow.resume();
    await vi.advanceTimersByTimeAsync(0);
    expect(begun).toEqual(['first', 'slow']);
  });

  it('are refused after a long wait, and leave the queue', async () => {
    const { begun, send } = setUp();
    await send('first', limits.largeBodyBytes);
    const late = await send('late', ALL, { isChunked });
    await vi.advanceTimersByTimeAsync(limits.assumedTimeoutMs);
    expect(await late.done).toBe(ERRORS.tooManyLargeBodies[1]);
    await send('next', limits.largeBodyBytes);
    expect(begun).toEqual(['first', 'next']);
  });
});

it("lets large writes wait for the queue of their cluster's member, and not for another", async () => {
  const { begun, send } = setUp();
  const [one, other] = [{ writeQueueBytes: 2 * MIB }, { writeQueueBytes: 2 * MIB }];
  const first = await send('first', MIB, { cluster: one });
  await send('second', MIB, { cluster: one });
  await send('other', MIB, { cluster: other });
  expect(begun).toEqual(['first', 'other']);
  first.finish();
  await vi.advanceTimersByTimeAsync(0);
  expect(begun).toEqual(['first', 'other', 'second']);
});

it('lets a request wait by its own timeout', async () => {
  const { begun, send } = setUp();
  const first = await send('first', ALL);
  const hurried = await send('hurried', limits.largeBodyBytes, { timeout: '3S' });
  await send('patient', limits.largeBodyBytes, { timeout: '60S' });
  await vi.advanceTimersByTimeAsync(2_100);
  expect(await hurried.done).toBe(ERRORS.tooManyLargeBodies[1]);
  await vi.advanceTimersByTimeAsync(8_000);
  first.finish();
  await vi.advanceTimersByTimeAsync(0);
  expect(begun).toEqual(['first', 'patient']);
});

it('gets back the room of ended requests while the next one still waits', async () => {
  const { begun, send } = setUp();
  await send('ended', ALL);
  vi.clearAllTimers();
  await send('next', ALL, { timeout: '10S' });
  await vi.advanceTimersByTimeAsync(2_500);
  expect(begun).toEqual(['ended', 'next']);
});

it('takes no request for ended after a pause of the isolate', async () => {
  const { begun, send } = setUp();
  for (const name of ['first', 'second']) await send(name, ALL);
  vi.setSystemTime(Date.now() + 10_000);
  await vi.advanceTimersByTimeAsync(5_000);
  expect(begun).toEqual(['first']);
});

it('gets back the room of all requests that the platform has dropped while they waited', async () => {
  const { begun, send } = setUp();
  const first = await send('first', ALL);
  for (let i = 0; i < 3; i++) {
    // Nothing that the request awaits ever ends.
    vi.spyOn(Promise, 'race').mockReturnValueOnce(new Promise(() => {}));
    await send('dropped', ALL);
  }
  first.finish();
  await vi.advanceTimersByTimeAsync(limits.openWorkMs);
  await send('next', ALL);
  expect(begun).toEqual(['first', 'next']);
});
