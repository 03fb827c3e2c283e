import { openSync, unlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/**
 * Opens a temporary file that disappears when it is closed, also by a crash.
 * @param spare takes the file if the temporary directory is missing or read-only
 */
export function openUnnamed(spare?: string): number {
  try {
    return openIn(tmpdir());
  } catch (error) {
    if (spare !== undefined) return openIn(spare);
    (error as Error).message += '; set TMPDIR to a writable directory';
    throw error;
  }
}

function openIn(directory: string): number {
  // Without a directory of its own, which Windows may not remove while the file is open.
  const path = join(directory, `edgetcd-snapshot-${crypto.randomUUID()}`);
  const file = openSync(path, 'wx+', 0o600);
  unlinkSync(path);
  return file;
}
