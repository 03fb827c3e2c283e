import { rmdirSync } from 'node:fs';
import type { Console } from '../../node/common/console.ts';
import { messageOf, StartError } from '../../node/common/start_error.ts';
import { DataDirectory } from '../../node/supervisor/data_directory.ts';
import { DirectoryLock } from '../../node/supervisor/directory_lock.ts';

/**
 * Fills an empty data directory completely or not at all. A killed restore leaves its command in
 * the directory. No member starts there until the same command has been run again.
 * @throws StartError after undoing all changes
 */
export async function fillDirectory(
  path: string,
  command: string,
  console: Console,
  fill: (directory: DataDirectory, lock: DirectoryLock) => Promise<void> | void,
): Promise<void> {
  const directory = new DataDirectory(path);
  if (!directory.isFree()) throw new StartError(`data-dir "${path}" is not empty`);
  const isNew = directory.create();
  const lock = await announce(directory, command, console);
  try {
    directory.beginRestore(command);
    await fill(directory, lock);
    directory.endRestore();
    lock.release();
  } catch (error) {
    directory.clearRestore();
    directory.endRestore();
    lock.release();
    if (isNew) removeEmpty(path);
    if (error instanceof StartError) throw error;
    throw new StartError(`cannot restore into ${path}: ${messageOf(error)}`);
  }
}

async function announce(
  directory: DataDirectory,
  command: string,
  console: Console,
): Promise<DirectoryLock> {
  const isFirst = directory.announceRestore(command);
  try {
    return await DirectoryLock.acquire(directory.path, console);
  } catch (error) {
    // A cluster or another restore is running here.
    if (isFirst) directory.endRestore();
    throw error;
  }
}

function removeEmpty(path: string): void {
  try {
    rmdirSync(path);
  } catch {
    // The directory contains files that the restore did not create.
  }
}
