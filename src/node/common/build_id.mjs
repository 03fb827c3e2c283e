import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/**
 * Identifies the code of this build: a hash of the source and of package.json, which pins the
 * dependencies. A commit would not do, because npm and Docker build without the history, and a
 * checkout may have changes.
 */
export function buildId() {
  // The package has no source, so its build defines the id.
  if (typeof EDGETCD_BUILD === 'string') return EDGETCD_BUILD;
  const root = fileURLToPath(new URL('../../..', import.meta.url));
  const sources = readdirSync(join(root, 'src'), { recursive: true })
    .map((name) => `src/${name.replaceAll('\\', '/')}`)
    .filter((path) => /(?<!\.test)\.(tsx?|mjs|css|html)$/.test(path) && !path.includes('/.'));
  const hash = createHash('sha256');
  for (const path of ['package.json', ...sources.sort()]) {
    hash.update(`${path}\0`).update(readFileSync(join(root, path)));
  }
  return hash.digest('hex').slice(0, 8);
}
