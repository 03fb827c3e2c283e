/** The current release, as in package.json. Databases are marked with it. */
export const RELEASE = '0.1.0';
