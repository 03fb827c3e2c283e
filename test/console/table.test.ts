import type { Locator, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, it, onTestFinished } from 'vitest';
import { records } from '../../src/client/records/index.ts';
import { blocksOf, read } from '../manual/markdown.ts';
import { POLL } from '../support/polls.ts';
import { fillShop, users } from './shop.ts';
import { allowEditing, keyPane, obstacles, PHONE, Site, write } from './site.ts';

let site: Site;

beforeAll(async () => {
  site = await Site.open();
  await fillShop(site.etcd);
});

afterEach(() => expect(site.reports).toEqual([]));

afterAll(() => site?.close());

async function visit(hash: string): Promise<Page> {
  const page = await site.visit(hash);
  onTestFinished(() => page.close());
  return page;
}

const expectRows = (page: Page, names: string[]) =>
  expect.poll(() => page.getByRole('rowheader').allTextContents(), POLL).toEqual(names);
const cell = (page: Page, name: string | RegExp) => page.getByRole('cell', { name, exact: true });
const ordersFrom = (first: number, length: number) =>
  Array.from({ length }, (_, i) => `o${first + i}`);

async function expectNoObstacles(page: Page): Promise<void> {
  expect(await obstacles(page, { withMinor: true })).toEqual([]);
  await page.setViewportSize(PHONE);
  await page.emulateMedia({ colorScheme: 'dark' });
  expect(await obstacles(page, { withMinor: true })).toEqual([]);
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(PHONE.width);
}

it('finds a user by email, at a URL, and opens the record by a click', async () => {
  const page = await visit('#/keys');
  await page.getByRole('option', { name: 'users/' }).click();
  await page.getByText('18 rows').waitFor();
  expect((await page.getByRole('columnheader').allTextContents()).join()).toBe(
    'id,email,plan,spent,verified,tags,expires',
  );
  await page.getByRole('combobox', { name: 'Index' }).selectOption('email');
  await page.getByLabel('First part').fill('chen@example.com');
  await page.keyboard.press('Enter');
  await expectRows(page, ['u102']);
  await page.reload();
  await expectRows(page, ['u102']);
  await expectNoObstacles(page);
  await cell(page, 'pro').click();
  await keyPane(page).getByText('"chen@example.com"').waitFor();
});

it('pages through orders by date, by keyboard alone', async () => {
  const page = await visit('#/keys?prefix=orders/');
  const press = async (...keys: string[]) => {
    for (const key of keys) await page.keyboard.press(key);
  };
  await page.getByRole('combobox').press('End');
  await page.getByRole('rowheader', { name: 'o219' }).waitFor();
  await press('Tab', 'Tab', 'Enter');
  await expectRows(page, ordersFrom(100, 50));
  await press('Tab', 'Tab', 'Tab', 'Tab', 'Enter');
  await expectRows(page, ordersFrom(150, 50));
  await press('Enter');
  await expectRows(page, ordersFrom(200, 20));
  await press('Shift+Tab', 'Enter');
  await expectRows(page, ordersFrom(150, 50));
  await press('Shift+Tab', 'Shift+Tab', 'End', 'ArrowUp', 'Enter');
  await keyPane(page).getByRole('heading', { name: 'orders/id/o198' }).waitFor();
  await press('Tab', 'Enter');
  await expect.poll(() => page.locator(':focus').textContent(), POLL).toBe('o198');
});

it("lets the cluster sleep, and shows another client's writes", async () => {
  const db = records(site.etcd);
  await db.create(users, 'v1', { email: 'v1', plan: 'trial' });
  const page = await visit('#/keys?prefix=users/&index=plan&equal=trial');
  await expectRows(page, ['v1']);
  const metrics = async () => (await fetch(new URL('/metrics', site.url))).text();
  await expect.poll(metrics, { timeout: 30_000 }).toMatch(/^edgetcd_member_awake\{.*\} 0$/m);
  await db.update(users, 'v1', (old) => old && { ...old, spent: 77 });
  await cell(page, '77').waitFor();
  await db.create(users, 'v2', { email: 'v2', plan: 'trial' });
  await db.delete(users, 'v1');
  await expectRows(page, ['v2']);
});

