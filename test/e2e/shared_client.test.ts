import { fileURLToPath } from 'node:url';
import type { Miniflare } from 'miniflare';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { bundleWorker } from '../../src/node/supervisor/bundle.ts';
import { bundledDeployment } from '../support/deployment.ts';
import { launchMiniflare } from '../support/miniflare.ts';

const APPS = { current: [], old: ['no_handle_cross_request_promise_resolution'] };
let miniflare: Miniflare;

beforeAll(async () => {
  const store = await bundledDeployment('store');
  const bindings = {
    ...store.bindings,
    ETCD_INITIAL_CLUSTER: 'm1=do://m1',
    ALLOW_NONE_AUTHENTICATION: 'no',
    ETCD_ROOT_PASSWORD: 'the password of root',
    EDGETCD_CLUSTERS: 'on',
  };
  const script = await bundleWorker(
    fileURLToPath(new URL('shared_client_worker.ts', import.meta.url)),
  );
  const apps = Object.entries(APPS).map(([name, compatibilityFlags]) => ({
    ...{ name, modules: true, script, compatibilityDate: store.compatibilityDate },
    ...{ compatibilityFlags, routes: [`${name}.test/*`], serviceBindings: { STORE: 'store' } },
  }));
  miniflare = launchMiniflare({ workers: [{ ...store, bindings }, ...apps] } as never);
  await miniflare.ready;
}, 120_000);
afterAll(() => miniflare.dispose());

describe.each(Object.keys(APPS))('the requests of the %s Worker share a client', (app) => {
  it.each([
    ['a login', 'at=authenticate'],
    ['a login for a named cluster', 'at=etcd/v3/auth/authenticate&named'],
    ['a login at several endpoints', 'at=authenticate&endpoints'],
    ['the function for tokens', 'at=authenticate&function'],
    ['the grant of a lease', 'at=grant'],
    ['a read at several endpoints', 'at=range&endpoints'],
    ['the write of an update', 'at=txn'],
  ])('and are served after one has ended in %s', async (_, query) => {
    const send = async (path: string) =>
      (await miniflare.dispatchFetch(`http://${app}.test/${path}?${query}`)).text();
    expect(await send('depart')).toBe('departed');
    expect(await Promise.all([send(''), send(''), send('')])).toEqual(Array(3).fill('served'));
  });
});
