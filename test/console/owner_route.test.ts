import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { buildSync } from 'esbuild';
import type { Miniflare } from 'miniflare';
import type { Browser, Page } from 'playwright-core';
import { parse } from 'smol-toml';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { Etcd } from '../../src/client/index.ts';
import { workerBundle } from '../../src/node/worker_bundle.mjs';
import { FEATURE_LEVEL } from '../../src/shared/config/features.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { StartedCommand } from '../e2e/cluster.ts';
import { blocksOf, read, root } from '../manual/markdown.ts';
import { launchMiniflare } from '../support/miniflare.ts';
import { allowEditing, keyPane, launchBrowser, write } from './site.ts';

/** An app with the routes of docs/guide/embedding.md, and the settings of a new project. */

const SECRET = 'the-secret-of-the-owner-0123456789';

let miniflare: Miniflare;
let browser: Browser;
let origin = '';
let owner: Etcd;

beforeAll(async () => {
  const page = read('docs/guide/embedding.md');
  const routes = [...page.matchAll(/`(app\.all\(.*)` \|$/gm)].map(([, route]) => route);
  expect(routes).toHaveLength(2);
  const contents = `import { Hono } from 'hono';
    import { createGateway } from './src/index.ts';
    export { EtcdMember } from './src/index.ts';
    const [app, gateway] = [new Hono(), createGateway()];
    ${routes.join('\n')}
    export default app.get('/', (c) => c.html('the app'));`;
  const stdin = { contents, resolveDir: join(root) };
  const [worker] = buildSync({ ...workerBundle, stdin, write: false }).outputFiles;
  const config = parse(read('examples/starter/wrangler.toml'));
  const { vars } = parse(must(blocksOf(page).at(-1), 'the page ends with the origins').code);
  miniflare = launchMiniflare({
    name: 'app',
    modules: true,
    script: must(worker, 'one entry gives one file').text,
    compatibilityDate: String(config['compatibility_date']),
    compatibilityFlags: config['compatibility_flags'] as string[],
    bindings: {
      ...Object(config['vars']),
      ...Object(vars),
      EDGETCD_OPERATOR_TOKEN: SECRET,
      ETCD_LOG_LEVEL: 'error',
    },
    durableObjects: { MEMBER: { className: 'EtcdMember', useSQLite: true } },
  });
  [{ origin }, browser] = await Promise.all([miniflare.ready, launchBrowser()]);
  owner = new Etcd({ endpoints: `${origin}/edgetcd`, auth: { token: SECRET }, timeoutMs: 30_000 });
});

afterAll(async () => {
  owner.close();
  await Promise.all([browser.close(), miniflare.dispose()]);
});

it("the console works on the owner's route, also for a tenant", async () => {
  await owner.put('orders/17', 'paid');
  await owner.cluster('shop').put('topic', 'tea');
  const flags = ['--endpoints', `${origin}/edgetcd`, '--token', SECRET];
  const command = new StartedCommand(['console', ...flags], {}, 'edgetcd');
  onTestFinished(async () => void (await command.stop('SIGINT')));
  await command.waitFor(/console\/\S*\n/, 60_000);
  const url = must(/http:\S+/.exec(command.output), 'a URL')[0];
  const page = await browser.newPage({ viewport: { width: 1280, height: 720 } });
  const problems: string[] = [];
  page.on('pageerror', ({ message }) => problems.push(message));
  const shows = async (screen: string, text: string | RegExp) => {
    await page.goto(`${url}#/${screen}`);
    await page.getByText(text).first().waitFor();
    expect(await page.getByRole('alert').allTextContents()).toEqual([]);
  };
  await shows('keys', 'orders');
  // The event arrives by a WebSocket.
  await owner.put('motd', 'hello');
  await page.getByRole('table').getByText('motd').click();
  await allowEditing(page);
  await keyPane(page).getByRole('button', { name: 'Edit' }).click();
  await write(page, 'changed');
  await page.getByRole('button', { name: 'Save' }).click();
  await expect.poll(() => owner.get('motd').string(), { timeout: 20_000 }).toBe('changed');
  await shows('changes', 'orders/17');
  await shows('locks', /no lock/i);
  await shows('members', /^edgetcd \d+\.\d+\.\d+/);
  expect(await page.getByRole('region', { name: 'Cluster' }).innerText()).toMatch(
    new RegExp(`Feature level\\s+${FEATURE_LEVEL}`, 'i'),
  );
  await shows('access', /^Authentication is off/);
  await shows('cost', /^The sums include 1 named cluster/);
  await page.getByRole('button', { name: 'default cluster' }).click();
  await page.getByRole('link', { name: /^shop/ }).click();
  await page.getByRole('link', { name: 'Keys', exact: true }).click();
  await page.getByRole('table').getByText('topic').waitFor();
  expect(problems).toEqual([]);
});

/** Writes by a request that needs no preflight, and opens a WebSocket. @returns whether it opens */
function tryFrom(page: Page, base: string, key: string): Promise<boolean> {
  return page.evaluate(
    async ([base, key, secret]) => {
      const body = JSON.stringify({ key_utf8: key });
      await fetch(`${base}/v3/kv/put`, { method: 'POST', mode: 'no-cors', body } as RequestInit);
      const headers = { authorization: secret };
      await fetch(`${base}/v3/kv/put`, { method: 'POST', headers, body }).catch(() => {});
      const socket = new WebSocket(`${base.replace('http', 'ws')}/v3/watch`, ['Bearer', secret]);
      return new Promise<boolean>((resolve) => {
        socket.onopen = () => resolve(true);
        socket.onerror = () => resolve(false);
      });
    },
    [base, key, SECRET] as const,
  );
}

it.each(['/etcd', '/edgetcd'])("%s serves the app's page, and no other site", async (path) => {
  const site = createServer((_, response) => response.end('another site')).listen(0, '127.0.0.1');
  onTestFinished(() => void site.close().closeAllConnections());
  await once(site, 'listening');
  const pages = { own: origin, other: `http://localhost:${(site.address() as AddressInfo).port}` };
  const page = await browser.newPage();
  for (const [name, url] of Object.entries(pages)) {
    await page.goto(url);
    expect(await tryFrom(page, origin + path, `${path}/${name}`)).toBe(name === 'own');
  }
  expect(await owner.getAll().prefix(`${path}/`).keys()).toEqual([`${path}/own`]);
});
