import { runInThisContext } from 'node:vm';
import type { Plugin } from 'esbuild';
import { onTestFinished } from 'vitest';
import { allowErrors } from '../error_logs.ts';
import { workerSource } from './named_clusters.ts';

/**
 * Instances that start from now on run a release in which a function breaks an invariant.
 * @param file the end of the path of the module that exports only this function
 * @returns a function that brings the sound release back
 */
export async function useDefect(file: string, name: string): Promise<() => void> {
  const contents = `import { assert } from '../../../src/shared/lib/assert.ts';
    export const ${name} = () => assert(false, 'a defect');`;
  const defect: Plugin = {
    name: 'defect',
    setup: ({ onLoad }) =>
      onLoad({ filter: new RegExp(`${file}$`) }, () => ({
        contents,
        resolveDir: import.meta.dirname,
      })),
  };
  const globals = globalThis as { loadWorker?: unknown };
  const sound = globals.loadWorker;
  const mend = () => {
    globals.loadWorker = sound;
  };
  onTestFinished(mend);
  allowErrors(/a defect/);
  globals.loadWorker = runInThisContext(
    `(() => {${await workerSource(defect)};return loadWorker})()`,
  );
  return mend;
}
