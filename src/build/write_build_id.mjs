// Writes the module that wrangler.toml puts in the place of config/build_id.ts. Wrangler can define
// only values that stand in its configuration.
import { mkdirSync, writeFileSync } from 'node:fs';
import { buildId } from '../node/common/build_id.mjs';

const directory = new URL('../../.build/', import.meta.url);
mkdirSync(directory, { recursive: true });
writeFileSync(new URL('build_id.js', directory), `export const BUILD_ID = '${buildId()}';\n`);
