import { randomBytes } from 'node:crypto';
import { rmdirSync } from 'node:fs';
import type { Console } from '../common/console.ts';
import { messageOf, StartError } from '../common/start_error.ts';
import { bundleWorker, workerEntry } from '../supervisor/bundle.ts';
import { DataDirectory } from '../supervisor/data_directory.ts';
import { DirectoryLock } from '../supervisor/directory_lock.ts';
import { FREE_BYTES_MIN, findDiskFault } from '../supervisor/disk_fault.ts';
import { killOrphans } from '../supervisor/local_cluster.ts';
import { freePort, HOST, planPorts } from '../supervisor/ports.ts';
import {
  type MemberAddress,
  memberAddresses,
  memberBindings,
  memberUrl,
} from '../supervisor/worker_bindings.ts';
import { startWorkerd, type WorkerdSpec } from '../supervisor/workerd.ts';
import type { SnapshotSource } from './snapshot_source.ts';

/**
 * Passes chunks of a snapshot on to the member, which has no route for them. The secret excludes
 * other processes of this machine.
 */
const RESTORING_WORKER = `
export { EtcdMember } from './worker.js';
export default {
  async fetch(request, { MEMBER, EDGETCD_CLUSTER, ETCD_NAME, PEER_SECRET }) {
    const { authorization, 'bump-revision': bump } = Object.fromEntries(request.headers);
    if (authorization !== PEER_SECRET) return new Response(null, { status: 403 });
    const member = MEMBER.getByName(EDGETCD_CLUSTER + '/' + ETCD_NAME);
    const chunk = new Uint8Array(await request.arrayBuffer());
    const reason = await member.restore(chunk.length === 0 ? null : chunk, Number(bump));
    return Response.json(reason);
  },
};`;

/** The cluster that a restore creates. */
export interface RestoreOptions {
  readonly snapshot: string;
  readonly dataDir: string;
  readonly name: string;
  readonly size: number;
  readonly port: number;
  /** Accepts a file from etcd without a hash, or with a wrong one. */
  readonly skipHashCheck: boolean;
  /** How much to add to the revision. Above 0, the new revision is marked as compacted. */
  readonly bumpRevision: number;
}

/**
 * Creates the databases of a new cluster from a snapshot. Each member writes its own database, in
 * the runtime that will serve it. The cluster gets a new token, and so new ids: members of the
 * original cluster cannot mistake the new members for their own.
 *
 * A killed restore leaves its command in the directory. No cluster starts there until the same
 * command has been run again.
 * @throws StartError after undoing all changes
 */
export async function restoreCluster(
  snapshot: SnapshotSource,
  options: RestoreOptions,
  command: string,
  console: Console,
): Promise<void> {
  const directory = new DataDirectory(options.dataDir);
  checkFree(directory);
  const isNew = directory.create();
  const lock = announce(directory, command);
  try {
    await killOrphans(lock, console);
    directory.beginRestore(command);
    await restoreMembers(snapshot, options, directory, lock);
    directory.endRestore();
    lock.release();
  } catch (error) {
    directory.clearRestore();
    directory.endRestore();
    lock.release();
    if (isNew) removeEmpty(directory.path);
    if (error instanceof StartError) throw error;
    throw new StartError(`cannot restore into ${directory.path}: ${messageOf(error)}`);
  }
}

function announce(directory: DataDirectory, command: string): DirectoryLock {
  const isFirst = directory.announceRestore(command);
  try {
    return DirectoryLock.acquire(directory.path);
  } catch (error) {
    // A cluster or another restore is running here.
    if (isFirst) directory.endRestore();
    throw error;
  }
}

/** Writes the databases of all members, and last the record that `npm start` reads. */
async function restoreMembers(
  snapshot: SnapshotSource,
  options: RestoreOptions,
  directory: DataDirectory,
  lock: DirectoryLock,
): Promise<void> {
  const { name, size } = options;
  const script = await bundleWorker(workerEntry);
  const ports = planPorts(options.port, size);
  const members = memberAddresses(ports);
  const token = `${name}-${randomBytes(8).toString('hex')}`;
  const bindings = (member: MemberAddress) => ({
    ...memberBindings(member, {
      clusterName: name,
      clusterToken: token,
      members,
      identityPorts: ports,
      peerSecret: directory.peerSecret(),
      logLevel: 'warn',
      environment: {},
    }),
    EDGETCD_RESTORE: 'true',
  });
  for (const member of members) {
    const persistPath = directory.memberPath(member.name);
    const fault = findDiskFault(persistPath, FREE_BYTES_MIN);
    if (fault !== null) throw new StartError(`cannot restore: ${fault.cause}`);
    await restoreMember(snapshot, {
      bumpRevision: options.bumpRevision,
      spec: { script, persistPath, bindings: bindings(member) },
      onProcess: (pid) => lock.setMember(member.name, pid),
    });
  }
  directory.writeRecord({ version: 1, name, size, ports, token });
}

interface MemberRestore {
  readonly bumpRevision: number;
  readonly spec: Pick<WorkerdSpec, 'script' | 'persistPath' | 'bindings'>;
  /** Records the process, so that the next start ends it if this one is killed. */
  onProcess(pid: number | null): void;
}

/** Writes the database of one member. */
async function restoreMember(
  snapshot: SnapshotSource,
  { bumpRevision, spec, onProcess }: MemberRestore,
): Promise<void> {
  const port = await freePort();
  const member = await startWorkerd({
    ...spec,
    entry: RESTORING_WORKER,
    listeners: [{ host: HOST, port }],
    onLine: () => undefined,
  });
  const { ETCD_NAME: name, PEER_SECRET: authorization = '' } = spec.bindings;
  const headers = { authorization, 'bump-revision': String(bumpRevision) };
  const write = async (body: Uint8Array | null): Promise<void> => {
    const response = await fetch(memberUrl(port), { method: 'POST', headers, body });
    const reason = response.ok ? await response.json() : `status ${response.status}`;
    if (reason !== null) throw new StartError(`${name} rejected the snapshot: ${reason}`);
  };
  try {
    onProcess(member.pid);
    for (const chunk of snapshot.chunks()) await write(chunk);
    await write(null);
  } finally {
    await member.stop();
    onProcess(null);
  }
}

function checkFree(directory: DataDirectory): void {
  if (!directory.isFree()) throw new StartError(`data-dir "${directory.path}" is not empty`);
}

function removeEmpty(path: string): void {
  try {
    rmdirSync(path);
  } catch {
    // The directory contains files that the restore did not create.
  }
}
