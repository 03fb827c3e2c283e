import { readFileSync } from 'node:fs';
import { relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Plugin } from 'esbuild';
import { withMutants } from './index.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));

/** Adds the mutants to the product's modules in a bundle. */
export const esbuildMutants: Plugin = {
  name: 'mutants',
  setup: ({ onLoad }) =>
    onLoad({ filter: /\.ts$/ }, ({ path }) => {
      const contents = withMutants(relative(root, path), readFileSync(path, 'utf8'));
      return contents === null ? null : { contents, loader: 'ts' };
    }),
};
