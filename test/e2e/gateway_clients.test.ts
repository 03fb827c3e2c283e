// @module-tag nightly, because these tests wait for minutes.

import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, test } from 'vitest';
import { Etcd } from '../../src/client/index.ts';
import { isInstalled } from '../support/node/installed.ts';
import { PATHS, serve } from './both_paths.ts';
import { Workshop } from './cluster.ts';

/** Clients of etcd's JSON gateway, as packaged by Debian. */

const PYTHON = '/usr/bin/python3';
const hasClients = isInstalled(PYTHON, '-c', 'import etcd3gw, patroni');
const TIMEOUT_MS = 200_000;

async function outputOf(file: string, ...args: string[]): Promise<string> {
  return (await promisify(execFile)(file, args, { timeout: TIMEOUT_MS })).stdout;
}

describe.skipIf(!hasClients).each(PATHS)('against %s', { timeout: TIMEOUT_MS }, (path) => {
  const workshop = new Workshop();
  let url: URL;
  beforeAll(async () => {
    url = new URL(await serve(workshop, path));
  }, TIMEOUT_MS);
  afterAll(() => workshop.clear());

  test.concurrent.for(['etcd3gw', 'patroni'])(
    'the watch of %s survives a silent minute and a burst of 200 events',
    async (client, { expect }) => {
      const script = join(import.meta.dirname, 'clients', `${client}_watch.py`);
      expect(await outputOf(PYTHON, script, url.port, '60', '200')).toBe('200\n');
    },
  );

  test('patronictl lists its members', async ({ expect }) => {
    using etcd = new Etcd({ endpoints: url.origin });
    const member = { conn_url: 'postgres://127.0.0.1:5432/postgres', state: 'running' };
    await etcd.put('/service/shop/members/pg1', JSON.stringify(member));
    await etcd.put('/service/shop/leader', 'pg1');
    const file = join(workshop.dataDir(), 'patroni.yml');
    writeFileSync(file, `etcd3:\n  host: ${url.host}\n`);
    const listed = await outputOf('patronictl', '-c', file, 'list', 'shop');
    expect(listed).toMatch(/pg1 .* Leader .* running/);
  });
});
