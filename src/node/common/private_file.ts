import { mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';

/** Replaces a file at once, so no reader sees a part of it. Only the user may read it. */
export function writePrivateFile(path: string, text: string, directoryMode?: number): void {
  const part = `${path}.part`;
  mkdirSync(dirname(path), { recursive: true, mode: directoryMode });
  // An earlier part may have another mode.
  rmSync(part, { force: true });
  writeFileSync(part, text, { mode: 0o600 });
  renameSync(part, path);
}
