import { beforeEach, describe, expect, it } from 'vitest';
import type { MemberRpc } from '../../../shared/api/call.ts';
import type { MemberHint } from '../../../shared/api/placement/member_hint.ts';
import { type GatewayEnv, type MemberNamespace, settingsOf } from '../options/gateway_config.ts';
import { Cluster } from './cluster_members.ts';

const hint = (name: string, isLearner = false, location: string | null = null): MemberHint => ({
  name,
  isLearner,
  location,
});

describe('the members known to the gateway', () => {
  let requests: string[];
  let listed: readonly MemberHint[];
  let places: (string | undefined)[];
  const cluster = (variables: Partial<GatewayEnv> = {}) => {
    const stub = (name: string): MemberRpc => {
      const inspect = async (path: string) => {
        requests.push(`${name}${path}`);
        return { status: 200, contentType: 'application/json', body: JSON.stringify(listed) };
      };
      return { inspect } as unknown as MemberRpc;
    };
    const env: GatewayEnv = {
      ETCD_INITIAL_CLUSTER: 'm1=do://m1,m2=do://m2,m3=do://m3',
      ...variables,
      MEMBER: {
        getByName: (name, options) => {
          places.push(options?.locationHint);
          return stub(name);
        },
      },
    };
    return new Cluster(env.MEMBER, settingsOf(env));
  };
  beforeEach(() => {
    requests = [];
    listed = [];
    places = [];
  });

  it('come from the variables until a member reports others', () => {
    const known = cluster();
    expect([known.has('m1'), known.has('m4')]).toEqual([true, false]);
    known.learn({ leader: 'm4', members: [hint('m2'), hint('m3'), hint('m4')] });
    expect([known.has('m1'), known.has('m4')]).toEqual([false, true]);
    expect(known.preferred).toBe('m4');
    expect(known.another(['m4'])).toBe('m2');
    expect(known.another(['m4', 'm2', 'm3'])).toBeNull();
  });

  it('do not include a removed member as the preferred one', () => {
    const known = cluster();
    expect(known.preferred).toBe('m1');
    known.learn({ leader: null, members: [hint('m2'), hint('m3')] });
    expect(known.preferred).toBe('m2');
    known.failed('m2');
    known.failed('m3');
    expect(known.preferred).toBe('m2');
  });

  it('include a learner only for requests addressed to it', () => {
    const known = cluster({ ETCD_LOCATION_HINTS: 'm1=enam' });
    known.learn({ leader: 'm4', members: [hint('m1'), hint('m4', true, 'weur')] });
    expect(known.has('m4')).toBe(true);
    expect(known.preferred).toBe('m1');
    expect(known.nearest({ continent: 'EU' })).toBe('m1');
    expect(known.another(['m1'])).toBeNull();
  });

  it('are created at their own location, or else at the configured one', () => {
    const known = cluster({ ETCD_LOCATION_HINTS: 'm1=enam,m5=apac' });
    const added = [hint('m1'), hint('m4', false, 'weur'), hint('m5'), hint('m6', false, 'moon')];
    known.learn({ leader: null, members: added });
    for (const name of ['m1', 'm4', 'm5', 'm6']) known.stub(name);
    expect(places).toEqual(['enam', 'weur', 'apac', undefined]);
    expect(known.nearest({ continent: 'EU' })).toBe('m4');
  });

  it('are in the jurisdiction of the deployment', () => {
    const names: string[] = [];
    const namespaceIn = (place: string): MemberNamespace => ({
      getByName: (name) => {
        names.push(`${place}: ${name}`);
        return {} as MemberRpc;
      },
      jurisdiction: (jurisdiction) => namespaceIn(jurisdiction),
    });
    const settings = settingsOf({ ETCD_INITIAL_CLUSTER: 'm1=do://m1', EDGETCD_JURISDICTION: 'us' });
    new Cluster(namespaceIn('anywhere'), settings).stub('m1');
    expect(names).toEqual(['us: edgetcd/m1']);
  });

  it('share the reads of one place once the leader has many calls', () => {
    const known = cluster();
    known.learn({ leader: 'm2' });
    const ends: (() => void)[] = [];
    const read = (count: number, continent?: string) =>
      Array.from({ length: count }, () => {
        const member = known.reader({ continent });
        ends.push(known.load.started(member));
        return member;
      });
    expect(read(8)).toEqual(Array(8).fill('m2'));
    read(16 + 9);
    for (const name of ['m1', 'm2', 'm3']) expect(known.load.callsTo(name)).toBe(11);
    expect(known.writer(undefined)).toBe('m2');
    expect(known.nearest(undefined)).toBe('m2');
    for (const end of ends) end();
    expect(read(1)).toEqual(['m2']);
  });

  it('do not send reads to another continent unless the nearest member is overloaded', () => {
    const known = cluster({ ETCD_LOCATION_HINTS: 'm1=enam,m2=weur,m3=afr' });
    for (let i = 0; i < 50; i++) known.load.started(known.reader({ continent: 'NA' }));
    expect(known.load.callsTo('m1')).toBe(50);
    known.load.spare('m1');
    expect(known.reader({ continent: 'NA' })).toMatch(/m2|m3/);
    // Nothing is created in Africa: both others are in Western Europe.
    expect(new Set([known.reader({ continent: 'EU' }), known.reader({ continent: 'EU' })])).toEqual(
      new Set(['m2', 'm3']),
    );
  });

  it('are requested when a client names an unknown one, but not every time', async () => {
    const known = cluster();
    listed = [hint('m1'), hint('m4')];
    expect(await known.find('m2')).toBe(true);
    expect(requests).toEqual([]);
    expect(await known.find('m4')).toBe(true);
    expect(await known.find('m9')).toBe(false);
    expect(requests).toEqual(['edgetcd/m1/members']);
  });

  it('come from the variables if no member responds', async () => {
    const known = cluster();
    expect(await known.find('m4')).toBe(false);
    expect(known.has('m1')).toBe(true);
  });

  it('include only itself in a federation', async () => {
    const known = cluster({ ETCD_NAME: 'm2', PEER_SECRET: 's' });
    known.learn({ leader: 'm1', members: [hint('m1')] });
    expect([known.has('m1'), known.has('m2'), known.preferred]).toEqual([false, true, 'm2']);
    expect(await known.find('m1')).toBe(false);
    expect(requests).toEqual([]);
  });
});
