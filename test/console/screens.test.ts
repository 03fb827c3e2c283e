import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { EtcdKV } from '../../src/client/adapters/kv.ts';
import { collection, records } from '../../src/client/records/index.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { StartedCommand } from '../e2e/cluster.ts';
import { allowEditing, Site } from './site.ts';

const TOKEN = 'the token of the operator of this test';

let site: Site;

beforeAll(async () => {
  site = await Site.open({ EDGETCD_CLUSTERS: 'open', EDGETCD_OPERATOR_TOKEN: TOKEN });
});

afterAll(() => site?.close());

describe('each screen does its work', () => {
  it('Changes: shows the past, and restores a deleted key', async () => {
    const { etcd } = site;
    await etcd.put('plan/a').value('first');
    await etcd.put('plan/a').value('second');
    await etcd.put('plan/b').value('kept');
    await etcd.delete().key('plan/a');
    const page = await site.visit('#/changes?prefix=plan/');
    const rows = page.getByRole('option');
    await rows.nth(3).waitFor();
    expect(await rows.first().textContent()).toContain('plan/a');
    // The revision at which the key got its last value.
    await rows.nth(2).click();
    await page.getByText('second').last().waitFor();
    await allowEditing(page);
    const restore = page.getByRole('button', { name: 'Restore this key' });
    await restore.click();
    const dialog = page.getByRole('dialog');
    await dialog.getByRole('button', { name: 'Restore 1 key' }).click();
    await page.getByText(/^1 key restored/).waitFor();
    expect(await etcd.get('plan/a')).toBe('second');
    expect(await etcd.get('plan/b')).toBe('kept');
    // The key has that value now, so a further restore would write nothing.
    await restore.waitFor({ state: 'hidden' });
    await page.getByRole('button', { name: 'Undo', exact: true }).click();
    await expect.poll(() => etcd.get('plan/a').exists(), { timeout: 20_000 }).toBe(false);
  });

  it('Changes and Keys: name the key of metadata, and the number in an index', async () => {
    const shop = site.etcd.namespace('shop/');
    const orders = collection<{ total: number }>('orders').index('total', (order) => order.total);
    await records(shop).create(orders, 'o7', { total: 25 });
    await new EtcdKV(shop).put('logo', 'a picture', { metadata: { type: 'image/png' } });
    const changes = await site.visit('#/changes?prefix=shop/');
    await changes.getByRole('option', { name: /metadata of ?shop\/logo/ }).click();
    await changes.getByRole('heading', { name: /metadata of ?shop\/logo/ }).waitFor();
    expect(await changes.locator('.hex').count()).toBe(0);
    const keys = await site.visit('#/keys?prefix=shop/orders/by-total/');
    await keys.getByRole('option', { name: /^25 ?\/$/ }).click();
    await keys.getByRole('link', { name: /^25$/ }).waitFor();
  });

  it('Changes: shows the deletions of a restore first, and undoes one revision', async () => {
    const { etcd } = site;
    const order = (id: number) => `orders/${'tenant-0123456789/'.repeat(5)}${id}`;
    await Promise.all(Array.from({ length: 120 }, (_, i) => etcd.put(order(1_000 + i), 'old')));
    const { revision } = await etcd.delete().prefix('orders/');
    for (const id of [1_000, 2_001, 2_002]) await etcd.put(order(id), 'new');
    const open = async (at: number, name: string) => {
      const page = await site.visit(`#/changes?prefix=orders/&rev=${at}`);
      await allowEditing(page);
      await page.getByRole('button', { name }).click();
      await page.getByText('Creates 119 keys').waitFor();
      return page.getByRole('dialog');
    };
    const restore = await open(revision - 1, 'Restore all');
    expect(await restore.innerText()).toMatch(
      /Deletes 2 keys.*…\d+\/2001.*Changes 1 key.*Creates/s,
    );
    const undo = await open(revision, 'Undo this revision');
    expect(await undo.innerText()).toMatch(/Skips 1 key that changed since.*1000/s);
    await undo.getByRole('button', { name: 'Revert 119 keys' }).click();
    await undo.waitFor({ state: 'hidden' });
    expect(await etcd.getAll().prefix('orders/').count()).toBe(122);
    expect(await etcd.get(order(1_000))).toBe('new');
  });

  it('Changes: warns of half a transfer, skips it whole, and leaves a lock alone', async () => {
    const bank = site.etcd.namespace('bank/');
    const set = (value: string, ...names: string[]) =>
      bank
        .txn()
        .then(...names.map((name) => bank.put(name).value(value)))
        .commit();
    const from = (await set('good', 'a', 'b', 'c', 'd')).revision;
    await set('bad', 'a', 'b');
    const lock = await bank.lock('audit').ttl(600).acquire();
    const { revision } = await set('bad', 'c', 'd');
    await set('new', 'a');
    const page = await site.visit(`#/changes?prefix=bank/&from=${from}&rev=${revision}`);
    await allowEditing(page);
    await page.getByRole('button', { name: 'Undo these revisions' }).click();
    const dialog = page.getByRole('dialog');
    await dialog.getByText(`reverted only in part: ${from + 1}.`).waitFor();
    await dialog.getByText('1 key held a place in a lock').waitFor();
    await dialog.getByRole('checkbox').check();
    await dialog.getByRole('button', { name: 'Revert 2 keys' }).click();
    await dialog.waitFor({ state: 'hidden' });
    expect(await bank.getAll().count()).toBe(5);
    await lock.release();
    expect(await bank.getAll().strings()).toEqual({ a: 'new', b: 'bad', c: 'good', d: 'good' });
  });

  it('Changes: tells an expiry from a deletion, and how far an undo reaches', async () => {
    const { etcd } = site;
    const { revision } = await etcd.put('holds/deleted', 'bob', { ttl: 600 });
    await etcd.maintenance.compact(revision);
    await etcd.delete().key('holds/deleted');
    await etcd.put('holds/timed', 'ann', { ttl: 1 });
    await expect.poll(() => etcd.get('holds/timed').exists(), { timeout: 20_000 }).toBe(false);
    const page = await site.visit('#/changes?prefix=holds/');
    await page.getByText('This key expired at its deadline').waitFor();
    await page.getByText(`an undo reaches back to ${revision + 1}`).waitFor();
    expect(await page.getByRole('option', { name: 'expired' }).allInnerTexts()).toEqual([
      expect.stringContaining('holds/timed'),
    ]);
  });

  it('Locks: names the holder and its token, and passes the lock on', async () => {
    const first = await site.etcd.lock('nightly').ttl(600).acquire();
    const second = site.etcd.lock('nightly').ttl(600).acquire();
    const page = await site.visit('#/locks');
    await page.getByRole('option', { name: 'nightly' }).click();
    await page.getByText(String(first.fencingToken), { exact: true }).waitFor();
    await allowEditing(page);
    await page.getByRole('button', { name: 'Revoke', exact: true }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Revoke' }).click();
    const next = await second;
    expect(next.fencingToken).toBeGreaterThan(first.fencingToken);
    await page.getByText(String(next.fencingToken), { exact: true }).waitFor();
    await next.release();
  });

  it('Locks and Keys: read only a short, visible lease again', { tags: ['nightly'] }, async () => {
    const { etcd } = site;
    const call = (TTL: number) => etcd.call('/v3/lease/grant', { TTL });
    const [{ ID: short }, { ID: long }] = await Promise.all([call(60), call(3_600)]);
    await etcd.put('servers/a').value('a').lease(short);
    await etcd.put('servers/b').value('b').lease(long);
    const reads = async () => {
      const calls = /^grpc_server_started_total.*"LeaseTimeToLive".* (\d+)$/m;
      const pages = site.cluster.endpoints.map(async (url) =>
        (await fetch(`${url}/metrics`)).text(),
      );
      return (await Promise.all(pages)).reduce(
        (sum, text) => sum + Number(calls.exec(text)?.[1] ?? 0),
        0,
      );
    };
    const open = async (hash: string) => {
      const page = await site.visit();
      await page.clock.install();
      await page.goto(`${site.url}?again${hash}`);
      await page
        .getByText(/^at least/)
        .first()
        .waitFor();
      return page;
    };
    // Only the clock of the page jumps, so for the page the lease has been renewed.
    for (const hash of ['#/locks?view=leases', '#/keys?key=servers/a']) {
      await etcd.leaseById(short).keepaliveOnce();
      const page = await open(hash);
      const before = await reads();
      await page.clock.fastForward(45_000);
      await expect.poll(reads, { timeout: 20_000 }).toBeGreaterThan(before);
      await page.getByText(/^at least [2-5]\d s$/).waitFor();
      await page.close();
    }
    await etcd.leaseById(short).keepaliveOnce();
    const [ofLong, hidden] = [
      await open('#/keys?key=servers/b'),
      await open('#/keys?key=servers/a'),
    ];
    await hidden.evaluate(`Object.defineProperty(document, 'visibilityState', { value: 'hidden' });
      document.dispatchEvent(new Event('visibilitychange'))`);
    const before = await reads();
    for (const page of [hidden, ofLong]) await page.clock.fastForward(600_000);
    await ofLong.getByText(/^at least 49 min/).waitFor();
    expect(await reads()).toBe(before);
    for (const ID of [short, long]) await etcd.call('/v3/lease/revoke', { ID });
  });

  it('Members: shows each, and moves the leader', async () => {
    const page = await site.visit('#/members');
    const cards = page.getByRole('article');
    await cards.nth(2).waitFor();
    await page.getByText(/ of 2\.1 GB used$/).waitFor();
    const leader = await page.getByRole('article').filter({ hasText: 'leader' }).textContent();
    await allowEditing(page);
    await page.getByRole('button', { name: /lead/i }).first().click();
    await page.getByRole('dialog').locator('button[type=submit]').click();
    await expect
      .poll(() => page.getByRole('article').filter({ hasText: 'leader' }).first().textContent(), {
        timeout: 20_000,
      })
      .not.toBe(leader);
  });

  it('Access: says who may write a key', async () => {
    const { auth } = site.etcd;
    await auth.role('painter').create();
    await auth.role('painter').grant('Readwrite', { prefix: 'config/' });
    await auth.user('ann').create('brush');
    await auth.user('ann').addRole('painter');
    const page = await site.visit('#/access');
    await page.getByLabel('User', { exact: true }).fill('ann');
    await page.getByLabel('Key', { exact: true }).fill('config/color');
    await page.getByText(/^Yes/).waitFor();
    await page.getByLabel('Key', { exact: true }).fill('secret/color');
    await page.getByText(/^No\./).waitFor();
  });

  it('Cost: has the sums, and what keeps the cluster awake', async () => {
    const page = await site.visit('#/cost');
    await page.getByText('A month asleep').waitFor();
    await page.getByText(/awake now|The cluster sleeps/).waitFor();
    await page.getByRole('cell', { name: /Rows written/ }).waitFor();
    await page.getByText(/younger than an hour\./).waitFor();
    await page.getByText(/ of 100,000 rows written/).waitFor();
    await page.getByText(/ of 100,000 requests of the Worker/).waitFor();
    await page.getByText(/^Not counted: .* cache/).waitFor();
    expect(site.reports).toEqual([]);
  });
});

describe('named clusters', () => {
  beforeAll(async () => {
    const roles = { reader: [{ permission: 'Read', all: true }] } as const;
    await site.etcd.clusters.create('room', { roles });
  });

  it('have their size and cost in the list, and count in the bill', async () => {
    const page = await site.visit('#/cost');
    await page.getByText(/^The sums include 1 named cluster/).waitFor();
    await page.getByRole('button', { name: 'default cluster' }).click();
    await page.getByRole('link', { name: /^room .*kB.*this month/ }).waitFor();
  });

  it('show their name and their authentication to the operator', async () => {
    const flags = ['--endpoints', site.cluster.endpoints.join(), '--cluster', 'room'];
    const command = new StartedCommand(['console', ...flags, '--token', TOKEN], {}, 'edgetcd');
    try {
      await command.waitFor(/console\/\S*\n/, 60_000);
      const page = await site.visit(`${must(/http:\S+/.exec(command.output), 'a URL')[0]}#/access`);
      await page.getByText(/^Authentication is on/).waitFor();
      await page.getByRole('banner').getByText('room').waitFor();
    } finally {
      await command.stop('SIGINT');
    }
  });
});
