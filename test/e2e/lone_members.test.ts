import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { bundleWorker } from '../../src/node/supervisor/bundle.ts';
import { DATABASES } from '../../src/node/supervisor/data_directory.ts';
import { freePort, HOST } from '../../src/node/supervisor/ports.ts';
import { startWorkerd, type WorkerdProcess } from '../../src/node/supervisor/workerd.ts';

const library = fileURLToPath(new URL('../../src/index.ts', import.meta.url));

/** An app that chooses the cluster of each request itself: by the first part of the path. */
const ENTRY = `
import { createGateway, EtcdMember } from './worker.js';
export { EtcdMember };
const gateway = createGateway();
export default {
  fetch(request, env) {
    const [, name, path] = /^https?:..[^/]+.([^/]+)(.+)$/.exec(request.url);
    const inside = new Request('http://edge.example' + path, request);
    return gateway.fetch(inside, env, { cluster: name });
  },
};
`;

const PAGE_BYTES = 4_096;

describe('named clusters of an embedding Worker', () => {
  const persistPath = mkdtempSync(join(tmpdir(), 'edgetcd-'));
  let running: WorkerdProcess;
  let port = 0;

  beforeAll(async () => {
    port = await freePort();
    running = await startWorkerd({
      script: await bundleWorker(library),
      entry: ENTRY,
      bindings: {
        ALLOW_NONE_AUTHENTICATION: 'yes',
        EDGETCD_FEATURE_DELAY: '0',
        EDGETCD_ACCESS_LOG: 'off',
        ETCD_INITIAL_CLUSTER: 'm1=do://m1',
        ETCD_LOG_LEVEL: 'error',
      },
      persistPath,
      listeners: [{ host: HOST, port }],
      onLine: (_, line) => console.log(line),
    });
  });

  afterAll(async () => {
    await running.stop();
    rmSync(persistPath, { recursive: true, force: true });
  });

  const post = async (name: string, path: string, body: object) => {
    const init = { method: 'POST', body: JSON.stringify(body) };
    const response = await fetch(`http://${HOST}:${port}/${name}${path}`, init);
    return { status: response.status, json: (await response.json()) as Record<string, unknown> };
  };

  it('serve the first request to each, and need few pages', async () => {
    const names = Array.from({ length: 20 }, (_, i) => `room-${i}`);
    const put = { key_utf8: 'name', value_utf8: 'x' };
    const puts = await Promise.all(names.map((name) => post(name, '/v3/kv/put', put)));
    expect(puts.map(({ status }) => status)).toEqual(names.map(() => 200));
    const read = await post('room-7', '/v3/kv/range', { key_utf8: 'name' });
    expect(read.json).toMatchObject({ count: '1', header: { revision: '2' } });

    const files = readdirSync(join(persistPath, DATABASES));
    const databases = files.filter((name) => /^(?!metadata).*\.sqlite$/.test(name));
    // And the directory, and the record of the deployment.
    expect(databases).toHaveLength(names.length + 2);
    for (const name of databases) {
      expect(statSync(join(persistPath, DATABASES, name)).size).toBeLessThanOrEqual(8 * PAGE_BYTES);
    }
  });
});
