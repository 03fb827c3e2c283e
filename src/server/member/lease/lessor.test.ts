import { describe, expect, it } from 'vitest';
import { Rig } from '../../../../test/support/member/lessor_rig.ts';
import { limits } from '../../../shared/config.ts';

describe('a lease expires', () => {
  it('only at the leader', () => {
    const rig = new Rig();
    rig.grant(1n, 2n);
    rig.pass(60_000);
    expect(rig.proposed).toEqual([]);
    expect(rig.lessor.remainingTtl(1n)).toBeNull();
    rig.promote();
    rig.pass(4_000);
    expect(rig.proposed).toEqual([1n]);
  });

  it('after its full TTL under a new leader, never earlier', () => {
    const rig = new Rig();
    rig.promote();
    rig.grant(1n, 10n);
    rig.pass(9_000);
    rig.lessor.demote();
    rig.pass(5_000);
    rig.promote();
    expect(rig.lessor.remainingTtl(1n)).toBe(10n);
    rig.pass(9_999);
    expect(rig.proposed).toEqual([]);
    rig.pass(501);
    expect(rig.proposed).toEqual([1n]);
  });

  it('after its TTL from the grant, with the remainder rounded down to seconds', () => {
    const rig = new Rig();
    rig.promote();
    rig.pass(300);
    rig.grant(1n, 5n);
    rig.pass(1);
    expect(rig.lessor.remainingTtl(1n)).toBe(4n);
    rig.pass(3_999);
    expect(rig.lessor.remainingTtl(1n)).toBe(1n);
    rig.pass(1_000);
    expect(rig.lessor.remainingTtl(1n)).toBe(0n);
    rig.pass(500);
    expect(rig.proposed).toEqual([1n]);
    expect(rig.lessor.remainingTtl(1n)).toBe(0n);
  });

  it('with one proposal at a time, which is repeated if it had no effect', () => {
    const rig = new Rig();
    rig.promote();
    rig.grant(1n, 2n);
    rig.pass(4_500);
    expect(rig.proposed).toEqual([1n]);
    rig.pass(1_000);
    expect(rig.proposed).toEqual([1n, 1n]);
    rig.revoke(1n);
    rig.pass(10_000);
    expect(rig.proposed).toHaveLength(2);
    expect(rig.leases).toEqual([]);
  });

  it('unless it was revoked before', () => {
    const rig = new Rig();
    rig.promote();
    rig.grant(1n, 2n);
    rig.revoke(1n);
    rig.pass(10_000);
    expect(rig.proposed).toEqual([]);
    expect(rig.lessor.remainingTtl(1n)).toBeNull();
  });

  it('in batches of limited size', () => {
    const rig = new Rig();
    rig.promote();
    for (let id = 1n; id <= 700n; id++) rig.grant(id, 2n);
    rig.pass(2_000);
    expect(rig.proposed).toHaveLength(500);
    rig.pass(500);
    expect(rig.proposed).toHaveLength(700);
    expect(new Set(rig.proposed).size).toBe(700);
  });

  it('but not through a deposed leader, whose proposal has no effect', () => {
    const rig = new Rig();
    rig.promote();
    rig.grant(1n, 2n);
    rig.pass(2_000);
    expect(rig.proposals).toEqual([{ id: 1n, generation: 1, term: 1 }]);
    rig.term++;
    rig.expire();
    expect(rig.leases).toEqual([1n]);
    rig.promote();
    rig.pass(2_000);
    rig.expire();
    expect(rig.leases).toEqual([]);
    expect(rig.lessor.totals).toEqual({ renewals: 0, expiries: 1 });
  });

  it('unless its id was granted again', () => {
    const rig = new Rig();
    rig.promote();
    rig.grant(1n, 2n);
    rig.pass(2_000);
    rig.revoke(1n);
    rig.grant(1n, 2n);
    rig.expire();
    expect(rig.leases).toEqual([1n]);
    expect(rig.lessor.remainingTtl(1n)).toBe(2n);
  });

  it('unless the leader was paused: the pause does not count', () => {
    const rig = new Rig();
    rig.promote();
    rig.grant(1n, 5n);
    rig.pause(60_000);
    expect(rig.proposed).toEqual([]);
    expect(rig.lessor.renew(1n)).toBe(5n);
    rig.pass(5_500);
    expect(rig.proposed).toEqual([1n]);
  });

  it('after its full TTL if the same member leads in a new term', () => {
    const rig = new Rig();
    rig.promote();
    rig.grant(1n, 4n);
    rig.pass(3_000);
    rig.term = 2;
    rig.promote();
    rig.pass(3_500);
    expect(rig.proposed).toEqual([]);
    rig.pass(1_000);
    expect(rig.proposals).toEqual([{ id: 1n, generation: 1, term: 2 }]);
  });
});

