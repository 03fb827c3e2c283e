// @module-tag nightly, because other files make these checks in other shapes.

import type { Miniflare } from 'miniflare';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Etcd } from '../../src/client/index.ts';
import { bundleWorker, workerEntry } from '../../src/node/supervisor/bundle.ts';
import { freePort, HOST } from '../../src/node/supervisor/ports.ts';
import { memberUrl } from '../../src/node/supervisor/worker_bindings.ts';
import { compatibilityDate } from '../../src/node/supervisor/workerd_config.ts';
import { ETCD_VERSION } from '../../src/shared/config/etcd_version.ts';
import { call, get } from '../e2e/client.ts';
import { eventually } from '../e2e/cluster.ts';
import { isHealthy } from '../e2e/real_etcd.ts';
import { openWebSocket } from '../e2e/web_socket.ts';
import { clientSuite } from '../support/client/suite.ts';
import { quietBindings } from '../support/deployment.ts';
import { launchMiniflare } from '../support/miniflare.ts';
import { bundlePrevious, PREVIOUS_ETCD_VERSION } from './release.ts';

const releases = {
  previous: () => bundlePrevious(),
  current: () => bundleWorker(workerEntry),
};
type Release = keyof typeof releases;

/** A gateway before the members of another release, as in the first minutes of a deployment. */
describe.each<readonly [Release, Release]>([
  ['current', 'previous'],
  ['previous', 'current'],
])('the gateway of the %s release before members of the %s one', (gateway, members) => {
  let miniflare: Miniflare;
  let url = '';

  beforeAll(async () => {
    const port = await freePort();
    url = memberUrl(port);
    const worker = {
      modules: true as const,
      compatibilityDate,
      bindings: {
        ...quietBindings,
        ETCD_INITIAL_CLUSTER: 'm1=do://m1,m2=do://m2,m3=do://m3',
        EDGETCD_REPLICAS: 'oc',
      },
    };
    const MEMBER = { className: 'EtcdMember', useSQLite: true };
    miniflare = launchMiniflare({
      workers: [
        {
          ...worker,
          name: 'gateway',
          script: await releases[gateway](),
          durableObjects: { MEMBER: { ...MEMBER, scriptName: 'members' } },
          unsafeDirectSockets: [{ host: HOST, port }],
        },
        {
          ...worker,
          name: 'members',
          script: await releases[members](),
          durableObjects: { MEMBER },
          unsafeDirectSockets: [{ host: HOST, port: 0 }],
        },
      ],
      host: HOST,
    });
    await miniflare.ready;
    await eventually('the members serve', 30_000, () => isHealthy(url));
  });
  afterAll(() => miniflare.dispose());

  const version = members === 'current' ? ETCD_VERSION : PREVIOUS_ETCD_VERSION;
  clientSuite('fetch', () => new Etcd({ endpoints: [url] }), undefined, version);
  const openSession = () =>
    new Etcd({ endpoints: [url], transport: 'session', webSocket: openWebSocket });
  clientSuite('a session', openSession, undefined, version);

  it('applies each of many concurrent writes once, which would share a batch', async () => {
    const keys = Array.from({ length: 64 }, (_, i) => `together/${i}`);
    await Promise.all(
      keys.map((key) => call(url, '/v3/kv/put', { key_utf8: key, value_utf8: key })),
    );
    expect(await Promise.all(keys.map((key) => get(url, key)))).toEqual(keys);
    const { kvs } = await call(url, '/v3/kv/range', { key_utf8: 'together/', prefix: true });
    expect(kvs).toMatchObject(keys.map(() => ({ version: '1' })));
  });

  it('stores a key and a value that are given as text', async () => {
    await call(url, '/v3/kv/put', { key_utf8: 'text', value_utf8: 'blue' });
    expect(await get(url, 'text')).toBe('blue');
    await call(url, '/v3/kv/deleterange', { key_utf8: 'te', prefix: true });
    expect(await get(url, 'text')).toBeNull();
  });

  it.each([
    ['bounded', { 'x-edgetcd-max-staleness': '0' }],
    ['leased', { 'x-edgetcd-read': 'leased' }],
    ['with a floor', {}],
  ])('serves a read %s no older than it says', async (kind, asked) => {
    for (const [i, member] of ['m1', 'm2', 'm3', 'm1', 'm2', 'm3'].entries()) {
      const { header } = await call(url, '/v3/kv/put', { key_utf8: kind, value_utf8: `${i}` });
      const { cluster_id: id, revision } = header as Record<string, string>;
      const floor = kind === 'with a floor' && { 'x-edgetcd-min-revision': `${id}.${revision}` };
      const response = await fetch(`${url}/v3/kv/range`, {
        method: 'POST',
        headers: { ...asked, ...floor, 'x-etcd-endpoint': member },
        body: JSON.stringify({ key_utf8: kind, serializable: true }),
      });
      expect(await response.json()).toMatchObject({ kvs: [{ value: btoa(`${i}`) }] });
      expect(response.headers.get('x-edgetcd-revision')).toBe(`${id}.${revision}`);
      if (!floor) expect(response.headers.get('x-edgetcd-age')).toBe('0');
    }
  });

  it('refuses a floor of another cluster', async () => {
    const headers = { 'x-edgetcd-min-revision': '1.1' };
    expect(await (await fetch(`${url}/v3/keys/a`, { headers })).text()).toContain(
      'another cluster',
    );
  });

  it('applies a write once, although its repeat reaches the other gateway', async () => {
    const other = (await miniflare.unsafeGetDirectURL('members')).origin;
    let isLost = false;
    const loseOnce = async (input: string, init?: RequestInit) => {
      const response = await fetch(isLost ? input.replace(url, other) : input, init);
      if (isLost || !response.ok) return response;
      isLost = true;
      throw new TypeError('terminated');
    };
    using etcd = new Etcd({ endpoints: [url], fetch: loseOnce });
    await etcd.put('once', '1');
    expect(isLost).toBe(true);
    const { kvs } = await etcd.call('/v3/kv/range', { key: new TextEncoder().encode('once') });
    expect(kvs).toMatchObject([{ version: 1 }]);
  });

  it('serves watches and bounded reads at a replica', async () => {
    using etcd = new Etcd({ endpoints: [url], webSocket: openWebSocket });
    const events = (await etcd.watch().key('near').create())[Symbol.asyncIterator]();
    await etcd.put('near', '1');
    expect((await events.next()).value?.kv.string()).toBe('1');
    const headers = { 'x-edgetcd-max-staleness': '1000' };
    let limit = 0;
    await eventually('a replica serves the key', 20_000, async () => {
      // A new limit each time, so that the isolate's cache does not answer.
      const body = JSON.stringify({ key: btoa('near'), limit: ++limit });
      const read = await fetch(`${url}/v3/kv/range`, { method: 'POST', headers, body });
      const hasValue = (await read.text()).includes(btoa('1'));
      return hasValue && read.headers.get('x-edgetcd-source') === 'replica';
    });
  });

  it('serves the v2 API, also a request that waits', async () => {
    const waiting = fetch(`${url}/v2/keys/a?wait=true`);
    const key = `${url}/v2/keys/a`;
    const put = await fetch(key, { method: 'PUT', body: new URLSearchParams({ value: '1' }) });
    expect(await put.json()).toMatchObject({ action: 'set', node: { value: '1' } });
    expect(await (await fetch(`${key}?quorum=true`)).json()).toMatchObject({ action: 'get' });
    expect(await (await waiting).json()).toMatchObject({ node: { value: '1' } });
  });

  it('serves health, version, metrics and the list of members', async () => {
    for (const path of ['/health', '/version', '/metrics']) {
      expect((await fetch(url + path)).status, path).toBe(200);
    }
    expect(await (await fetch(`${url}/metrics`)).text()).toContain('etcd_server_has_leader 1');
    expect(((await (await fetch(`${url}/members`)).json()) as unknown[]).length).toBe(3);
  });
});
