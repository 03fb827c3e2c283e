import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { TYPED_CONFIGURATION } from '../../node/common/wrangler_files.ts';
import { withoutMark } from '../../shared/wrangler/read_file.ts';

/** The commands with which a project goes on after `edgetcd init`. */

const MANAGERS = [
  { name: 'npm', lock: 'package-lock.json', exec: 'npx' },
  { name: 'pnpm', lock: 'pnpm-lock.yaml', exec: 'pnpm exec' },
  { name: 'yarn', lock: 'yarn.lock', exec: 'yarn run' },
  { name: 'bun', lock: 'bun.lock', exec: 'bunx' },
] as const;

/** What `npm init` writes as the script `test`. */
export const NO_TEST = 'echo "Error: no test specified" && exit 1';

interface Manifest {
  readonly packageManager?: string;
  readonly scripts?: Readonly<Record<string, string>>;
  readonly dependencies?: object;
  readonly devDependencies?: object;
}

/** @param userAgent what the package manager that has started this program says about itself */
export function nextSteps(directory: string, userAgent = ''): string[] {
  const { packageManager = '', scripts, devDependencies = {} } = manifestOf(directory);
  const { name, exec } =
    MANAGERS.find((each) => packageManager.startsWith(`${each.name}@`)) ??
    MANAGERS.find(({ lock }) => existsSync(join(directory, lock))) ??
    MANAGERS.find((each) => userAgent.startsWith(`${each.name}/`)) ??
    MANAGERS[0];
  const isTyped = existsSync(join(directory, TYPED_CONFIGURATION));
  const tool = usesVite(directory) ? 'vite' : isTyped ? 'cf dev' : null;
  const server = tool === null ? 'edgetcd dev' : (scripts?.['dev'] ?? tool);
  const { test = NO_TEST } = scripts ?? {};
  const vitest = 'vitest' in devDependencies ? [`${exec} vitest run`] : [];
  const tests = test === NO_TEST ? vitest : [`${name} run test`];
  return [`${name} install`, ...tests, `${exec} ${server}`];
}

/** Whether Vite builds the Worker. Wrangler alone then lacks its assets. */
export function usesVite(directory: string): boolean {
  const { dependencies, devDependencies } = manifestOf(directory);
  const all = { ...dependencies, ...devDependencies };
  return '@cloudflare/vite-plugin' in all || '@astrojs/cloudflare' in all;
}

/** Without a valid file, the usual commands apply. */
export function manifestOf(directory: string): Manifest {
  try {
    return Object(JSON.parse(withoutMark(readFileSync(join(directory, 'package.json'), 'utf8'))));
  } catch {
    return {};
  }
}
