import { BUILD_ID } from './build_id.ts';

/** As in package.json. */
const VERSION = '0.12.0';

/** The current release and its build, such as `0.12.0+1a2b3c4d`. Databases are marked with it. */
export const RELEASE = BUILD_ID === null ? VERSION : `${VERSION}+${BUILD_ID}`;
