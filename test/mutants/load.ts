import { join, relative } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import { esbuildMutants } from './esbuild_plugin.ts';
import { withMutants } from './index.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));

/** A Vite plugin that adds the mutants to the product's modules. */
export const mutantsPlugin = {
  name: 'mutants',
  enforce: 'pre',
  transform: (source: string, id: string) => withMutants(relative(root, id), source),
} as const;

/** Imports a module and its dependencies with their mutants. */
export async function importWithMutants<T>(url: URL): Promise<T> {
  const outfile = join(root, '.build', 'mutants.mjs');
  await build({
    entryPoints: [fileURLToPath(url)],
    outfile,
    bundle: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    plugins: [esbuildMutants],
  });
  return import(pathToFileURL(outfile).href) as Promise<T>;
}