it('shows 60 fields, mixed shapes, 1 MB and HTML, all as text', async () => {
  const html = '<img src=x onerror="window.ran=1">';
  const odd = site.etcd.namespace('odd/');
  await odd.put(html).json({ [html]: html, '': '\u202egnp.exe' });
  await odd.put('bytes', Uint8Array.of(0xff, 0xfe));
  await odd.put('large').json({ body: 'x'.repeat(1_000_000) });
  await odd.put('list', '[1,2]', { ttl: 7_200 });
  await odd.put('text', 'plain words');
  await odd
    .put('wide')
    .json(Object.fromEntries(Array.from({ length: 60 }, (_, i) => [`f${i}`, i])));
  const page = await visit('#/keys?prefix=odd/');
  await expectRows(page, [html, 'bytes', 'large', 'list', 'text', 'wide']);
  for (const text of [
    html,
    /^\\u202e/,
    '2 bytes, not text',
    /^x{200}…$/,
    '[1,2]',
    'in 2 hours',
    '59',
  ]) {
    await cell(page, text).waitFor();
  }
  await page.getByRole('columnheader', { name: html }).waitFor();
  expect(await cell(page, 'plain words').getAttribute('colspan')).toBe('63');
  expect(await page.locator('main img').count()).toBe(0);
  await expectNoObstacles(page);
});

it('shows an index key as its value, with a link to its record, even if that is missing', async () => {
  await site.etcd.put('users/by-tag/=read later !/gone', 'gone');
  const page = await visit('#/keys?prefix=users/by-tag/');
  await page.getByRole('option', { name: /^read later ?\/$/ }).click();
  await expectRows(page, ['gone']);
  await cell(page, 'There is no such record').click();
  await keyPane(page).getByRole('link', { name: 'users/id/gone' }).click();
  await page.getByText('There is no such key.').waitFor();
});

it('shows a record before its index keys in Changes', async () => {
  await records(site.etcd).create(users, 'w1', { email: 'w1', tags: ['a', 'b'] });
  const page = await visit('#/changes?prefix=users/');
  await page.getByRole('heading', { name: 'users/id/w1' }).waitFor();
  expect(await page.getByRole('option').first().textContent()).toContain('users/id/w1');
});

it("warns before an edit of an indexed record, with the manual's example", async () => {
  const page = await visit('#/keys?key=users/id/u101');
  await allowEditing(page);
  await page.getByRole('button', { name: 'Edit' }).click();
  await write(page, '{"email":"corrected"}');
  const warning = page.getByRole('alert');
  expect(await warning.allInnerTexts()).toEqual([expect.stringContaining('(email, plan, tag)')]);
  await warning.getByText('How to run reindex').click();
  const example = blocksOf(read('docs/guide/records.md')).find(({ code }) =>
    code.startsWith('// repair.ts'),
  );
  expect(await warning.locator('pre').innerText()).toBe(example?.code.trim());
  await expectNoObstacles(page);
  await page.getByRole('button', { name: 'Save' }).click();
  await page.getByText('Saved', { exact: true }).waitFor();
});

it('warns before it deletes an indexed record, or a folder of them', async () => {
  const page = await visit('#/keys?key=users/id/u103');
  const dialog = page.getByRole('dialog');
  const warning = dialog.getByRole('alert').getByText('(email, plan, tag)');
  await allowEditing(page);
  await page.getByRole('button', { name: 'Delete folder' }).click();
  await warning.waitFor();
  await dialog.getByRole('button', { name: 'Cancel' }).click();
  await page.getByRole('button', { name: 'Delete the key' }).click();
  await warning.waitFor();
  await expectNoObstacles(page);
  expect(await site.etcd.get('users/id/u103')).not.toBeNull();
  await dialog.getByRole('button', { name: 'Delete' }).click();
  await page.getByText('There is no such key.').waitFor();
  // The folder of the whole collection takes the index keys along.
  await page.goto(`${site.url}#/keys?prefix=users/`);
  await page.getByRole('option', { name: 'by-email/' }).waitFor();
  await page.getByRole('button', { name: 'Delete folder' }).click();
  await dialog.getByRole('button', { name: 'Delete' }).click({ trial: true });
  expect(await dialog.getByRole('alert').count()).toBe(0);
});

