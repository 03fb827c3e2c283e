import { describe, expect, it, vi } from 'vitest';
import { Rig } from '../../../../test/support/member/lessor_rig.ts';
import { limits } from '../../../shared/config.ts';
import { Scheduler } from '../scheduler.ts';
import { Lessor } from './lessor.ts';

describe('in a sleeping cluster', () => {
  const HOUR_MS = 3_600_000;

  function asleep(ms: number): Rig {
    const rig = new Rig();
    rig.promote();
    rig.grant(1n, 3_600n);
    rig.grant(2n, 7_200n);
    rig.sleep(ms);
    return rig;
  }

  it('the platform wakes the leader shortly before the first lease ends', () => {
    const rig = asleep(HOUR_MS);
    expect(rig.environment.wakeupMs).toBe(HOUR_MS - 2_000);
    expect(rig.proposed).toEqual([]);
    rig.wake();
    rig.pass(1_000);
    expect(rig.proposed).toEqual([1n]);
  });

  it.each([
    ['in memory', (rig: Rig) => rig.wake()],
    ['and is evicted', (rig: Rig) => rig.restart()],
  ])('the time of leases goes on while the leader sleeps %s', (_, wake) => {
    const rig = asleep(HOUR_MS / 2);
    wake(rig);
    expect(rig.lessor.remainingTtl(1n)).toBe(1_800n);
    expect(rig.lessor.remainingTtl(2n)).toBe(5_400n);
  });

  it('a lease that was not renewed in time does not end before waiting renewals are handled', () => {
    for (const wake of [(rig: Rig) => rig.wake(), (rig: Rig) => rig.restart()]) {
      const rig = asleep(3 * HOUR_MS);
      wake(rig);
      expect(rig.lessor.renew(1n)).toBe(3_600n);
      rig.pass(2_000);
      expect(rig.proposed).toEqual([]);
    }
  });

  it('a lease that was renewed after the sleep keeps its time when the leader crashes', () => {
    const rig = asleep(HOUR_MS / 2);
    rig.wake();
    rig.lessor.renew(1n);
    rig.restart();
    expect(rig.lessor.remainingTtl(1n)).toBe(3_600n);
  });

  it('every lease gets its full TTL again if the members were down when the alarm was due', () => {
    for (const wake of [(rig: Rig) => rig.wake(), (rig: Rig) => rig.restart()]) {
      const rig = asleep(HOUR_MS + 120_000);
      wake(rig);
      rig.pass(1_000);
      expect(rig.proposed).toEqual([]);
      expect(rig.lessor.remainingTtl(1n)).toBe(3_599n);
    }
  });

  it('a late alarm leaves a lease only the time to reconnect', () => {
    for (const wake of [(rig: Rig) => rig.wake(), (rig: Rig) => rig.restart()]) {
      const rig = asleep(HOUR_MS + 60_000);
      wake(rig);
      expect(rig.lessor.remainingTtl(1n)).toBe(10n);
    }
  });

  it.each([1, 5, 25, 60])('an alarm that is %i s late counts for the longer leases', (seconds) => {
    for (const wake of [(rig: Rig) => rig.wake(), (rig: Rig) => rig.restart()]) {
      const rig = asleep(HOUR_MS + 1_000 * seconds);
      wake(rig);
      expect(rig.lessor.remainingTtl(2n)).toBe(BigInt(3_600 - seconds));
    }
  });

  it('a follower wakes after the shortest TTL, however many leases there are', () => {
    const rig = new Rig();
    for (let id = 1n; id <= limits.leasesPerSlice; id++) rig.grant(id, 3_600n);
    rig.grant(BigInt(limits.leasesPerSlice + 1), 60n);
    rig.sleep(0);
    expect(rig.environment.wakeupMs).toBe(60_000);
  });

  it('a follower reads all leases again only when that with the shortest TTL has ended', () => {
    const rig = new Rig();
    const restart = () => {
      rig.lessor = new Lessor(rig.environment, rig.node.node);
    };
    const alarmMs = () => {
      rig.machine.flush();
      const atMs = new Scheduler(
        rig.environment,
        rig.node,
        [rig.lessor],
        rig.options,
      ).quiescenceChanged(true);
      restart();
      return atMs;
    };
    rig.grant(1n, 7_200n);
    rig.grant(2n, 3_600n);
    expect(alarmMs()).toBe(HOUR_MS);
    const readsAll = vi.spyOn(rig.machine, 'leases');
    rig.grant(3n, 60n);
    rig.grant(4n, 9_000n);
    expect([alarmMs(), alarmMs()]).toEqual([60_000, 60_000]);
    rig.revoke(3n);
    expect(alarmMs()).toBe(HOUR_MS);
    expect(readsAll).not.toHaveBeenCalled();
    rig.revoke(2n);
    expect(alarmMs()).toBe(2 * HOUR_MS);
    // This instance ends before it sleeps, and the next one does not apply the grant.
    rig.grant(5n, 30n);
    rig.machine.flush();
    restart();
    expect(alarmMs()).toBe(30_000);
  });

  it('the next instance of the leader reads only the leases that it renews or ends', () => {
    const rig = asleep(HOUR_MS / 2);
    const reads = [vi.spyOn(rig.machine, 'leases'), vi.spyOn(rig.machine, 'lease')];
    rig.restart();
    for (const read of reads) expect(read).not.toHaveBeenCalled();
    expect(rig.lessor.renew(2n)).toBe(7_200n);
    rig.pass(HOUR_MS / 2 + 500);
    rig.expire();
    expect(rig.leases).toEqual([2n]);
  });

  it('every lease gets its full TTL again if another member has led since', () => {
    const rig = asleep(HOUR_MS / 2);
    rig.openTerm();
    rig.restart();
    expect(rig.lessor.remainingTtl(1n)).toBe(3_600n);
  });
});
