/** An `import()` of the library itself would bundle all of it. */
export { errors, importSPKI, jwtVerify } from 'jose';
