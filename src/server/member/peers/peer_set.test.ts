import { expect, test } from 'vitest';
import type { PeerNamespace } from '../../settings/bindings.ts';
import { memberConfig } from '../../settings/member_config.ts';
import { connectPeer } from './peer_set.ts';

test('a peer is in the jurisdiction of the deployment', async () => {
  const created: string[] = [];
  const namespaceIn = (place: string) => ({
    getByName: (name: string) => {
      created.push(`${place}: ${name}`);
      return { fetch: async () => new Response('', { status: 503 }) };
    },
    jurisdiction: (jurisdiction: string): PeerNamespace => namespaceIn(jurisdiction),
  });
  const settings = memberConfig('edgetcd/m1', {
    ETCD_INITIAL_CLUSTER: 'm1=do://m1,m2=do://m2',
    EDGETCD_JURISDICTION: 'eu',
  });
  const namespace: PeerNamespace = namespaceIn('anywhere');
  const link = connectPeer(
    { name: 'm2', url: 'do://m2' },
    settings,
    { MEMBER: namespace },
    () => () => {},
  );
  await expect(link.request(new Uint8Array())).rejects.toThrow('HTTP 503');
  expect(new Set(created)).toEqual(new Set(['eu: edgetcd/m2']));
});

test('a peer of the same deployment is created where the operator wants it', async () => {
  const settings = memberConfig('edgetcd/m1', {
    ETCD_INITIAL_CLUSTER: 'm1=do://m1,m2=do://m2,m3=do://m3',
    ETCD_LOCATION_HINTS: 'm1=weur,m2=enam',
  });
  const created: unknown[] = [];
  const namespace = {
    getByName: (name: string, options?: { locationHint?: string }) => {
      created.push([name, options?.locationHint]);
      return { fetch: async () => new Response('', { status: 503 }) };
    },
  };
  const urls = { m2: 'do://m2', m3: 'do://m3', m4: 'do://m4?location=apac-ne' };
  for (const [name, url] of Object.entries(urls)) {
    const link = connectPeer({ name, url }, settings, { MEMBER: namespace }, () => () => {});
    await expect(link.request(new Uint8Array())).rejects.toThrow('HTTP 503');
  }
  expect(new Map(created as [string, string][])).toEqual(
    new Map<string, string | undefined>([
      ['edgetcd/m2', 'enam'],
      ['edgetcd/m3', undefined],
      ['edgetcd/m4', 'apac-ne'],
    ]),
  );
});
