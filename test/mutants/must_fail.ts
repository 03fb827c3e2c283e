import type { BuildOptions } from 'esbuild';
import { aroundEach, vi } from 'vitest';
import { withActive } from './index.ts';
import { NAMED_TESTS } from './named_tests.ts';

/** The setup of the named tests: each runs with its mutant, and passes only if it fails. */

// Some of them bundle the Worker themselves.
vi.mock('esbuild', async (original) => {
  const esbuild = await original<typeof import('esbuild')>();
  const { esbuildMutants } = await import('./esbuild_plugin.ts');
  const build = (options: BuildOptions) =>
    esbuild.build({ ...options, plugins: [...(options.plugins ?? []), esbuildMutants] });
  return { ...esbuild, build };
});

aroundEach((run, { task, skip }) => {
  const named = NAMED_TESTS.find(({ title }) => title === task.name);
  if (named === undefined) return skip();
  Object.assign(task, { fails: true });
  return withActive([named.mutant], run);
});
