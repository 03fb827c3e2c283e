import { cpSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { buildSync } from 'esbuild';
import type { Miniflare } from 'miniflare';
import type { Browser, Page } from 'playwright-core';
import { parse } from 'smol-toml';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Etcd } from '../../src/client/index.ts';
import { workerBundle } from '../../src/node/worker_bundle.mjs';
import { must } from '../../src/shared/lib/assert.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { Workshop } from '../e2e/cluster.ts';
import { launchMiniflare } from '../support/miniflare.ts';
import { launchBrowser } from './site.ts';

/** examples/rooms as it is deployed, with tokens that last three seconds. */

const root = join(import.meta.dirname, '..', '..');
const example = join(root, 'examples', 'rooms');
const POLL = { timeout: 40_000 };

const workshop = new Workshop();
let miniflare: Miniflare;
let browser: Browser;
let origin = '';
let operator: Etcd;

beforeAll(async () => {
  const config = parse(readFileSync(join(example, 'wrangler.toml'), 'utf8'));
  const directory = join(workshop.dataDir(), 'public');
  cpSync(join(example, 'public'), directory, { recursive: true });
  const [entry, outfile] = [join(root, 'src/client/index.ts'), join(directory, 'edgetcd.js')];
  buildSync({ entryPoints: [entry], outfile, bundle: true, format: 'esm', target: 'es2022' });
  const alias = { edgetcd: join(root, 'src/index.ts'), 'edgetcd/client': entry };
  const entryPoints = [join(example, 'worker.ts')];
  const [worker] = buildSync({ ...workerBundle, entryPoints, alias, write: false }).outputFiles;
  const secrets = {
    EDGETCD_CLUSTER_KEY: 'k'.repeat(32),
    EDGETCD_OPERATOR_TOKEN: 'operator',
    ETCD_ROOT_PASSWORD: 'secret',
  };
  miniflare = launchMiniflare({
    name: 'rooms',
    modules: true,
    script: must(worker, 'one entry gives one file').text,
    compatibilityDate: String(config['compatibility_date']),
    bindings: {
      ...Object(config['vars']),
      ...secrets,
      TOKEN_SECONDS: '3',
      TRUST_NAMES: 'yes',
      ETCD_LOG_LEVEL: 'warn',
    },
    durableObjects: { MEMBER: { className: 'EtcdMember', useSQLite: true } },
    assets: { directory, routerConfig: { has_user_worker: true } },
    resourcePersistencePath: workshop.dataDir(),
  });
  [{ origin }, browser] = await Promise.all([
    miniflare.ready,
    launchBrowser({ hasPageCache: true }),
  ]);
  operator = new Etcd({ endpoints: origin, cluster: 'tea', auth: { token: 'operator' } });
});

afterAll(async () => {
  operator.close();
  await browser.close();
  await miniflare.dispose();
  await workshop.clear();
});

/** Each page has a network of its own. */
async function enter(name: string, ttl = 120): Promise<Page> {
  const page = await browser.newPage({ viewport: { width: 480, height: 360 } });
  await page.goto(`${origin}/?room=tea&name=${name}&ttl=${ttl}`);
  return page;
}

const present = (page: Page) => expect.poll(() => page.locator('li').allTextContents(), POLL);
const likes = (page: Page) => expect.poll(() => page.locator('#likes').textContent(), POLL);

async function like(page: Page): Promise<void> {
  await Promise.all([page.waitForResponse('**/like'), page.getByRole('button').click()]);
}

/** Runs code in the page, with a client and a token of that user. */
function asUser(page: Page, name: string, code: string): Promise<unknown> {
  return page.evaluate(`(async () => {
    const { Etcd } = await import('./edgetcd.js');
    const token = async () => (await fetch('/token/tea/${name}', { method: 'POST' })).text();
    const etcd = new Etcd({ endpoints: origin, cluster: 'tea', auth: { token } });
    ${code}
  })()`);
}

it('two pages share a room through expired tokens and a lost network', async () => {
  const [ann, bob] = await Promise.all([enter('ann'), enter('bob', 4)]);
  await present(ann).toEqual(['ann', 'bob']);
  // The page asks for a token only when the last one has expired.
  await ann.waitForResponse('**/token/tea/ann');
  await like(bob);
  await likes(ann).toBe('1');
  await present(bob).toEqual(['ann', 'bob']);

  await bob.context().setOffline(true);
  await present(ann).toEqual(['ann']);
  for (let i = 0; i < 6; i++) await like(ann);
  await expect.poll(() => ann.getByRole('alert').textContent(), POLL).toMatch(/Only 5/);
  await bob.context().setOffline(false);
  await present(ann).toEqual(['ann', 'bob']);
  await likes(bob).toBe('6');

  for (const key of ['room/presence/ann', 'room/presence/bobby', 'room/likes']) {
    await expect(asUser(bob, 'bob', `await etcd.put('${key}', '')`)).rejects.toThrow(/denied/);
  }
  const { changes } = await operator.call('/v3/kv/history', { key: utf8('room/likes') });
  expect(changes.map(({ user }) => user)).toEqual([...Array(5).fill('ann'), 'bob']);

  // Her TTL is longer than the test waits.
  await ann.close();
  await present(bob).toEqual(['bob']);
  await bob.close();
});

it('a revocation on pagehide arrives, and an EventSource sends a token', async () => {
  const page = await browser.newPage();
  await page.goto(`${origin}/edgetcd.js`);
  const first = await asUser(
    page,
    'cy',
    `const lease = etcd.lease(600);
    const { revision } = await lease.put('room/presence/cy', 'here');
    addEventListener('pagehide', () => lease.revoke());
    const query = 'key_utf8=room/presence/cy&utf8=true&start_revision=' + revision;
    const source = new EventSource('/clusters/tea/v3/watch?' + query + '&access_token=' + await token());
    const { data } = await new Promise((onmessage, onerror) => Object.assign(source, { onmessage, onerror }));
    await lease.keepaliveOnce();
    return JSON.parse(data).events[0].kv.value_utf8;`,
  );
  expect(first).toBe('here');
  await page.goto('about:blank');
  await expect.poll(() => operator.get('room/presence/cy').string(), POLL).toBeNull();
});

it('a presence goes while its page is in the back/forward cache, and returns with it', async () => {
  const value = () => expect.poll(() => operator.get('room/presence/di').string(), POLL);
  const page = await browser.newPage();
  await page.goto(`${origin}/edgetcd.js`);
  // The watch keeps the socket open. Only a page from the cache still has this presence.
  const script = `await etcd.watch().key('room/likes').create();
    await etcd.presence('room/presence/di', 'here');`;
  await asUser(page, 'di', script);
  await page.goto(`${origin}/edgetcd.js?elsewhere`);
  await value().toBeNull();
  await page.evaluate('setTimeout(() => history.back())');
  await value().toBe('here');
});
