import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { notifyReady } from './service.ts';

const programs = mkdtempSync(join(tmpdir(), 'edgetcd-notify-'));
const sent = join(programs, 'sent');
const script = `#!/bin/sh\necho "$NOTIFY_SOCKET $*" > "${sent}"\n`;
writeFileSync(join(programs, 'systemd-notify'), script, { mode: 0o755 });
afterAll(() => rmSync(programs, { recursive: true }));

async function notify(environment: Record<string, string>, isRoot: boolean) {
  writeFileSync(sent, '');
  const lines: string[] = [];
  const line = (text = ''): void => void lines.push(text);
  await notifyReady({ line, warning: line }, { PATH: programs, ...environment }, isRoot);
  return { sent: readFileSync(sent, 'utf8').trim(), log: lines.join('\n') };
}

const unit = { NOTIFY_SOCKET: '@unit', SYSTEMD_EXEC_PID: '7' };

test('reports nothing outside a unit of Type=notify', async () => {
  expect(await notify({}, true)).toEqual({ sent: '', log: '' });
});

test('root reports in the name of the main process', async () => {
  expect(await notify(unit, true)).toEqual({ sent: '@unit --ready --pid=7', log: '' });
});

test('another user reports, and names the setting that systemd then needs', async () => {
  const log = expect.stringContaining('NotifyAccess=all');
  expect(await notify(unit, false)).toEqual({ sent: '@unit --ready', log });
});

test('says how to change the unit if systemd-notify is missing', async () => {
  const { log } = await notify({ ...unit, PATH: join(programs, 'none') }, true);
  expect(log).toContain('change Type=notify to Type=exec');
});
