import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Etcd } from '../../src/client/index.ts';
import { SCREENS } from '../../src/console/screens.ts';
import { allowEditing, keyPane, obstacles, PHONE, Site, write } from './site.ts';

let site: Site;

beforeAll(async () => {
  site = await Site.open();
  const { etcd } = site;
  await etcd.put('config/color').value('blue');
  await etcd.put('config/page').value('{"title":"Shop"}');
  await etcd.lease(600).put('sessions/1').value('ann');
});

afterAll(() => site?.close());

describe('the page', () => {
  it.each(SCREENS)('has no serious obstacle on the screen %s', async (screen) => {
    const page = await site.visit(`#/${screen}`);
    await allowEditing(page);
    const read = page.getByText(/^revision|^No member was asked/);
    await read.first().waitFor();
    expect(await obstacles(page)).toEqual([]);
    await page.setViewportSize(PHONE);
    await page.emulateMedia({ colorScheme: 'dark' });
    expect(await obstacles(page)).toEqual([]);
    expect(site.reports).toEqual([]);
  });

  it('says that its URL names no cluster', async () => {
    const page = await site.visit('?cluster=no%20name');
    await page.getByText(/^The URL names no cluster/).waitFor();
  });

  it('says that it has lost its server', async () => {
    const other = await Site.open();
    try {
      await other.etcd.put('a').value('still shown');
      const page = await other.visit('#/keys?key=a');
      await keyPane(page).getByText('still shown').waitFor();
      await allowEditing(page);
      await other.cluster.killEverything();
      await page.getByText('No connection').waitFor();
      expect(await keyPane(page).getByText('still shown').count()).toBe(1);
      await page.getByRole('button', { name: 'Edit' }).click();
      await page.getByText(/could not be loaded/).waitFor();
    } finally {
      await other.close();
    }
  });

  it('can be used by keyboard alone', async () => {
    const page = await site.visit('#/keys');
    await page.getByRole('option', { name: 'config/' }).waitFor();
    await page.getByRole('listbox').focus();
    await page.keyboard.press('ArrowDown');
    await page.keyboard.press('Enter');
    await page.getByRole('option', { name: 'color' }).waitFor();
    await page.getByRole('listbox').focus();
    await page.keyboard.press('Home');
    await page.keyboard.press('Enter');
    await keyPane(page).getByText('blue', { exact: true }).waitFor();
  });

  it('stays live while the cluster sleeps', async () => {
    const page = await site.visit('#/keys?prefix=config/&key=config/color');
    await page.getByText('Created').waitFor();
    const metrics = async (): Promise<string> => {
      return (await fetch(new URL('/metrics', site.url))).text();
    };
    await expect.poll(metrics, { timeout: 30_000 }).toMatch(/^edgetcd_member_awake\{.*\} 0$/m);
    expect(await metrics()).toMatch(/^etcd_debugging_mvcc_watcher_total [1-9]/m);
    await site.etcd.put('config/color').value('after the sleep');
    await keyPane(page).getByText('after the sleep').waitFor();
  });

  it('reads again what has changed while it was hidden', async () => {
    const page = await site.visit('#/keys?prefix=config/&key=config/color');
    await page.getByText('Created').waitFor();
    const turn = (state: string): Promise<unknown> =>
      page.evaluate(`
        Object.defineProperty(document, 'visibilityState', { value: '${state}', configurable: true });
        document.dispatchEvent(new Event('visibilitychange'));`);
    await turn('hidden');
    await site.etcd.put('config/color').value('changed meanwhile');
    expect(await keyPane(page).getByText('changed meanwhile').count()).toBe(0);
    await turn('visible');
    await keyPane(page).getByText('changed meanwhile').waitFor();
  });
});

describe('a cluster with a login', () => {
  it('asks for it, shows what the user may read, and keeps a draft when the login ends', {
    tags: ['nightly'],
  }, async () => {
    const { etcd, cluster } = site;
    await etcd.auth.user('root').create('secret');
    await etcd.auth.user('root').addRole('root');
    await etcd.auth.role('painter').create();
    await etcd.auth.role('painter').grant('Readwrite', { prefix: 'config/' });
    await etcd.auth.user('ann').create('brush');
    await etcd.auth.user('ann').addRole('painter');
    await etcd.auth.enable();
    using root = new Etcd({
      endpoints: cluster.endpoints,
      auth: { username: 'root', password: 'secret' },
    });
    try {
      const page = await site.visit('#/keys');
      const logIn = async (password: string): Promise<void> => {
        await page.getByLabel('User').fill('ann');
        await page.getByLabel('Password').fill(password);
        await page.getByRole('button', { name: 'Log in' }).click();
      };
      await logIn('wrong');
      await page.getByText('The user or the password is wrong.').waitFor();
      await logIn('brush');
      await page.getByRole('link', { name: 'config/' }).click();
      await page.getByRole('option', { name: 'color' }).click();
      await allowEditing(page);
      await page.getByRole('button', { name: 'Edit' }).click();
      await write(page, 'green');
      // A new password ends the tokens of the old one.
      await root.auth.user('ann').setPassword('roller');
      await page.getByRole('button', { name: 'Save' }).click();
      await page.getByText('Your login has ended.').waitFor();
      await logIn('roller');
      await page.getByRole('button', { name: 'Save' }).click();
      await page.getByText('Saved', { exact: true }).waitFor();
      expect(await root.get('config/color')).toBe('green');
      // A dialog that is open must not be in the way of the login.
      await page.getByRole('button', { name: 'Delete folder' }).click();
      await root.auth.user('ann').setPassword('brush');
      const remove = page.getByRole('button', { name: 'Delete', exact: true });
      await remove.click();
      await page.getByText('Your login has ended.').waitFor();
      await logIn('brush');
      await remove.click();
      await page.getByText(/keys deleted$/).waitFor();
    } finally {
      await root.auth.disable();
    }
  });
});
