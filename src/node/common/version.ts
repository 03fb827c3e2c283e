import { createRequire } from 'node:module';
import { buildId } from './build_id.mjs';

/** The version of edgetcd. */
export const { version } = createRequire(import.meta.url)('../../../package.json') as {
  version: string;
};

/** The version with the id of the build, as the members record it in their databases. */
export const release = (): string => `${version}+${buildId()}`;
