import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { must } from '../../shared/lib/assert.ts';
import { messageOf, StartError } from '../common/start_error.ts';
import { workerBundle } from '../worker_bundle.mjs';

/** The entry of the Worker, the same one that is deployed. */
export const workerEntry = fileURLToPath(new URL('../../worker.ts', import.meta.url));

/**
 * Bundles the Worker into one ES module. Imports resolve as under wrangler.
 * @throws StartError when the build fails
 */
export async function bundleWorker(entry: string): Promise<string> {
  try {
    const result = await build({
      ...workerBundle,
      entryPoints: [entry],
      write: false,
      sourcemap: 'inline',
      sourcesContent: false,
      logLevel: 'silent',
    });
    return must(result.outputFiles[0], 'one entry gives one file').text;
  } catch (error) {
    throw new StartError(`cannot bundle ${entry}: ${messageOf(error)}`);
  }
}
