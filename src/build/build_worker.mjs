// Builds the Worker as three modules: `worker.js`, the gateway, and the member, which loads at its
// first use. As a program it builds the deployment of this checkout.
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { workerBundle } from '../node/worker_bundle.mjs';

const root = fileURLToPath(new URL('../..', import.meta.url));

const ENTRY = 'src/index.ts';

/** What stays in `worker.js`: the exports, and the code that `--define EDGETCD_V2` chooses from. */
const IN_ENTRY = /^src\/(index|worker)\.ts$|\/(gateway\/app|durable_object)\.ts$|\/v2\/gateway\//;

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
    plugins: [gatewayApart(outputs)],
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
 * Wrangler bundles `worker.js` with the app, and by default adds a call to each function that
 * restores its name. It leaves the other modules as they are. esbuild moves the gateway into one of
 * those if the member's module imports it too.
 */
function gatewayApart(outputs) {
  const entries = Object.values(outputs).filter(({ entryPoint }) => entryPoint !== undefined);
  const first = entries.find(({ entryPoint }) => entryPoint === ENTRY);
  const shared = first.imports
    .filter(({ kind, external }) => kind === 'import-statement' && !external)
    .map(({ path }) => outputs[path]);
  const imports = [first, ...shared]
    .flatMap(({ inputs }) => Object.keys(inputs))
    .filter((path) => !IN_ENTRY.test(path))
    .map((path) => `import ${JSON.stringify(join(root, path))};`)
    .join('');
  const member = join(root, entries.find((entry) => entry !== first).entryPoint);
  const load = ({ path }) =>
    path === member ? { contents: readFileSync(path, 'utf8') + imports, loader: 'ts' } : null;
  return { name: 'gateway apart', setup: ({ onLoad }) => onLoad({ filter: /\.ts$/ }, load) };
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  await buildWorker(join(root, '.build', 'worker'));
}
