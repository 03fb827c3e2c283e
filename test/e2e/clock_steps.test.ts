import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { must } from '../../src/shared/lib/assert.ts';
import { call, encode } from './client.ts';
import { freeFirstPort, Workshop } from './cluster.ts';

const workshop = new Workshop();
afterEach(() => workshop.clear());

test('the supervisor restarts its member when the clock is set back', async () => {
  const [dataDir, own] = [workshop.dataDir(), workshop.dataDir()];
  const [preload, step] = [join(own, 'clock.cjs'), join(own, 'step')];
  const isBack = `require('node:fs').existsSync(${JSON.stringify(step)})`;
  writeFileSync(preload, `const { now } = Date; Date.now = () => now() - (${isBack} ? 6e5 : 0);`);
  const env = { NODE_OPTIONS: `--require ${JSON.stringify(preload)}` };
  const options = { dataDir, port: await freeFirstPort(1), size: 1, flags: ['--no-restart'], env };
  const cluster = await workshop.launch(options);
  const [url, key] = [must(cluster.endpoints[0], 'a URL'), encode('kept')];
  await call(url, '/v3/kv/put', { key }, 10_000);
  const pid = cluster.memberPid('m1');
  writeFileSync(step, '');
  await cluster.waitFor(/set back by 600 s.*m1 \(pid \d+\) is back/s, 30_000);
  expect(cluster.memberPid('m1')).not.toBe(pid);
  expect(await call(url, '/v3/kv/range', { key }, 10_000)).toMatchObject({ count: '1' });
});