describe('a lease renewal', () => {
  it('restarts the TTL', () => {
    const rig = new Rig();
    rig.promote();
    rig.grant(1n, 4n);
    for (let second = 0; second < 20; second += 3) {
      rig.pass(3_000);
      expect(rig.lessor.renew(1n)).toBe(4n);
    }
    expect(rig.proposed).toEqual([]);
    expect(rig.lessor.totals.renewals).toBe(7);
  });

  it('prevents the expiry while it is being confirmed', () => {
    const rig = new Rig();
    rig.promote();
    rig.grant(1n, 2n);
    rig.pass(1_900);
    rig.lessor.holdForRenewal(1n);
    rig.pass(1_900);
    expect(rig.proposed).toEqual([]);
    expect(rig.lessor.renew(1n)).toBe(2n);
  });

  it('returns zero for an unknown lease and at a follower', () => {
    const rig = new Rig();
    rig.grant(1n, 2n);
    expect(rig.lessor.renew(1n)).toBe(0n);
    rig.promote();
    expect(rig.lessor.renew(2n)).toBe(0n);
    expect(rig.lessor.renew(1n)).toBe(2n);
  });

  it('is too late once the lease has expired, and waits for the revocation', async () => {
    const rig = new Rig();
    rig.promote();
    rig.grant(1n, 2n);
    rig.pass(1_600);
    rig.environment.timeMs = 2_000;
    // The next check has not run yet: the renewal itself proposes the expiry.
    expect(rig.lessor.renew(1n)).toBeNull();
    expect(rig.proposed).toEqual([1n]);
    let isGone = false;
    const gone = rig.lessor.whenRevoked(1n).then(() => {
      isGone = true;
    });
    rig.lessor.holdForRenewal(1n);
    expect(rig.lessor.renew(1n)).toBeNull();
    await Promise.resolve();
    expect(isGone).toBe(false);
    rig.expire();
    await gone;
    expect(rig.lessor.renew(1n)).toBe(0n);
  });

  it('stops waiting when the member no longer leads', async () => {
    const rig = new Rig();
    rig.promote();
    rig.grant(1n, 2n);
    rig.pass(2_000);
    expect(rig.lessor.renew(1n)).toBeNull();
    const gone = rig.lessor.whenRevoked(1n);
    rig.lessor.demote();
    await gone;
    expect(rig.leases).toEqual([1n]);
  });
});

describe('a new leader with many leases', () => {
  const COUNT = 20_000;

  it('loads them in slices, and handles requests immediately', () => {
    const rig = new Rig();
    for (let id = 1n; id <= BigInt(COUNT); id++) rig.grant(id, 60n);
    rig.promote();
    expect(rig.lessor.leaseCount).toBe(limits.leasesPerSlice);
    expect(rig.lessor.renew(BigInt(COUNT))).toBe(60n);
    rig.revoke(BigInt(COUNT - 1));
    rig.grant(BigInt(COUNT + 1), 60n);
    rig.pass(0);
    expect(rig.lessor.leaseCount).toBe(COUNT);
    expect(rig.lessor.remainingTtl(BigInt(COUNT - 1))).toBeNull();
  });

  it('stops loading when it is deposed', () => {
    const rig = new Rig();
    for (let id = 1n; id <= BigInt(COUNT); id++) rig.grant(id, 60n);
    rig.promote();
    rig.lessor.demote();
    rig.pass(100);
    expect(rig.lessor.leaseCount).toBe(0);
  });
});

describe('a lease grant', () => {
  it('has no effect on expiry if it fails', () => {
    const rig = new Rig();
    rig.promote();
    rig.grant(1n, 10n);
    rig.pass(5_000);
    rig.grant(1n, 1_000n);
    expect(rig.lessor.remainingTtl(1n)).toBe(5n);
  });

  it.each([
    [1_000, 1n, 2n],
    [1_000, 2n, 2n],
    [1_000, 3n, 3n],
    [2_000, 1n, 3n],
    [5_000, 5n, 8n],
    [100, 1n, 1n],
    [1_000, 9_000_000_000n, 9_000_000_000n],
  ])(
    'with an election timeout of %d ms and a TTL of %d returns %d',
    (timeoutMs, asked, granted) => {
      expect(new Rig(timeoutMs).lessor.grantedTtl(asked)).toBe(granted);
    },
  );

  it('with the largest TTL never expires', () => {
    const rig = new Rig();
    rig.promote();
    rig.grant(1n, 9_000_000_000n);
    expect(rig.lessor.remainingTtl(1n)).toBe(9_000_000_000n);
    rig.pass(60_000);
    expect(rig.proposed).toEqual([]);
  });
});

describe('the list of leases', () => {
  it('is ordered by expiry, or by TTL at a follower', () => {
    const rig = new Rig();
    const list = () => rig.lessor.byExpiry(rig.machine.leases());
    rig.grant(1n, 30n);
    rig.grant(3n, 20n);
    rig.grant(2n, 20n);
    expect(list()).toEqual([2n, 3n, 1n]);
    rig.promote();
    rig.pass(1_000);
    rig.lessor.renew(2n);
    expect(list()).toEqual([3n, 2n, 1n]);
  });
});
