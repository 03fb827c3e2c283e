import { existsSync, readFileSync } from 'node:fs';
import { basename, dirname, join, relative, resolve } from 'node:path';

interface Manifest {
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
}

/**
 * The dependency by which a new project gets this package from where it came: a URL, a file or a
 * registry.
 * @param installed the directory of this package
 * @param project the directory of the new project
 */
export function packageSpec(installed: string, version: string, project: string): string {
  const fileSpec = (path: string): string =>
    `file:${relative(project, path).replaceAll('\\', '/')}`;
  // pnpm keeps the package in node_modules/.pnpm, and links to it.
  const modules = dirname(installed).replace(/[\\/]\.pnpm[\\/].*/, '');
  // A checkout, or a link to one.
  if (basename(modules) !== 'node_modules') return fileSpec(installed);
  const path = join(modules, '..', 'package.json');
  const manifest: Manifest = existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : {};
  const { edgetcd: spec = `^${version}` } = {
    ...manifest.devDependencies,
    ...manifest.dependencies,
  };
  return spec.startsWith('file:') ? fileSpec(resolve(modules, '..', spec.slice(5))) : spec;
}