it('warns before it imports an indexed record', async () => {
  const page = await visit('#/keys');
  const dialog = page.getByRole('dialog');
  await allowEditing(page);
  const warningsFor = async (keys: Record<string, string>): Promise<string[]> => {
    const buffer = Buffer.from(JSON.stringify(keys));
    await page.locator('[type=file]').setInputFiles({ name: 'a.json', mimeType: '', buffer });
    await dialog.getByRole('button', { name: 'Import' }).click({ trial: true });
    const warnings = await dialog.getByRole('alert').allInnerTexts();
    await dialog.getByRole('button', { name: 'Cancel' }).click();
    return warnings;
  };
  const plain = { 'a/b': '1', 'notes/id/1': '1' };
  expect(await warningsFor(plain)).toEqual([]);
  expect(await warningsFor({ ...plain, 'users/id/new': '1' })).toEqual([
    expect.stringContaining('users/ (email, plan, tag)'),
  ]);
});

it('shows eleven entries of a long list on a phone, and gives a table what a short one leaves', async () => {
  const keys = Array.from({ length: 14 }, (_, i) => [`both/f${i}/a`, `both/k${i}`]).flat();
  await Promise.all(keys.map((key) => site.etcd.put(key, '1')));
  const page = await visit('#/keys?prefix=both/');
  await page.setViewportSize(PHONE);
  const isInView = (locator: Locator): Promise<boolean> =>
    locator.evaluate((element) => {
      const { x, y, width, height } = element.getBoundingClientRect();
      return element.contains(
        element.ownerDocument.elementFromPoint(x + width / 2, y + height / 2),
      );
    });
  await page.getByText('14 rows').waitFor();
  expect(await isInView(page.getByRole('option').nth(10))).toBe(true);
  expect(await isInView(page.getByRole('heading', { name: 'both/' }))).toBe(true);
  await page.goto(`${site.url}#/keys?prefix=orders/`);
  await page.getByText('3 entries').waitFor();
  expect(await isInView(page.getByRole('rowheader', { name: 'o107' }))).toBe(true);
  expect(await isInView(page.getByText('50 rows'))).toBe(true);
});

// It is the last test, because it leaves authentication on.
it('shows a user with one prefix what that user may read', async () => {
  const { auth } = site.etcd;
  await auth.role('reader').create();
  for (const prefix of ['orders/id/', 'users/by-email/'])
    await auth.role('reader').grant('Read', { prefix });
  for (const name of ['root', 'reader']) {
    await auth.user(name).create('secret');
    await auth.user(name).addRole(name);
  }
  await auth.enable();
  const page = await visit('#/keys?prefix=orders/');
  await page.getByLabel('User').fill('reader');
  await page.getByLabel('Password').fill('secret');
  await page.getByRole('button', { name: 'Log in' }).click();
  await page.getByRole('link', { name: 'orders/id/' }).click();
  await expectRows(page, ordersFrom(100, 50));
  expect(await page.getByRole('combobox').or(page.getByRole('alert')).count()).toBe(0);
  await page.goto(`${site.url}#/keys?prefix=users/by-email/`);
  await page.getByLabel('First part').fill('ann@example.com');
  await page.keyboard.press('Enter');
  await expectRows(page, ['u100']);
  await cell(page, 'You may not read this record').waitFor();
  expect(await page.getByRole('alert').count()).toBe(0);
});
