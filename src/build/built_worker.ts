import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { rootDirectory } from '../node/tools.ts';

/** Takes the place of node/supervisor/bundle.ts in the package, which contains the built Worker. */

export const workerEntry = join(rootDirectory, 'index.js');

export function bundleWorker(entry: string): Promise<string> {
  return readFile(entry, 'utf8');
}
