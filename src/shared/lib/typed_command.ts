/** Defined by the build of the package: see build/build.mjs. */
declare const EDGETCD_PACKAGE: boolean | undefined;

const SCRIPT =
  /\bnpm (?:run )?(start|member|dev|deploy|proxy|grpc-proxy|cluster|snapshot|restore)\b(?: --(?= |$))?/gm;

/**
 * Texts name a command by its npm script, as in a checkout. In the installed package the user types
 * `npx edgetcd` instead.
 */
export function asTyped(text: string, isPackage = typeof EDGETCD_PACKAGE !== 'undefined'): string {
  return isPackage ? text.replace(SCRIPT, 'npx edgetcd $1') : text;
}
