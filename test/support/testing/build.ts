import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build, type Plugin } from 'esbuild';
import { afterAll } from 'vitest';
import type { createCluster } from '../../../src/testing/index.ts';
import { checkedBudget } from './budget_plugin.ts';

const client = fileURLToPath(new URL('../../../src/client/index.ts', import.meta.url));

/**
 * Builds the module into a new directory, beside a client.
 * @param bundled the client is a bundle, for a process without a loader for TypeScript. Otherwise
 * it is this source, so that both have the same classes.
 */
export async function buildPackage(bundled: boolean): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), 'edgetcd-testing-'));
  afterAll(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'package.json'), '{"type":"module"}');
  const plugins = bundled ? [] : [{ name: 'source', setup: keepSource }];
  const outfile = join(directory, 'client/index.js');
  const contents = `export * from ${JSON.stringify(client)};`;
  await build({
    stdin: { contents, resolveDir: '.' },
    outfile,
    bundle: true,
    format: 'esm',
    plugins,
  });
  // Plain JavaScript without declarations, because a build runs it without a loader.
  const { buildTesting } = (await import('../../../src/build/build_testing.mjs' as string)) as {
    buildTesting(outDirectory: string, plugins: Plugin[]): Promise<void>;
  };
  await buildTesting(join(directory, 'testing'), bundled ? [] : [checkedBudget]);
  return join(directory, 'testing/index.js');
}

function keepSource({ onResolve }: import('esbuild').PluginBuild): void {
  onResolve({ filter: /\.ts$/ }, ({ path }) => ({ path, external: true }));
}

type BuiltModule = { readonly createCluster: typeof createCluster };

let built: Promise<BuiltModule> | undefined;

/** The built module, for tests of this source. The files of one process share it. */
export function builtModule(): Promise<BuiltModule> {
  built ??= buildPackage(false).then((path) => import(path));
  return built;
}
