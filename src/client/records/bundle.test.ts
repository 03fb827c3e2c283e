import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { transformSync } from 'esbuild';
import { expect, it } from 'vitest';
import { scratchDirectory } from '../../../test/support/cli/run.ts';
import { buildRecords } from '../../build/build_records.mjs';

it('is about 12 kB compressed, and imports only the client', async () => {
  const dist = scratchDirectory();
  await buildRecords(dist);
  const code = readFileSync(join(dist, 'client/records/index.js'), 'utf8');
  expect(gzipSync(transformSync(code, { minify: true }).code).length).toBeLessThan(12_200);
  expect(new Set(code.match(/(?<=^import .*)".*"/gm))).toEqual(new Set(['"../index.js"']));
  expect(code).not.toMatch(/^\/\/ src\/client\/(?!records)/m);
});
