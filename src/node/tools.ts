import { existsSync, readFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { checkRunsMembers, installed } from './toolchain.mjs';

type Tool = 'workerd' | 'wrangler';

/** Why each tool is needed, for the user. */
const REASONS = { workerd: 'it runs the members', wrangler: 'it builds and deploys Workers' };

/** The version of each tool, defined by the build of the package: see build/build.mjs. */
declare const EDGETCD_TOOLS: Readonly<Record<Tool, string>> | undefined;

const isCheckout = typeof EDGETCD_TOOLS === 'undefined';

/** The root of the checkout, or of the built package. It has the configuration of a deployment. */
export const rootDirectory = fileURLToPath(new URL(isCheckout ? '../..' : '..', import.meta.url));

/** The directory of this package's own package.json. */
export const packageDirectory = isCheckout ? resolve(rootDirectory) : resolve(rootDirectory, '..');

const template = isCheckout ? 'examples/starter' : 'template';

/** The directory with the files of a new project. */
export const templateDirectory = join(rootDirectory, template);

const conditions = isCheckout ? 'src/cli/conditions/with_conditions.ts' : 'conditions.js';

/** The module that runs a Worker under the conditions of the platform. */
export const conditionsModule = join(rootDirectory, conditions);

/** The directory with the static files of the console, as the platform serves them. */
export const consoleDirectory = join(rootDirectory, isCheckout ? 'dist/console' : 'console');

/** How to build them. The package contains them. */
export const consoleBuild = isCheckout
  ? {
      script: join(rootDirectory, 'src/build/build_console.mjs'),
      sources: ['client', 'console', 'shared'].map((folder) => join(rootDirectory, 'src', folder)),
    }
  : null;

/**
 * The directory whose node_modules has the tool. In a checkout it is a dependency. The installed
 * package takes the user's own if it fits, and otherwise installs it at the first use, because most
 * users of the package need only the client or the Worker.
 */
export async function toolDirectory(tool: Tool): Promise<string> {
  if (tool === 'workerd') checkRunsMembers();
  if (isCheckout) return rootDirectory;
  const version = EDGETCD_TOOLS[tool];
  // Any wrangler has the commands. workerd must not be older than the Worker's compatibility date.
  const fits = (found: string): boolean => tool === 'wrangler' || found === version;
  const own =
    directoryWith(tool, fits, process.cwd()) ??
    // The Docker image has workerd inside the package, and a container may work in any directory.
    (tool === 'workerd' ? directoryWith(tool, fits, packageDirectory) : null);
  return own ?? (await installed(tool, version, REASONS[tool]));
}

/** The nearest directory, from `start` up, whose node_modules has the package. */
function directoryWith(
  name: string,
  fits: (version: string) => boolean,
  start: string,
): string | null {
  for (let at = start; ; at = dirname(at)) {
    const path = join(at, 'node_modules', name, 'package.json');
    if (existsSync(path)) {
      const { version } = JSON.parse(readFileSync(path, 'utf8')) as { version: string };
      return fits(version) ? at : null;
    }
    if (at === dirname(at)) return null;
  }
}
