import {
  chmodSync,
  constants,
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { defaults } from '../../config.ts';
import { StartError } from '../common/start_error.ts';
import { DATABASES, DataDirectory } from '../supervisor/data_directory.ts';
import { DirectoryLock } from '../supervisor/directory_lock.ts';
import { hasDatabases } from '../supervisor/disk_fault.ts';
import { saveSurvivor } from './save_snapshot.ts';
import { withStoppedMembers } from './stopped_members.ts';

/** Which data a snapshot of a directory has. */
export interface DirectorySource {
  /** A data directory, or the directory of one member in it. */
  readonly dataDir: string;
  /** Without a name, the member whose log is most up to date. */
  readonly member?: string | undefined;
  readonly named?: string | undefined;
}

/**
 * Saves a snapshot of a data directory that is not in use. The runtime writes to each database that
 * it opens, so it gets a copy: the directory may be the last one, on a failing or read-only disk.
 * @throws StartError
 */
export async function saveDirectory(source: DirectorySource, path: string): Promise<void> {
  const { dataDir, member, named } = source;
  const isOfMember = hasDatabases(dataDir);
  const directory = new DataDirectory(isOfMember ? dirname(dataDir) : dataDir);
  directory.rejectEtcdDirectory();
  DirectoryLock.checkUnused(directory.path);
  const names = isOfMember ? [basename(dataDir)] : directory.members;
  if (names.length === 0) throw new StartError(`${dataDir} has no database of a member`);
  const cluster = directory.clusterName ?? defaults.clusterName;
  const copies = mkdtempSync(join(dirname(path), `${basename(path)}.copy-`));
  try {
    const paths = new Map(names.map((name) => [name, join(copies, name)]));
    for (const [name, copy] of paths) copyDatabases(directory.memberPath(name), copy);
    const problem = await withStoppedMembers({ cluster, paths, named }, (client) =>
      saveSurvivor(client, path, member),
    );
    if (problem !== null) throw new StartError(`cannot read ${dataDir}: ${problem}`);
  } finally {
    rmSync(copies, { recursive: true, force: true });
  }
}

function copyDatabases(from: string, to: string): void {
  mkdirSync(join(to, DATABASES), { recursive: true });
  for (const name of readdirSync(join(from, DATABASES))) {
    const copy = join(to, DATABASES, name);
    copyFileSync(join(from, DATABASES, name), copy, constants.COPYFILE_FICLONE);
    chmodSync(copy, 0o600);
  }
}
