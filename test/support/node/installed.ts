import { spawnSync } from 'node:child_process';

/**
 * Whether a tool answers these arguments. Tests that need a missing tool skip themselves.
 * @throws Error if it is missing and `.ci/run` allows no skips
 */
export function isInstalled(tool: string, ...args: string[]): boolean {
  if (spawnSync(tool, args).status === 0) return true;
  if (process.env['NO_SKIPS'] === undefined) return false;
  throw new Error(`a tool is missing, and CI skips no test: ${[tool, ...args].join(' ')}`);
}
