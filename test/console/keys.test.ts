import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { EtcdKV } from '../../src/client/adapters/kv.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { runHere } from '../support/cli/run.ts';
import { POLL } from '../support/polls.ts';
import { allowEditing, keyPane, Site, write } from './site.ts';

let site: Site;

beforeAll(async () => {
  site = await Site.open();
});

afterAll(() => site?.close());

describe('keys', () => {
  it('shows the beginning of each value, and warns before it saves broken JSON', async () => {
    const { revision } = await site.etcd.put('flags/banner').json({ on: true });
    const page = await site.visit('#/keys?prefix=flags/&key=flags/banner');
    await page.getByRole('option', { name: `banner {"on":true} rev ${revision}` }).waitFor();
    await allowEditing(page);
    await page.getByRole('button', { name: 'Edit' }).click();
    await write(page, '{"on":yes}');
    await page.getByText(/not valid JSON/).waitFor();
    await page.getByRole('button', { name: 'Save anyway' }).waitFor();
    await write(page, '{"on":false}');
    await page.getByRole('button', { name: 'Save', exact: true }).click();
    await page.getByRole('option', { name: '{"on":false}' }).waitFor();
  });

  it("shows an adapter's key once, with its metadata and its deadline", async () => {
    const kv = new EtcdKV(site.etcd.namespace('sessions/'));
    await kv.put('ann', 'cart', { expirationTtl: 3_000, metadata: { plan: 'pro' } });
    const before = await kv.list();
    const page = await site.visit('#/keys?prefix=sessions/&key=sessions/ann');
    await page.getByText('1 entry, 1 key in all').waitFor();
    await keyPane(page).getByText('{"plan":"pro"}').waitFor();
    await keyPane(page)
      .getByText(/, in \d+ min/)
      .waitFor();
    await allowEditing(page);
    await page.getByRole('button', { name: 'Delete the key' }).click();
    await page.getByText('No keys here').waitFor();
    await page.getByRole('button', { name: 'Undo' }).click();
    await page.getByText('1 key as before').waitFor();
    expect(await kv.list()).toEqual(before);
  });

  it('lets the user type over highlighted text without an inline style', async () => {
    await site.etcd.put('typing/a').value('{"a":[1]}');
    const page = await site.visit('#/keys?prefix=typing/&key=typing/a');
    await allowEditing(page);
    await page.getByRole('button', { name: 'Edit' }).click();
    const content = page.locator('.cm-content[contenteditable="true"]');
    const typeOver = async (highlight: string, text: string) => {
      await content.press('Home');
      await content.locator(highlight).first().waitFor();
      // In one task, because the editor removes the highlight as soon as it sees a selection.
      await page.evaluate(`document.execCommand('selectAll');
        document.execCommand('insertText', false, '${text}')`);
      await expect.poll(() => content.textContent(), POLL).toBe(text);
    };
    await typeOver('.cm-matchingBracket', '{]');
    await typeOver('.cm-nonmatchingBracket', 'mine');
    await site.etcd.put('typing/a').value('other');
    await page.getByRole('button', { name: 'Show both' }).click();
    await typeOver('.cm-changedText', 'both');
    expect(site.reports).toEqual([]);
  });

  it('imports a file after the user has said how to read it, and can undo that', async () => {
    const page = await site.visit('#/keys?prefix=shop/');
    await allowEditing(page);
    const buffer = Buffer.from('\ufeffdb:\r\n  version: 1.10\r\n', 'utf16le');
    await page.locator('[type=file]').setInputFiles({ name: 'a.yaml', mimeType: '', buffer });
    const dialog = page.getByRole('dialog');
    await dialog.getByRole('button', { name: /a key for each inner value/ }).click();
    await dialog.getByTitle('shop/db/version').waitFor();
    await dialog.getByRole('button', { name: 'Import' }).click();
    await page.getByText('1 key written', { exact: true }).waitFor();
    expect(await site.etcd.get('shop/db/version')).toBe('1.10');
    await page.getByRole('button', { name: 'Undo' }).click();
    await page.getByText('1 key as before').waitFor();
    expect(await site.etcd.get('shop/db/version')).toBeNull();
  });

  it('does not propose the folder as the prefix of keys that have it already', async () => {
    const page = await site.visit('#/keys?prefix=shop/');
    await allowEditing(page);
    const buffer = Buffer.from('{"key":"shop/pool","value":"10"}\n');
    await page.locator('[type=file]').setInputFiles({ name: 'keys.jsonl', mimeType: '', buffer });
    const dialog = page.getByRole('dialog');
    await dialog.getByTitle('shop/pool', { exact: true }).waitFor();
    expect(await dialog.getByRole('checkbox').isChecked()).toBe(false);
    await dialog.getByRole('checkbox').check();
    await dialog.getByTitle('shop/shop/pool').waitFor();
  });

  it('shows folders and values, and what others change, by itself', async () => {
    const { etcd } = site;
    await etcd.put('config/color').value('blue');
    const page = await site.visit('#/keys');
    await page.getByRole('option', { name: 'config/' }).click();
    await page.getByRole('option', { name: 'color' }).click();
    await keyPane(page).getByText('blue', { exact: true }).waitFor();
    await etcd.put('config/color').value('green');
    await keyPane(page).getByText('green', { exact: true }).waitFor();
    await etcd.put('config/app/name').value('shop');
    await page.getByRole('option', { name: 'app/' }).waitFor();
    await etcd.delete().key('config/app/name');
    await page.getByRole('option', { name: 'app/' }).waitFor({ state: 'detached' });
  });

  it('shows both versions when two people edit a key, and loses neither', async () => {
    const { etcd } = site;
    await etcd.put('shared/text').value('old');
    const page = await site.visit('#/keys?prefix=shared/&key=shared/text');
    await keyPane(page).getByText('old', { exact: true }).waitFor();
    expect(await page.getByRole('button', { name: 'Edit' }).count()).toBe(0);
    await allowEditing(page);
    await page.getByRole('button', { name: 'Edit' }).click();
    await write(page, 'mine');
    await etcd.put('shared/text').value('theirs');
    await page.getByRole('button', { name: 'Show both' }).click();
    await keyPane(page).getByText('theirs', { exact: true }).waitFor();
    expect(await etcd.get('shared/text')).toBe('theirs');
    await write(page, 'theirs and mine');
    await page.keyboard.press('Control+s');
    await page.getByText('Saved', { exact: true }).waitFor();
    expect(await etcd.get('shared/text')).toBe('theirs and mine');
  });

  it('keeps a draft while the user looks at another key', async () => {
    const { etcd } = site;
    await etcd.put('drafts/a').value('1');
    await etcd.put('drafts/b').value('2');
    const page = await site.visit('#/keys?prefix=drafts/&key=drafts/a');
    await allowEditing(page);
    await page.getByRole('button', { name: 'Edit' }).click();
    await write(page, 'not saved yet');
    await page.getByRole('option', { name: 'b' }).click();
    await keyPane(page).getByText('2', { exact: true }).first().waitFor();
    await page.getByRole('option', { name: 'a' }).click();
    await page.getByText('not saved yet').waitFor();
    expect(await etcd.get('drafts/a')).toBe('1');
  });

  it('leads from one found key to the next', async () => {
    const { etcd } = site;
    await etcd.put('services/a/port').value('needle 1');
    await etcd.put('services/b/port').value('needle 2');
    const page = await site.visit('#/keys?prefix=services/');
    await page.getByRole('searchbox').fill('needle');
    await page.keyboard.press('Enter');
    await page.getByRole('option', { name: 'a/port' }).click();
    await page.getByText('needle 1').waitFor();
    await page.getByRole('option', { name: 'b/port' }).click();
    await page.getByText('needle 2').waitFor();
    await page.getByRole('link', { name: 'Folder', exact: true }).click();
    await page.getByRole('option', { name: /^port/ }).waitFor();
    expect(await page.getByRole('searchbox').inputValue()).toBe('');
    await page.goBack();
    await page.getByRole('option', { name: 'a/port' }).waitFor();
  });

  it('keeps the focus where the keyboard can go on', async () => {
    const { etcd } = site;
    await etcd.put('focus/list/a').value('{"a":[1]}');
    const page = await site.visit('#/keys?prefix=focus/');
    await allowEditing(page);
    const focused = page.locator(':focus');
    await page.getByRole('option', { name: 'list/' }).click();
    await page.getByRole('option', { name: /^a/ }).waitFor();
    await page.keyboard.press('ArrowDown');
    await page.keyboard.press('Enter');
    await page.getByRole('button', { name: 'Edit' }).press('Enter');
    await page.locator('.cm-content').waitFor();
    await page.getByRole('button', { name: 'Indent JSON' }).press('Enter');
    await page.keyboard.press('Control+s');
    await page.getByText('Saved', { exact: true }).waitFor();
    expect(await etcd.get('focus/list/a')).toBe('{\n  "a": [\n    1\n  ]\n}');
    expect(await focused.textContent()).toContain('Edit');
    await page.getByRole('button', { name: 'New key' }).press('Enter');
    await page.getByRole('button', { name: 'Cancel' }).press('Enter');
    expect(await focused.getAttribute('title')).toBe('New key');
  });

  it('deletes a folder and brings it back', async () => {
    const { etcd } = site;
    for (let i = 0; i < 128; i++) await etcd.put(`trash/${i}`).value(`value ${i}`);
    const page = await site.visit('#/keys?prefix=trash/');
    await allowEditing(page);
    await page.getByRole('button', { name: 'Delete folder' }).click();
    const dialog = page.getByRole('dialog');
    await dialog.getByText('128 keys').waitFor();
    await dialog.getByRole('button', { name: 'Delete' }).click();
    await page.getByText('128 keys deleted').waitFor();
    expect(await etcd.getAll().prefix('trash/').count()).toBe(0);
    await page.getByRole('button', { name: 'Undo' }).click();
    await page.getByText('128 keys restored').waitFor();
    expect(await etcd.get('trash/127')).toBe('value 127');
    expect(await etcd.getAll().prefix('trash/').count()).toBe(128);
  });

  it('sends the user to the command for an undo of several transactions', async () => {
    const { etcd } = site;
    await Promise.all(Array.from({ length: 300 }, (_, i) => etcd.put(`heap/${i}`, 'v')));
    const page = await site.visit('#/keys?prefix=heap/');
    await allowEditing(page);
    await page.getByRole('button', { name: 'Delete folder' }).click();
    const dialog = page.getByRole('dialog');
    await dialog.getByRole('button', { name: 'Delete' }).click();
    await page.getByRole('button', { name: 'Undo' }).click();
    await page.getByRole('button', { name: 'Undo this revision' }).click();
    const command = await dialog.getByText(/^npx edgetcd undo/).innerText();
    expect(await dialog.getByRole('button', { name: 'Revert' }).count()).toBe(0);
    expect(await etcd.getAll().prefix('heap/').count()).toBe(0);
    expect((await runHere(command.split(' ').slice(2))).code).toBe(0);
    expect(await etcd.getAll().prefix('heap/').count()).toBe(300);
  });

  it('keeps metadata and deadline through an edit and its undo', async () => {
    const kv = new EtcdKV(site.etcd.namespace('users/'));
    await kv.put('ann', 'one', { expirationTtl: 3_000, metadata: { plan: 'pro' } });
    const before = await kv.list();
    const page = await site.visit('#/keys?prefix=users/&key=users/ann');
    await allowEditing(page);
    await page.getByRole('button', { name: 'Edit' }).click();
    await write(page, 'two');
    await page.getByRole('button', { name: 'Save', exact: true }).click();
    await page.getByText('Saved', { exact: true }).waitFor();
    expect([await kv.get('ann'), await kv.list()]).toEqual(['two', before]);
    await page.getByRole('button', { name: 'Undo' }).click();
    await page.getByText('1 key as before').waitFor();
    expect([await kv.get('ann'), await kv.list()]).toEqual(['one', before]);
  });

  it('creates a key, and refuses if somebody else was first', async () => {
    const page = await site.visit('#/keys?prefix=new/');
    await allowEditing(page);
    await page.getByRole('button', { name: 'New key' }).click();
    await page.getByRole('textbox', { name: 'Name' }).fill('key');
    await page.getByRole('button', { name: 'Write its value' }).click();
    await write(page, 'mine');
    await site.etcd.put('new/key').value('first');
    await page.getByText(/Somebody has changed this key/).waitFor();
    expect(await page.getByRole('button', { name: 'Save' }).isDisabled()).toBe(true);
    expect(await site.etcd.get('new/key')).toBe('first');
  });
});

