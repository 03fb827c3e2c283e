#!/usr/bin/env node
// Copies what the Docker image needs to a directory: `node src/build/image.mjs <directory>`. That
// is the built package, workerd, the shell scripts, and the npm scripts of the program `edgetcd`.
import { chmodSync, cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const COMMANDS = ['start', 'member', 'proxy', 'grpc-proxy', 'cluster', 'snapshot', 'restore'];

const root = fileURLToPath(new URL('../..', import.meta.url));
const [image] = process.argv.slice(2);
// With `bin`, `npx edgetcd` would install this package again, which the image's user may not do.
const { bin, devDependencies, scripts, ...manifest } = JSON.parse(
  readFileSync(join(root, 'package.json'), 'utf8'),
);
const program = bin.edgetcd;

cpSync(join(root, 'dist'), join(image, 'dist'), { recursive: true });
cpSync(join(root, 'contrib/docker'), join(image, 'bin'), { recursive: true });
// A checkout on Windows has no executable files.
const shellScripts = readdirSync(join(image, 'bin')).map((name) => join('bin', name));
for (const file of [program, ...shellScripts]) chmodSync(join(image, file), 0o755);

// The package workerd finds the executable in the package for this platform, and has a copy in bin.
const require = createRequire(import.meta.url);
const platform = dirname(dirname(require('workerd').default));
const loader = dirname(require.resolve('workerd/package.json'));
for (const from of [platform, loader]) {
  const { name } = JSON.parse(readFileSync(join(from, 'package.json'), 'utf8'));
  const filter = (path) => path !== join(loader, 'bin');
  cpSync(from, join(image, 'node_modules', name), { recursive: true, filter });
}

manifest.scripts = Object.fromEntries([
  ['edgetcd', `exec node ${program}`],
  ...COMMANDS.map((command) => [command, `exec node ${program} ${command}`]),
]);
writeFileSync(join(image, 'package.json'), `${JSON.stringify(manifest, null, 2)}\n`);
