/** Finds out whether a project has tests of its own, which `edgetcd init` must leave alone. */
import { type Dirent, existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { manifestOf, NO_TEST } from './next_steps.ts';

const RUNNER_CONFIGURATION =
  /^(vitest|jest|playwright|cypress|ava)\.(.+\.)?(config|workspace|projects)\.|^\.mocharc/;
const VITE_CONFIGURATION = /^vite\.config\.[cm]?[jt]s$/;
const TEST_FILE = /(^|[._-])(test|spec)\.[cm]?[jt]sx?$/;
const TEST_FOLDER = /^(tests?|__tests__)$/;
const SCRIPT = /\.[cm]?[jt]sx?$/;

/** @param isWorker an existing Worker may be tested from the root of its workspace */
export function hasOwnTests(directory: string, isWorker: boolean): boolean {
  return (
    (isWorker ? workspaceOf(directory) : [directory]).some(configuresTests) ||
    hasTestFiles(directory)
  );
}

/** The directory, and the packages above it in its repository. */
function workspaceOf(directory: string): string[] {
  const above = dirname(directory);
  if (above === directory || existsSync(join(directory, '.git'))) return [directory];
  return [
    directory,
    ...workspaceOf(above).filter((each) => existsSync(join(each, 'package.json'))),
  ];
}

function configuresTests(directory: string): boolean {
  const manifest = manifestOf(directory);
  const isTestScript = ([name, command]: [string, string]) =>
    /^test\b/.test(name) && command !== NO_TEST;
  const isConfiguration = ({ name }: Dirent) =>
    RUNNER_CONFIGURATION.test(name) ||
    (VITE_CONFIGURATION.test(name) &&
      /\btest\b|vitest/.test(readFileSync(join(directory, name), 'utf8')));
  return (
    Object.entries(manifest.scripts ?? {}).some(isTestScript) ||
    ['jest', 'mocha', 'ava'].some((runner) => runner in manifest) ||
    entriesOf(directory).some(isConfiguration)
  );
}

function hasTestFiles(directory: string, pattern = TEST_FILE): boolean {
  return entriesOf(directory).some((entry) => {
    const { name } = entry;
    if (name === 'node_modules' || name.startsWith('.')) return false;
    if (!entry.isDirectory()) return pattern.test(name);
    const folder = join(directory, name);
    if (TEST_FOLDER.test(name)) return entriesOf(folder).length > 0;
    // A folder of this name may hold only the description of an API.
    return hasTestFiles(folder, name === 'spec' ? SCRIPT : pattern);
  });
}

/** A new project has no folder yet, and the user may not be allowed to read another. */
function entriesOf(directory: string): Dirent[] {
  try {
    return readdirSync(directory, { withFileTypes: true });
  } catch {
    return [];
  }
}