describe('hostile keys and values', () => {
  /** Values, and how the page shows them. */
  const values = [
    ['<img src=x onerror="window.ran=1"><script>window.ran=1</script>', '<img src=x'],
    ['javascript:window.ran=1', 'javascript:window'],
    ['=HYPERLINK("http://127.0.0.1:1/","a")', '=HYPERLINK("http'],
    ['\u001b]0;title\u0007\u001b[31mred', '\\u001b'],
    ['\u202egnp.exe', '\\u202e'],
    ['["</script><script>window.ran=1</script>"]', '</script><script>'],
  ] as const;

  it('are shown as text, and never run', async () => {
    for (const [i, [value]] of values.entries()) {
      // A slash would begin a folder.
      await site.etcd.put(`hostile/${i}${value.replaceAll('/', '')}`).value(value);
    }
    const page = await site.visit('#/keys?prefix=hostile/');
    const rows = page.getByRole('option');
    await rows.nth(values.length - 1).waitFor();
    for (const [i, [, visible]] of values.entries()) {
      await rows.nth(i).click();
      const shown = page.locator('.value');
      await shown.getByText(visible).first().waitFor();
      expect(await shown.locator('img, script, a').count()).toBe(0);
    }
    expect(await page.evaluate('window.ran')).toBeUndefined();
  });

  it('that are no text are shown in hexadecimal digits, and cannot be edited as text', async () => {
    const key = Uint8Array.of(0xff, 0x00, 0x80);
    await site.etcd.put(key).value(Uint8Array.of(0xde, 0xad, 0xbe, 0xef));
    const page = await site.visit('#/keys');
    await allowEditing(page);
    await page.getByRole('option', { name: '0xff0080' }).click();
    await page.getByText(/de ad be ef/).waitFor();
    expect(await page.getByRole('button', { name: 'Edit' }).count()).toBe(0);
    await page.getByRole('button', { name: 'Delete the key' }).waitFor();
  });

  it('cause no report of the content security policy', () => {
    expect(site.reports).toEqual([]);
  });
});

