import { beforeEach, describe, expect, it, vi } from 'vitest';
import { silenceLimits } from '../config/calls/silence.ts';
import { wallClock } from '../lib/timers.ts';
import { Hedges, Responsiveness } from './silence.ts';

const PROBE_MS = 100;
const never = () => new Promise<never>(() => {});

beforeEach(() => void vi.useFakeTimers());

/** A member whose calls usually take no time. */
function warm(): Responsiveness {
  const member = new Responsiveness(Date.now, wallClock.setTimer, PROBE_MS);
  for (let i = 0; i < 20; i++)
    member.watch({ isRead: true, probe: never, silent: () => true })(true);
  return member;
}

function watch(member: Responsiveness, serves: () => Promise<boolean>, more = {}) {
  const [probe, silent] = [vi.fn(serves), vi.fn(() => true)];
  return { probe, silent, ended: member.watch({ isRead: true, probe, silent, ...more }) };
}

describe('a member', () => {
  it('is silent if it responds neither to its calls nor to their one probe', async () => {
    const member = warm();
    const calls = [watch(member, never), watch(member, never)];
    await vi.advanceTimersByTimeAsync(1.5 * PROBE_MS - 1);
    expect(member.isSilent).toBe(false);
    await vi.advanceTimersByTimeAsync(1);
    expect(member.isSilent).toBe(true);
    expect(calls.map(({ probe }) => probe.mock.calls.length)).toEqual([1, 0]);
    expect(calls.map(({ silent }) => silent.mock.calls.length)).toEqual([1, 1]);
    calls[0]?.ended(true);
    expect([member.isSilent, vi.getTimerCount()]).toEqual([false, 0]);
  });

  it('is only slow while it responds to probes', async () => {
    const { probe, silent } = watch(warm(), async () => true);
    await vi.advanceTimersByTimeAsync(10 * silenceLimits.laterProbeMs);
    expect(silent).not.toHaveBeenCalled();
    expect(probe.mock.calls.length).toBeLessThanOrEqual(10);
  });

  it('needs no probe while it responds to other calls', async () => {
    const member = warm();
    const { probe } = watch(member, never);
    for (let i = 0; i < 100; i++) {
      member.heard();
      await vi.advanceTimersByTimeAsync(PROBE_MS / 2);
    }
    expect(probe).not.toHaveBeenCalled();
  });

  it('gets the time for a cold start', async () => {
    const member = warm();
    await vi.advanceTimersByTimeAsync(silenceLimits.warmMs);
    const { probe } = watch(member, never);
    await vi.advanceTimersByTimeAsync(silenceLimits.coldProbeMs - 1);
    expect(probe).not.toHaveBeenCalled();
  });

  it('keeps a patient call for longer', async () => {
    const { silent } = watch(warm(), never, { isPatient: true });
    await vi.advanceTimersByTimeAsync(silenceLimits.laterProbeMs);
    expect(silent).not.toHaveBeenCalled();
    await vi.advanceTimersByTimeAsync(2 * PROBE_MS);
    expect(silent).toHaveBeenCalledOnce();
  });
});

describe('a second attempt', () => {
  function run(hedges: Hedges, first: Promise<string>, second: () => Promise<string | null>) {
    const discard = vi.fn();
    const start = (silent: () => boolean) => {
      silent();
      return first;
    };
    const rule = { repetition: 'harmless', failureOf: () => null, hasOther: () => true } as const;
    return { discard, reply: hedges.run({ ...rule, first: start, second, discard }) };
  }
  const later = (reply: string) => new Promise<string>((done) => setTimeout(done, 10, reply));

  it('wins, and the late reply is freed', async () => {
    const { reply, discard } = run(new Hedges(), later('first'), async () => 'second');
    await vi.runAllTimersAsync();
    expect([await reply, discard.mock.calls]).toEqual(['second', [['first']]]);
  });

  it('leaves the result to the first if it fails, and overrules its failure', async () => {
    const failing = run(new Hedges(), later('first'), () => Promise.reject(new Error('second')));
    const lost = run(new Hedges(), Promise.reject(new Error('first')), () => later('second'));
    await vi.runAllTimersAsync();
    expect([await failing.reply, await lost.reply]).toEqual(['first', 'second']);
  });

  it.each([
    ['lose', null, 100 * silenceLimits.hedgeShare + silenceLimits.hedgesAtStart],
    ['win', 'second', 100],
  ])('is limited only if such attempts %s', async (_, result, count) => {
    const [hedges, second] = [new Hedges(), vi.fn(async () => result)];
    for (let i = 0; i < 100; i++) {
      run(hedges, later('first'), second);
      await vi.runAllTimersAsync();
    }
    expect(Math.abs(second.mock.calls.length - count)).toBeLessThanOrEqual(1);
  });
});
