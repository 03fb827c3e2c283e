import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { snapshotBytes } from '../../../src/cli/snapshot/snapshot_bytes.ts';
import { scratchDirectory } from '../cli/run.ts';
import type { Backup } from './backups.ts';

/** The path of a file with the backup, for one test. Unlike backups.ts, it needs vitest. */
export function fileOf(backup: Backup): string {
  const path = join(scratchDirectory(), 'backup.db');
  const pieces = [...snapshotBytes({ chunks: () => backup })];
  writeFileSync(path, Buffer.concat(pieces.map(({ bytes }) => bytes)));
  return path;
}