describe('large stores', () => {
  it('scroll through 100,000 keys in one folder at once', {
    tags: ['nightly'],
    timeout: 240_000,
  }, async () => {
    for (let i = 0; i < 100_000; i += 1_000) {
      await Promise.all(Array.from({ length: 10 }, (_, j) => putMany(i + 100 * j, 100)));
    }
    const page = await site.visit('#/keys?prefix=many/');
    await page.getByRole('button', { name: 'Read more' }).click();
    await page.getByText('100,000 entries, 100,000 keys in all').waitFor({ timeout: 60_000 });
    await page.getByRole('listbox').focus();
    await page.keyboard.press('End');
    await page.getByRole('option', { name: '099999' }).waitFor();
    expect(await page.getByRole('option').count()).toBeLessThan(100);
    await page.keyboard.press('Enter');
    await keyPane(page).getByText('x', { exact: true }).waitFor();
  });

  it('show the beginning of a value of 1 MB', async () => {
    await site.etcd.put('large').value(`begin ${'0123456789'.repeat(100_000)}`);
    const page = await site.visit('#/keys?key=large');
    await page.getByText(/^This is the beginning of 976\.6 KiB/).waitFor();
  });
});

async function putMany(from: number, count: number): Promise<void> {
  const success = Array.from({ length: count }, (_, i) => {
    const key = utf8(`many/${String(from + i).padStart(6, '0')}`);
    return { requestPut: { key, value: utf8('x') } };
  });
  await site.etcd.call('/v3/kv/txn', { success });
}
