import { existsSync, readFileSync } from 'node:fs';
import { basename, dirname, isAbsolute, join, relative, resolve } from 'node:path';

interface Manifest {
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
}

/**
 * The dependency by which a new project gets this package from where it came, or else from where it
 * is. It never makes up a version range, because the name in a registry may be somebody else's.
 * @param installed the directory of this package
 * @param project the directory of the new project
 */
export function packageSpec(installed: string, project: string, cwd = process.cwd()): string {
  const fileSpec = (path: string): string =>
    `file:${relative(project, path).replaceAll('\\', '/')}`;
  // pnpm and Bun keep the package in a folder of their own, and link to it.
  const modules = dirname(installed).replace(/(?<=node_modules)[\\/]\.(pnpm|bun)[\\/].*/, '');
  // A checkout, or a link to one.
  if (basename(modules) !== 'node_modules') return fileSpec(installed);
  // Yarn keeps it in an archive, which may be outside of the project that runs it.
  for (let at = dirname(modules).endsWith('.zip') ? cwd : dirname(modules); ; at = dirname(at)) {
    const spec = specIn(at);
    if (spec !== undefined) {
      const isPath = /^(file:|\.|[^:]+\.tgz$)/.test(spec) || isAbsolute(spec);
      return isPath ? fileSpec(resolve(at, spec.replace(/^file:/, ''))) : spec;
    }
    if (at === dirname(modules) || at === dirname(at)) return fileSpec(installed);
  }
}

function specIn(directory: string): string | undefined {
  const path = join(directory, 'package.json');
  const manifest: Manifest = existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : {};
  return { ...manifest.devDependencies, ...manifest.dependencies }['edgetcd'];
}
