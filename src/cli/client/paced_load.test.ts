import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { runLoad } from './paced_load.ts';

const NEVER = new AbortController().signal;

describe('runLoad', () => {
  it('keeps the rate, and counts errors by their message', async () => {
    let calls = 0;
    const measured = await runLoad({ perSecond: 200, clients: 5 }, 500, NEVER, async () => {
      await sleep(2);
      if (++calls % 10 === 1) throw new Error('no leader');
    });
    // Under load it may be slower, but never faster.
    expect(calls).toBeLessThanOrEqual(101);
    expect([...measured.errors]).toEqual([['no leader', Math.ceil(calls / 10)]]);
    expect(measured.slowest).toBeGreaterThanOrEqual(0.001);
    expect(measured.perSecond).toBeLessThan(200);
  });

  it('calls no more often at once than there are clients', async () => {
    let [running, most] = [0, 0];
    await runLoad({ perSecond: 10_000, clients: 3 }, 50, NEVER, async () => {
      most = Math.max(most, ++running);
      await sleep(5);
      running--;
    });
    expect(most).toBe(3);
  });

  it('ends early by a signal', async () => {
    const ended = new AbortController();
    const load = { perSecond: 1, clients: 2 };
    const measured = runLoad(load, 60_000, ended.signal, async () => ended.abort());
    expect((await measured).errors.size).toBe(0);
  });
});
