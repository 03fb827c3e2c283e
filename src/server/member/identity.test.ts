import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type MemberEnv, memberConfig } from '../settings/member_config.ts';
import { clusterIdentity, idFromUint64, idToUint64 } from './identity.ts';

/** The identity that a deployment with these variables gives the member. */
const identity = (env: MemberEnv, name = 'm1') =>
  clusterIdentity(memberConfig(`c/${name}`, { PEER_SECRET: 'secret', ...env }));

const THREE = 'm1=do://m1,m2=do://m2,m3=do://m3';

describe('member and cluster ids', () => {
  it('match those of etcd', async () => {
    const { memberId, clusterId } = await identity({
      ETCD_INITIAL_CLUSTER: 'm1=http://127.0.0.1:24380',
      ETCD_INITIAL_CLUSTER_TOKEN: 'etcd-cluster',
    });
    expect([memberId, clusterId]).toEqual(['b5179d13d0285315', '534a021c215e0774']);
  });

  it('are the same on every member, regardless of the order of the list', async () => {
    const shuffled = 'm3=do://m3,m1=do://m1,m2=do://m2';
    const all = await Promise.all([
      identity({ ETCD_INITIAL_CLUSTER: THREE }, 'm1'),
      identity({ ETCD_INITIAL_CLUSTER: THREE }, 'm2'),
      identity({ ETCD_INITIAL_CLUSTER: shuffled }, 'm3'),
    ]);
    expect(new Set(all.map(({ clusterId }) => clusterId)).size).toBe(1);
    const known = all[0]?.members.map(({ id }) => id) ?? [];
    expect(new Set(known).size).toBe(3);
    expect(all.map(({ memberId }) => memberId)).toEqual(known);
    expect(new Map(all[2]?.members.map(({ name, id }) => [name, id])).get('m1')).toBe(known[0]);
  });

  it('differ for different cluster tokens', async () => {
    const one = await identity({ ETCD_INITIAL_CLUSTER: THREE });
    const other = await identity({
      ETCD_INITIAL_CLUSTER: THREE,
      ETCD_INITIAL_CLUSTER_TOKEN: 'another',
    });
    expect(other.clusterId).not.toBe(one.clusterId);
    expect(other.memberId).not.toBe(one.memberId);
  });

  it('do not change when members move, if their original URLs are configured', async () => {
    const before = await identity({ ETCD_INITIAL_CLUSTER: THREE });
    const after = await identity({
      ETCD_INITIAL_CLUSTER: 'm1=https://a.example,m2=https://b.example,m3=https://c.example',
      EDGETCD_IDENTITY_CLUSTER: THREE,
    });
    expect(after.clusterId).toBe(before.clusterId);
    expect(after.members.map(({ id }) => id)).toEqual(before.members.map(({ id }) => id));
    expect(after.members.map(({ url }) => url)).toContain('https://a.example');
  });
});

describe('converting ids to numbers', () => {
  it('is lossless and keeps the order', () => {
    const number = fc.bigInt({ min: 0n, max: 2n ** 64n - 1n });
    fc.assert(
      fc.property(number, number, (a, b) => {
        expect(idToUint64(idFromUint64(a))).toBe(a);
        expect(idFromUint64(a)).toMatch(/^[0-9a-f]{16}$/);
        expect(idFromUint64(a) < idFromUint64(b)).toBe(a < b);
      }),
    );
  });

  it('uses unsigned numbers, although the API may show negative ones', () => {
    expect(idFromUint64(-1n)).toBe('ffffffffffffffff');
  });
});
