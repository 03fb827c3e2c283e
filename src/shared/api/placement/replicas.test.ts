import { describe, expect, it } from 'vitest';
import { EnvReader } from '../../lib/env_reader.ts';
import { isAllowed, readReplicas, replicaObject, replicaOf } from './replicas.ts';

function settingsOf(variables: Record<string, string>, isWhole = true) {
  const read = new EnvReader<string>(variables);
  const settings = readReplicas(read, isWhole);
  read.check();
  return settings;
}

describe('replicas', () => {
  it('have names that no member has', () => {
    const place = { cluster: 'etcd/clusters/replicas', location: 'oc', number: 12 } as const;
    expect(replicaOf(replicaObject(place))).toEqual(place);
    for (const name of ['etcd/m1', 'etcd/clusters/replicas/0', 'etcd/replicas/mars/0']) {
      expect(replicaOf(name)).toBeNull();
    }
  });

  it('are off by default, and stand in locations that host objects', () => {
    expect(settingsOf({}).locations).toEqual([]);
    expect(settingsOf({ EDGETCD_REPLICAS: 'sam, enam,oc' }).locations).toEqual(['enam', 'oc']);
    expect(settingsOf({ EDGETCD_REPLICAS: 'all' }).locations).toHaveLength(8);
  });

  it('stay within the jurisdiction and the maximum', () => {
    const settings = settingsOf({ EDGETCD_REPLICAS: 'all', EDGETCD_REPLICAS_MAX: '2' });
    const place = { cluster: 'etcd', location: 'enam', number: 1 } as const;
    expect(isAllowed(place, settings, 'us')).toBe(true);
    expect(isAllowed(place, settings, 'eu')).toBe(false);
    expect(isAllowed({ ...place, number: 2 }, settings, null)).toBe(false);
  });

  it('refuse wrong settings, and a federation', () => {
    expect(() => settingsOf({ EDGETCD_REPLICAS: 'oc,' })).toThrow('"all" or a list of wnam');
    expect(() => settingsOf({ EDGETCD_REPLICAS_MAX: '66' })).toThrow('at most 65');
    expect(() => settingsOf({ EDGETCD_REPLICAS: 'oc' }, false)).toThrow('in one deployment');
  });
});
