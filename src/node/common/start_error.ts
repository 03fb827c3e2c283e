/** A failure that the user can fix. It is printed without its stack, and the exit code is 1. */
export class StartError extends Error {
  override readonly name = 'StartError';
}

/** The `code` of an error of the operating system (ENOENT, EADDRINUSE …), or undefined. */
export function systemCode(error: unknown): string | undefined {
  if (!(error instanceof Error) || !('code' in error)) return undefined;
  return typeof error.code === 'string' ? error.code : undefined;
}

export { messageOf } from '../../shared/lib/error.ts';
