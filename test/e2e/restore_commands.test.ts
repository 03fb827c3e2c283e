// @module-tag nightly, because restore_in_place.test.ts covers restores.

import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { afterEach, expect, it } from 'vitest';
import { freePort } from '../../src/node/supervisor/ports.ts';
import { memberUrl } from '../../src/node/supervisor/worker_bindings.ts';
import { allowErrors } from '../support/error_logs.ts';
import { call, encode, get, put, scan } from './client.ts';
import { eventually, freeFirstPort, StartedCommand, Workshop } from './cluster.ts';
import { isHealthy } from './real_etcd.ts';

const KEYS = 10_000;
const KEYS_OF_FOLDER = 100;
const OPERATOR = { EDGETCD_OPERATOR_TOKEN: 'the-token-of-the-operator-of-this-cluster' };

const workshop = new Workshop();
let dev: StartedCommand | null = null;
afterEach(async () => {
  await dev?.stop();
  await workshop.clear();
});

/** Each starts three members. @returns the endpoints that a restore needs */
const shapes = {
  'npm start': async (): Promise<readonly string[]> => {
    const options = { dataDir: workshop.dataDir(), port: await freeFirstPort(), env: OPERATOR };
    return (await workshop.launch(options)).endpoints;
  },
  'npm run dev': async (): Promise<readonly string[]> => {
    const port = await freePort();
    const variables = Object.entries({ ...OPERATOR, ALLOW_NONE_AUTHENTICATION: 'yes' });
    const flags = [
      ...['--port', `${port}`, '--inspector-port', '0', '--persist-to', workshop.dataDir()],
      ...variables.flatMap(([name, value]) => ['--var', `${name}:${value}`]),
    ];
    dev = new StartedCommand(flags, { WRANGLER_SEND_METRICS: 'false' }, 'dev');
    await dev.waitFor(/Ready on/, 60_000);
    await eventually('the members serve', 30_000, () => isHealthy(memberUrl(port)));
    return [memberUrl(port)];
  },
};

/**
 * Most values are small, many are about as large as those with rows of their own, a few are huge.
 */
function valueAt(i: number): string {
  const sizes = [0, 1, 20, 100, 300, 880, 900, 1_100];
  const bytes = i % 5_000 === 7 ? 1_000_000 : i % 500 === 9 ? 70_000 : (sizes[i % 8] ?? 0);
  return ''.padEnd(bytes, `${i};`);
}

const folders = Array.from({ length: KEYS / KEYS_OF_FOLDER }, (_, i) => i);

async function fill(url: string): Promise<void> {
  for (const folder of folders) {
    const success = Array.from({ length: KEYS_OF_FOLDER }, (_, at) => {
      const i = folder * KEYS_OF_FOLDER + at;
      return { request_put: { key: encode(`k/${folder}/${i}`), value: encode(valueAt(i)) } };
    });
    await call(url, '/v3/kv/txn', { success }, 30_000);
  }
}

/** The number of keys, and a hash of them with their values, revisions and versions. */
async function readAll(url: string): Promise<{ count: number; hash: string }> {
  const hash = createHash('sha256');
  let count = 0;
  for (let digit = 0; digit < 10; digit++) {
    const { kvs } = await scan(url, `k/${digit}`);
    count += kvs.length;
    hash.update(JSON.stringify(kvs));
  }
  return { count, hash: hash.digest('hex') };
}

async function run(command: string, ...flags: string[]): Promise<void> {
  const program = new StartedCommand(flags, OPERATOR, command);
  expect(await program.exited, program.output).toBe(0);
}

it.each(Object.entries(shapes))(
  'under `%s`, the commands of the manual bring 10,000 deleted keys of mixed sizes back',
  async (_, start) => {
    // Wrangler reports the restart that ends a restore.
    allowErrors(/Uncaught Error: the member is being restored/);
    const endpoints = await start();
    const [url = ''] = endpoints;
    await fill(url);
    const written = await readAll(url);
    expect(written.count).toBe(KEYS);
    const file = join(workshop.dataDir(), 'backup.db');
    await run('snapshot', '--endpoint', url, file);
    const all = { key: encode('k/'), range_end: encode('k0') };
    const { deleted } = await call(url, '/v3/kv/deleterange', all, 30_000);
    expect(deleted).toBe(`${KEYS}`);

    await run('restore', '--endpoint', endpoints.join(), '--snapshot', file);
    for (const endpoint of endpoints) expect(await readAll(endpoint)).toEqual(written);
    await put(url, 'later', 'yes');
    expect(await get(url, 'later')).toBe('yes');
  },
  300_000,
);
