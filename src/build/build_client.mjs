#!/usr/bin/env node
// Builds the client for publication: one JavaScript file without imports, and its type
// declarations. Usage: `node src/build/build_client.mjs DIRECTORY`.
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { writeDeclarations } from './declarations.mjs';

const root = fileURLToPath(new URL('../../', import.meta.url));
const outDir = resolve(process.argv[2] ?? 'dist/client');
const entry = join(root, 'src', 'client', 'index.ts');

rmSync(outDir, { recursive: true, force: true });
mkdirSync(outDir, { recursive: true });
await build({
  entryPoints: [entry],
  bundle: true,
  format: 'esm',
  platform: 'neutral',
  target: 'es2022',
  // Some bundlers add a polyfill to any code that names it.
  define: { 'globalThis.Buffer': 'undefined' },
  outfile: join(outDir, 'index.js'),
});

// The declarations keep the comments; in the code they would be a sixth of its size.
const code = join(outDir, 'index.js');
writeFileSync(
  code,
  readFileSync(code, 'utf8').replace(/^( *\/\*\*[\s\S]*?\*\/|\/\/ src\/.*)\n/gm, ''),
);

writeDeclarations([entry], join(outDir, 'types'));
// Leases and locks are disposable, which most projects have no types for.
const declarations = [
  '/// <reference lib="esnext.disposable" />',
  "export * from './types/client/index.js';",
];
writeFileSync(join(outDir, 'index.d.ts'), `${declarations.join('\n')}\n`);
