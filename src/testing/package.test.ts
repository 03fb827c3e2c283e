import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { expect, it } from 'vitest';
import { buildPackage } from '../../test/support/testing/build.ts';

const path = await buildPackage(true);

it('the module for tests imports only the client', () => {
  const code = readFileSync(path, 'utf8');
  const imports = [...code.matchAll(/\bimport ?[\w*{][^"'()]* ?from ?["']([^"']+)/g)];
  expect(imports.map(([, target]) => target)).toEqual(['../client/index.js']);
  expect(code).not.toMatch(/["'](node|cloudflare):/);
});

it('a cluster runs in plain Node, and lets a process end that does not close it', () => {
  const script = `
    import { createCluster } from ${JSON.stringify(pathToFileURL(path).href)};
    const etcd = (await createCluster()).client();
    await etcd.put('a').value('1');
    console.log(await etcd.get('a'));`;
  const args = ['--input-type=module', '--eval', script];
  const options = { encoding: 'utf8', timeout: 20_000 } as const;
  const { status, stdout, stderr } = spawnSync(process.execPath, args, options);
  expect([status, stdout, stderr]).toEqual([0, '1\n', '']);
});
