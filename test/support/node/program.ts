import { fileURLToPath } from 'node:url';

/** The program `edgetcd` as build_program.ts has built it. Without that setup it is undefined. */
export const builtProgram = process.env['BUILT_PROGRAM'];

/** The script by which a test runs `edgetcd` in a process of its own. */
export const program =
  builtProgram ?? fileURLToPath(new URL('../../../src/node/bootstrap.mjs', import.meta.url));
