// Builds the Worker as modules: `worker.js`, and `edgetcd-*.js`, most of which load at their first
// use. As a program it builds the deployment of this checkout.
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { workerBundle } from '../node/worker_bundle.mjs';

const root = fileURLToPath(new URL('../..', import.meta.url));

const ENTRY = 'src/index.ts';

/** The member's module: its imports, its code, and its one export. */
const MEMBER = /^((?:import[^;]*;)+)(.*)export\{([\w$]+) as roleOf\};\n$/s;

const options = {
  ...workerBundle,
  absWorkingDir: root,
  entryPoints: { worker: ENTRY },
  splitting: true,
  chunkNames: 'edgetcd-[hash]',
  metafile: true,
  minify: true,
  legalComments: 'none',
  write: false,
};

/** @returns the files of the source and of the packages that the modules contain */
export async function buildWorker(outdir) {
  const { outputs } = (await build({ ...options, outdir })).metafile;
  const { outputFiles, metafile } = await build({
    ...options,
    outdir,
    plugins: [oneSharedModule(outputs)],
    logOverride: { 'ignored-bare-import': 'silent' },
  });
  mkdirSync(outdir, { recursive: true });
  // Another wrangler may read or watch the directory meanwhile, so unchanged files stay.
  for (const { path, text: built } of outputFiles) {
    const text = built.replace(MEMBER, inFunction);
    if (!existsSync(path) || readFileSync(path, 'utf8') !== text) writeFileSync(path, text);
  }
  const current = new Set(outputFiles.map(({ path }) => path));
  for (const name of readdirSync(outdir)) {
    const path = join(outdir, name);
    if (name.startsWith('edgetcd-') && !current.has(path)) rmSync(path, { force: true });
  }
  return Object.keys(metafile.inputs);
}

/**
 * A bundler that joins the modules puts this one into an arrow function, and V8 would parse all of
 * that a second time at its call. In a declared function it skips the inner ones.
 */
function inFunction(_, imports, code, name) {
  return `${imports}function loadRoles(){${code}return ${name}}export const roleOf=loadRoles();\n`;
}

/**
 * esbuild makes a module for each set of entries that share code, and every isolate would load two
 * dozen small ones. They become one if each later entry imports all that the first one shares.
 */
function oneSharedModule(outputs) {
  const entries = Object.values(outputs).filter(({ entryPoint }) => entryPoint !== undefined);
  const shared = entries
    .find(({ entryPoint }) => entryPoint === ENTRY)
    .imports.filter(({ kind, external }) => kind === 'import-statement' && !external)
    .flatMap(({ path }) => Object.keys(outputs[path].inputs));
  const imports = shared.map((path) => `import ${JSON.stringify(join(root, path))};`).join('');
  const later = new Set(entries.map(({ entryPoint }) => join(root, entryPoint)));
  later.delete(join(root, ENTRY));
  const load = ({ path }) =>
    later.has(path) ? { contents: readFileSync(path, 'utf8') + imports, loader: 'ts' } : null;
  return { name: 'one shared module', setup: ({ onLoad }) => onLoad({ filter: /\.ts$/ }, load) };
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  await buildWorker(join(root, '.build', 'worker'));
}
