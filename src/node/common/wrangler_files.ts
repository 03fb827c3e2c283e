import { existsSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';

/** The names of a Worker's configuration, in the order in which wrangler looks for them. */
export const CONFIGURATIONS = ['wrangler.json', 'wrangler.jsonc', 'wrangler.toml'];

/** The configuration of Cloudflare's `cf`, which wrangler does not look for. */
export const TYPED_CONFIGURATION = 'cloudflare.config.ts';

const TYPED_NAME = /\bworker"?:\s*(?:\w+\()?\{[^{}]*?\bname"?:\s*(['"][^'"]+['"])/;

/** The name of the Worker in that configuration, with its quotes. */
export function typedName(text: string): string | undefined {
  return TYPED_NAME.exec(text)?.[1];
}

/** The nearest configuration, in the directory or above. */
export function projectConfiguration(directory: string): string | null {
  const above = dirname(directory);
  const name = CONFIGURATIONS.find((each) => existsSync(join(directory, each)));
  if (name !== undefined) return join(directory, name);
  return above === directory ? null : projectConfiguration(above);
}

/** Whether wrangler would take another one: it looks for each name in all directories above. */
export function isShadowed(configuration: string): boolean {
  const preferred = CONFIGURATIONS.slice(0, CONFIGURATIONS.indexOf(basename(configuration)));
  for (let at = dirname(configuration); ; at = dirname(at)) {
    if (preferred.some((name) => existsSync(join(at, name)))) return true;
    if (at === dirname(at)) return false;
  }
}

/** The folder of the Worker's project that contains the directory, or null. */
export function projectOf(directory: string): string | null {
  const names = [...CONFIGURATIONS, TYPED_CONFIGURATION];
  if (names.some((name) => existsSync(join(directory, name)))) return directory;
  return dirname(directory) === directory ? null : projectOf(dirname(directory));
}
