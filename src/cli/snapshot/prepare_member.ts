import { createHash } from 'node:crypto';
import { createReadStream, createWriteStream } from 'node:fs';
import { pipeline } from 'node:stream/promises';
import type { Console } from '../../node/common/console.ts';
import type { RestoreRecord } from '../../node/supervisor/data_directory.ts';
import { fillDirectory } from './fill_directory.ts';

/** What `snapshot restore` was asked for. */
export interface MemberRestore extends Omit<RestoreRecord, 'version' | 'id'> {
  readonly snapshot: string;
  readonly dataDir: string;
}

/**
 * Makes a data directory from which `edgetcd member` founds a restored cluster. The first start
 * installs the snapshot, because a database belongs to a name, which etcd's runbooks may give only
 * then. @throws StartError
 */
export function prepareMember(
  { snapshot, dataDir, ...record }: MemberRestore,
  command: string,
  console: Console,
): Promise<void> {
  return fillDirectory(dataDir, command, console, async (directory) => {
    // Founders on several machines get the same ids only if they begin with the same state.
    const hash = createHash('sha256').update(`${record.bumpRevision}\n`);
    const file = createReadStream(snapshot).on('data', (bytes) => hash.update(bytes));
    await pipeline(file, createWriteStream(directory.snapshotPath, { mode: 0o600, flush: true }));
    directory.writeRestore({ version: 1, id: hash.digest('hex').slice(0, 32), ...record });
  });
}
