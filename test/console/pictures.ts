import { mkdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { Etcd } from '../../src/client/index.ts';
import { fillShop } from './shop.ts';
import { allowEditing, keyPane, Site } from './site.ts';

/**
 * Makes the pictures of the manual from a running cluster: `npm run document:console [DIRECTORY]`.
 */

const SIZE = { width: 1280, height: 720 } as const;
const PASSWORD = 'for the pictures';

const directory = resolve(process.argv[2] ?? 'docs/images');
mkdirSync(directory, { recursive: true });
const site = await Site.open();
try {
  await fill(site);
  const page = await site.visit('#/keys?prefix=config/&key=config/checkout', SIZE);
  await page.getByLabel('User').fill('root');
  await page.getByLabel('Password').fill(PASSWORD);
  await page.getByRole('button', { name: 'Log in' }).click();
  await keyPane(page).getByText('"currency"').waitFor();
  await page.getByRole('option', { name: /search.*image/ }).waitFor();
  await allowEditing(page);
  await page.screenshot({ path: join(directory, 'console-keys.png') });
  await page.goto(`${site.url}#/changes?prefix=config/`);
  await page
    .getByText(/search/)
    .first()
    .waitFor();
  await page.waitForTimeout(1_000);
  await page.screenshot({ path: join(directory, 'console-changes.png') });
  using root = new Etcd({
    endpoints: site.cluster.endpoints,
    auth: { username: 'root', password: PASSWORD },
  });
  await fillShop(root);
  await page.getByRole('switch').uncheck();
  await page.goto(`${site.url}#/keys?prefix=users/&index=email`);
  await page.getByRole('table').waitFor();
  await page.getByText('keys in all').waitFor();
  await page.screenshot({ path: join(directory, 'console-table.png') });
} finally {
  await site.close();
}

/** A small shop, whose configuration two programs have changed. */
async function fill({ etcd, cluster: { endpoints } }: Site): Promise<void> {
  const { auth } = etcd;
  await auth.role('config').create();
  await auth.role('config').grant('Readwrite', { all: true });
  for (const name of ['root', 'deploy', 'autoscaler']) {
    await auth.user(name).create(PASSWORD);
    await auth.user(name).addRole(name === 'root' ? 'root' : 'config');
  }
  await auth.enable();
  const as = (username: string) => new Etcd({ endpoints, auth: { username, password: PASSWORD } });
  using deploy = as('deploy');
  using autoscaler = as('autoscaler');
  const service = (replicas: number, image: string) =>
    JSON.stringify({ image, replicas, currency: 'EUR', features: { guests: true, gifts: false } });
  await deploy.put('config/checkout').value(service(2, 'checkout:1.8'));
  await deploy.put('config/search').value(service(4, 'search:3.1'));
  await deploy.put('config/banner').value('Free delivery until Sunday');
  await deploy.put('config/regions/eu/tax').value('0.19');
  await deploy.put('config/regions/us/tax').value('0.07');
  await autoscaler.put('config/search').value(service(6, 'search:3.1'));
  await deploy.put('config/checkout').value(service(2, 'checkout:1.9'));
  await autoscaler.put('config/checkout').value(service(5, 'checkout:1.9'));
  await deploy.delete().key('config/banner');
  await autoscaler.put('config/search').value(service(3, 'search:3.1'));
}
