declare const reportError: ((error: unknown) => void) | undefined;

/**
 * For work that nobody awaits, such as a cleanup that outlives its member's storage. The platform
 * logs its failure. An unhandled rejection would end the Node process that runs `edgetcd/testing`.
 * The simulator and unit tests have no platform, and so still fail.
 */
export function inBackground(work: Promise<unknown> | null | undefined): void {
  if (typeof reportError === 'function') work?.catch((error) => reportError(error));
}
