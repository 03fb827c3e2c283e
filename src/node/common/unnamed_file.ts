import { openSync, unlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** Opens a temporary file that disappears when it is closed, also by a crash. */
export function openUnnamed(): number {
  // Without a directory of its own, which Windows may not remove while the file is open.
  const path = join(tmpdir(), `edgetcd-snapshot-${crypto.randomUUID()}`);
  const file = openSync(path, 'wx+', 0o600);
  unlinkSync(path);
  return file;
}
