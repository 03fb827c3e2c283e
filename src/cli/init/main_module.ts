import { posix } from 'node:path';
import { type Change, ManualEdit } from './change.ts';

const EXPORT = "export { EtcdMember } from 'edgetcd';";
export const SOURCE = /\.(m?[jt]s|[jt]sx)$/;

/** The main module that takes the place of one in a framework's package. */
export const OWN_MAIN = 'src/worker.ts';

/** Whether a package has the main module, as with Astro. */
export function isPackageEntry(main: string | null): main is string {
  return main !== null && /^[@\w]/.test(main) && !SOURCE.test(main);
}

/** Whether a build writes the main module, and so would remove an export. */
export function isBuilt(main: string): boolean {
  return /^(\.[\w-]+|dist|build)\//.test(posix.normalize(main));
}

/**
 * Adds the export that the platform needs to the Worker's main module.
 * @param read returns null for a file that the project does not have
 * @throws ManualEdit
 */
export function exportMember(
  main: string | null,
  read: (path: string) => string | null,
): Change | null {
  if (isPackageEntry(main)) {
    const content = `export { default } from '${main}';\n${EXPORT}\n`;
    const own = read(OWN_MAIN);
    if (own === null) return { path: OWN_MAIN, content, adds: null };
    if (own === content) return null;
    throw new ManualEdit(`write a main module for the Worker with these lines:\n${content}`);
  }
  const text = main !== null && SOURCE.test(main) ? read(main) : null;
  if (main === null || text === null) {
    throw new ManualEdit(`add to the main module of the Worker: ${EXPORT}`);
  }
  if (/\bEtcdMember\b/.test(text)) return null;
  const content = `${text.trimEnd()}\n\n${EXPORT}\n`;
  return { path: posix.normalize(main), content, adds: 'the export of EtcdMember' };
}
