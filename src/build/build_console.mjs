#!/usr/bin/env node
// Builds the console: static files whose paths match their URLs, `/console/…`. The editor is a
// chunk of its own, which the page loads at the first edit.
// Usage: `node src/build/build_console.mjs [DIRECTORY]`.
import {
  copyFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

const source = fileURLToPath(new URL('../console', import.meta.url));

/**
 * @param {string} outDir
 * @returns the files in the bundles, for their licences
 */
export async function buildConsole(outDir) {
  const pages = join(outDir, 'console');
  mkdirSync(pages, { recursive: true });
  const { metafile } = await build({
    entryPoints: [join(source, 'main.tsx'), join(source, 'style', 'index.css')],
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'browser',
    target: 'es2022',
    jsx: 'automatic',
    jsxImportSource: 'preact',
    minify: true,
    define: { EDGETCD_VIEWS: 'false' },
    legalComments: 'none',
    metafile: true,
    outdir: pages,
    // A new release has new names, so browsers can cache all files but the page itself.
    entryNames: '[name]-[hash]',
    chunkNames: '[name]-[hash]',
  });

  const outputs = Object.entries(metafile.outputs);
  const outputOf = (entry) =>
    outputs.find(([, { entryPoint }]) => entryPoint?.endsWith(entry)) ?? ['', { imports: [] }];
  const nameOf = (entry) => basename(outputOf(entry)[0]);
  // What the first script imports is loaded together with it, not after it.
  const shared = outputOf('main.tsx')[1].imports.filter(({ kind }) => kind === 'import-statement');
  const links = shared.map(({ path }) => `<link rel="modulepreload" href="${basename(path)}" />`);
  const page = readFileSync(join(source, 'index.html'), 'utf8')
    .replace('</head>', `${links.join('')}</head>`)
    .replace('main.tsx', nameOf('main.tsx'))
    .replace('style/index.css', nameOf('style/index.css'));
  writeFileSync(join(pages, 'index.html'), page);
  copyFileSync(join(source, 'icon.svg'), join(pages, 'icon.svg'));
  copyFileSync(join(source, '_headers'), join(outDir, '_headers'));

  // Only now, because a server may still send the page of the last build.
  const current = new Set(['index.html', 'icon.svg', ...outputs.map(([path]) => basename(path))]);
  for (const name of readdirSync(pages)) {
    if (!current.has(name)) rmSync(join(pages, name), { recursive: true, force: true });
  }
  return Object.keys(metafile.inputs);
}

const [, script = '', directory] = process.argv;
if (script !== '' && realpathSync(script) === fileURLToPath(import.meta.url)) {
  await buildConsole(resolve(directory ?? join(source, '..', '..', 'dist', 'console')));
}
