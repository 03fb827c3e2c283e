import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { LateCall } from '../../../shared/api/call.ts';
import { ANONYMOUS, type CallContext, type CallReply } from '../../../shared/api/call.ts';
import { batchLimits } from '../../../shared/config/batches.ts';
import { limits } from '../../../shared/config.ts';
import { seededPrng } from '../../../shared/lib/prng.ts';
import { pause } from '../../../shared/lib/timers.ts';
import { CallBatches } from './call_batches.ts';

const [GET, PUT] = ['/v3/kv/range', '/v3/kv/put'];
const ok = (body: string): CallReply => ({ status: 200, body, leader: null, retry: false });

beforeEach(() => void vi.useFakeTimers());
afterEach(() => vi.useRealTimers());

describe('a batch at a member', () => {
  const cancel = vi.fn();
  const environment = {
    config: { name: 'm2' },
    prng: seededPrng(1),
    nowMs: () => Date.now(),
    setTimer: (...timer: [() => void, number]) => setTimeout(...timer),
  };
  const call = async (_: string, body: string, { onKept }: CallContext) => {
    if (body.startsWith('kept')) {
      onKept?.();
      await pause(2_500);
    }
    if (body === 'refused') return { ...ok(''), status: 503, retry: true };
    if (body === 'next commit') await pause(70);
    if (body === 'slow') await pause(2_500);
    if (body !== 'stream') return ok(body);
    const stream = new ReadableStream({ cancel });
    return { ...ok(''), content: { body: stream, bytes: 1 } };
  };
  const member = { leaderName: null, machine: null as never };
  const batches = new CallBatches(environment as never, { member, call });
  const fetched = async (late?: LateCall) => (await batches.late(late?.ticket ?? '')).results?.[0];
  const serve = (path: string, ...bodies: string[]) =>
    batches.serve(bodies.map((body) => [path, body, ANONYMOUS])).then(({ results }) => results);

  it('keeps a slow or large read until the gateway fetches it', async () => {
    const large = 'x'.repeat(batchLimits.replyCharsMax / 2);
    const results = serve(GET, 'slow', 'a', 'stream', large, large);
    await vi.advanceTimersByTimeAsync(batchLimits.lateMs);
    const ticket = { member: 'm2', ticket: expect.any(String) };
    expect(await results).toEqual([ticket, ok('a'), ticket, ok(large), ticket]);
    const all = (await results) as LateCall[];
    await vi.advanceTimersByTimeAsync(2_500);
    expect([await fetched(all[0]), await fetched(all[4])]).toEqual([ok('slow'), ok(large)]);
    await vi.advanceTimersByTimeAsync(batchLimits.ticketMs);
    expect(await fetched(all[2])).toBeNull();
    expect(cancel).toHaveBeenCalledOnce();
  });

  it('keeps only so many large responses', async () => {
    const large = 'x'.repeat(batchLimits.keptCharsMax / 2);
    const all = (await serve(GET, large, large, large)) as LateCall[];
    expect((await Promise.all(all.map(fetched))).map(Boolean)).toEqual([true, true, false]);
  });

  it('keeps all responses to writes that its reply cannot carry', async () => {
    const large = 'x'.repeat(batchLimits.valueCharsMax);
    const [first, ...rest] = (await serve(PUT, large, large, large)) as LateCall[];
    expect([first, ...(await Promise.all(rest.map(fetched)))]).toEqual(Array(3).fill(ok(large)));
  });

  it.each([
    ['waits for many writes of the next commit', PUT, 'next commit', 20, 0],
    ['does not wait for a few of them', PUT, 'next commit', 4, 4],
    ['does not wait for many reads', GET, 'next commit', 20, 20],
    ['does not wait for many writes under a read lease', PUT, 'kept', 20, 20],
  ])('%s', async (_, path, body, count, tickets) => {
    const ended = vi.fn();
    void serve(path, 'a', ...Array(count).fill(body)).then(ended);
    await vi.advanceTimersByTimeAsync(tickets > 0 ? batchLimits.lateMs : 70);
    expect(ended.mock.lastCall?.[0].filter((it: LateCall) => it.ticket)).toHaveLength(tickets);
    await vi.runAllTimersAsync();
  });

  it('keeps the reply to a slow write for a while', async () => {
    const results = serve(PUT, 'a', 'slow');
    await vi.advanceTimersByTimeAsync(batchLimits.lateMs);
    const [first, late] = (await results) as [CallReply, LateCall];
    expect([first, late.member]).toEqual([ok('a'), 'm2']);
    await vi.advanceTimersByTimeAsync(2_500);
    expect((await batches.late(late.ticket)).results).toEqual([ok('slow')]);
    expect(vi.getTimerCount()).toBe(0);
    await vi.advanceTimersByTimeAsync(batchLimits.ticketMs);
    expect((await batches.late(late.ticket)).results).toEqual([null]);
  });

  it('forgets the reply to a write that the gateway has fetched', async () => {
    const results = serve(PUT, 'a', 'slow');
    await vi.advanceTimersByTimeAsync(2_500);
    const [, late] = (await results) as LateCall[];
    expect([await fetched(late), await fetched(late)]).toEqual([ok('slow'), null]);
  });

  it('sends the gateway to another member if it has refused all calls', async () => {
    const retries = async (...bodies: string[]) =>
      (await batches.serve(bodies.map((body) => [PUT, body, ANONYMOUS]))).retry;
    expect([await retries('refused', 'refused'), await retries('refused', 'a')]).toEqual([
      true,
      false,
    ]);
  });

  it('does not wait for large writes that read leases hold up', async () => {
    const large = 'kept'.padEnd(limits.largeBodyBytes);
    const results = serve(PUT, large, large);
    await vi.advanceTimersByTimeAsync(batchLimits.lateMs);
    expect(await results).toEqual(Array(2).fill({ member: 'm2', ticket: expect.any(String) }));
  });

  it('waits for calls that are all slow', async () => {
    const results = serve(PUT, 'slow', 'slow');
    await vi.advanceTimersByTimeAsync(2_500);
    expect(await results).toEqual([ok('slow'), ok('slow')]);
  });
});
