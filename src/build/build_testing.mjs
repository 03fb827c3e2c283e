// Builds `edgetcd/testing`: one file with the Worker inside, which imports only the client.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { workerBundle } from '../node/worker_bundle.mjs';

const root = fileURLToPath(new URL('../../', import.meta.url));

const common = {
  ...workerBundle,
  absWorkingDir: root,
  write: false,
  logLevel: 'silent',
  minifySyntax: true,
  minifyWhitespace: true,
};

/** The globals of the Worker that belong to one run of it. */
const globals = [
  ...['Date', 'setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'crypto'],
  ...['Request', 'Response', 'FixedLengthStream', 'console', 'reportError'],
  ...['WebSocket', 'WebSocketPair', 'WebSocketRequestResponsePair'],
];

/** Returns the code of the function `loadWorker`, which runs the Worker with the given globals. */
export async function workerLoader(plugins = []) {
  const { shared, worker } = await buildWorker(plugins);
  return [
    shared,
    `function loadWorker({${globals.join()}}){`,
    `const module={exports:{}},require=()=>shared;${worker}return module.exports}`,
  ].join('\n');
}

/** Writes `index.js` into the directory. The plugins of esbuild apply to the Worker. */
export async function buildTesting(outDirectory, plugins = []) {
  await build({
    ...common,
    entryPoints: ['./src/testing/index.ts'],
    outfile: join(outDirectory, 'index.js'),
    write: true,
    banner: { js: await workerLoader(plugins) },
    plugins: [resolving(/client\/index\.ts$/, { path: '../client/index.js', external: true })],
  });
}

/**
 * Bundles the Worker in two parts. The modules of src/shared/api have large tables, but no state
 * and no clock. All runs of the Worker share them, because they take most of the time of a start.
 */
async function buildWorker(plugins) {
  const platform = join(root, 'src/testing/platform/cloudflare_workers.ts');
  const { outputFiles } = await build({
    ...common,
    entryPoints: { worker: './src/worker.ts', api: 'api' },
    outdir: 'out',
    splitting: true,
    chunkNames: 'shared',
    plugins: [resolving(/^cloudflare:workers$/, { path: platform }), wholeApi, ...plugins, eager],
  });
  const part = (name) => outputFiles.find(({ path }) => path.endsWith(`${name}.js`)).text;
  const external = resolving(/shared\.js$/, { path: 'shared', external: true });
  return {
    shared: await converted(part('shared'), { format: 'iife', globalName: 'shared' }),
    worker: await converted(part('worker'), { format: 'cjs', plugins: [external] }),
  };
}

async function converted(contents, options) {
  const { outputFiles } = await build({ ...common, stdin: { contents }, ...options });
  return outputFiles[0].text;
}

const LAZY_MODULE = /new LazyModule\(\(\) => import\(('.+?')\)\)/g;

/** A run of the Worker is one synchronous function, so it has all its modules from the start. */
const eager = {
  name: 'eager',
  setup({ onLoad }) {
    onLoad({ filter: /\.ts$/ }, ({ path }) => {
      const imports = [];
      const code = readFileSync(path, 'utf8').replace(LAZY_MODULE, (_, target) => {
        const name = `module${imports.length}`;
        imports.push(`import * as ${name} from ${target};`);
        return `({ loaded: ${name}, load: async () => ${name} })`;
      });
      return imports.length === 0 ? null : { contents: code + imports.join('\n'), loader: 'ts' };
    });
  },
};

/** An entry that uses every module of src/shared/api, and so keeps them all in the shared part. */
const wholeApi = {
  name: 'api',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^api$/ }, () => ({ path: 'api', namespace: 'api' }));
    onLoad({ filter: /./, namespace: 'api' }, () => {
      const folders = ['', '/auth', '/errors', '/gen'].map((name) => `src/shared/api${name}`);
      const files = folders.flatMap((folder) =>
        readdirSync(join(root, folder))
          .filter((name) => /^\w+\.ts$/.test(name))
          .map((name) => `./${folder}/${name}`),
      );
      const names = [...files, 'cbor-x/decode', 'cbor-x/encode'];
      const contents = names.map((name, i) => `export * as m${i} from '${name}';`).join('\n');
      return { contents, resolveDir: root };
    });
  },
};

function resolving(filter, target) {
  return { name: 'resolve', setup: ({ onResolve }) => onResolve({ filter }, () => target) };
}
