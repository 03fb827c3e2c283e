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
import { END_SIGNALS } from '../../node/common/signals.ts';
import { StartError } from '../../node/common/start_error.ts';
import { DATABASES, DataDirectory } from '../../node/supervisor/data_directory.ts';
import { DirectoryLock } from '../../node/supervisor/directory_lock.ts';
import { hasDatabases } from '../../node/supervisor/disk_fault.ts';
import { defaults } from '../../shared/config.ts';
import { type Omissions, saveSurvivor } from './save_snapshot.ts';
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
export async function saveDirectory(source: DirectorySource, path: string): Promise<Omissions> {
  const { dataDir, member, named } = source;
  const isOfMember = hasDatabases(dataDir);
  const directory = new DataDirectory(isOfMember ? dirname(dataDir) : dataDir);
  directory.rejectEtcdDirectory();
  const all = isOfMember ? [basename(dataDir)] : directory.members;
  // All members of a named cluster are in one process.
  const isChosen = (name: string) => member === undefined || named !== undefined || name === member;
  const names = all.filter(isChosen);
  if (names.length === 0) {
    throw new StartError(`${dataDir} has no database of ${member ?? 'a member'}`);
  }
  const cluster = directory.clusterName ?? defaults.clusterName;
  const copies = mkdtempSync(join(dirname(path), `${basename(path)}.copy-`));
  const remove = () => rmSync(copies, { recursive: true, force: true });
  const interrupt = () => process.once('exit', remove).exit(130);
  for (const signal of END_SIGNALS) process.once(signal, interrupt);
  try {
    const paths = new Map(names.map((name) => [name, join(copies, name)]));
    await DirectoryLock.whileReading(directory.path, () => {
      for (const [name, copy] of paths) copyDatabases(directory.memberPath(name), copy);
    });
    return await withStoppedMembers({ cluster, paths, named }, async (client) => {
      const { isSaved, problems } = await saveSurvivor(client, path, member);
      if (!isSaved) throw new StartError(`cannot read ${dataDir}: ${problems.join('; ')}`);
      return { problems, omitsClusters: await client.omitsClusters() };
    });
  } finally {
    for (const signal of END_SIGNALS) process.off(signal, interrupt);
    remove();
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
