/** The project of the standalone Worker: a wrangler file whose main module is the package's. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { builtConfiguration } from '../../node/built_configuration.mjs';
import { StartError } from '../../node/common/start_error.ts';
import { limits } from '../../shared/config.ts';
import { ManualEdit } from './change.ts';
import { withMembers, withQuota } from './members.ts';
import { manifestOf } from './next_steps.ts';
import { beginPlan, configurationIn, type Plan } from './plan.ts';
import { fitTemplate, installedDist, isInPackage, withStartSettings } from './start_settings.ts';
import { mainModule } from './wrangler_config.ts';

/** Where `npm install` in the project's folder puts the Worker. */
const OWN_DIST = 'node_modules/edgetcd/dist';

const NAME =
  'the Worker is named edgetcd, as without a wrangler file, so a deploy updates the Worker of that ' +
  'name in your account. For a second store, or if you have deployed with --name, edit `name` in wrangler.toml first';

const QUOTA =
  `the quota is ${limits.freePlanPeersQuotaBytes / 1e6} MB, which fits the Free plan. For more data ` +
  'on the paid plan, raise ETCD_QUOTA_BACKEND_BYTES in wrangler.toml';

/** Whether the directory's wrangler file is that of the standalone Worker. */
export function isStandalone(directory: string): boolean {
  const path = configurationIn(directory);
  if (path === undefined) return false;
  try {
    return isInPackage(mainModule(path, readFileSync(join(directory, path), 'utf8')) ?? '');
  } catch (error) {
    if (error instanceof ManualEdit) return false;
    throw error;
  }
}

/**
 * Plans such a project, or what an existing one lacks.
 * @param source the wrangler.toml with which `edgetcd deploy` deploys a folder that has none
 * @throws StartError if the directory has another Worker
 */
export function planStandalone(
  directory: string,
  template: string,
  spec: string,
  members: number,
  source: string,
): Plan {
  const path = configurationIn(directory);
  if (path !== undefined && !isStandalone(directory)) {
    throw new StartError(
      `${path} already configures a Worker here: run \`edgetcd init --standalone\` in an empty ` +
        'folder, or leave out --standalone to embed edgetcd in that Worker',
    );
  }
  // The project has no code, and so needs no tools for types and tests.
  const tools = { isWorker: true, hasTests: true };
  const { changes, manual, attempt, read } = beginPlan(directory, template, spec, tools);
  if (path !== undefined) {
    const { change, notes } = withStartSettings(directory, [path, read(path) ?? ''], {
      change: null,
    });
    attempt(() => [change]);
    return { changes, manual, notes, setsMembers: false };
  }
  // Otherwise the quota stays unset, as it is for a Worker that was deployed without a file.
  const isForFreePlan = members === 1;
  const text = withMembers(isForFreePlan ? withQuota(source) : source, members);
  const fitted = fitTemplate(directory, text);
  const content = builtConfiguration(fitted, distFor(directory));
  changes.push({ path: 'wrangler.toml', content, adds: null });
  return { changes, manual, notes: isForFreePlan ? [NAME, QUOTA] : [NAME], setsMembers: true };
}

/** A package in a folder above may be another project's, and would miss this one's upgrades. */
function distFor(directory: string): string {
  const { dependencies, devDependencies } = manifestOf(directory);
  const isListed = 'edgetcd' in { ...dependencies, ...devDependencies };
  return (isListed ? installedDist(directory) : null) ?? OWN_DIST;
}
