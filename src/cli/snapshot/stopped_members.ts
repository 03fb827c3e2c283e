import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf, StartError } from '../../node/common/start_error.ts';
import { bundleWorker, workerEntry } from '../../node/supervisor/bundle.ts';
import type { DirectoryLock } from '../../node/supervisor/directory_lock.ts';
import { diskFaultIn } from '../../node/supervisor/disk_fault.ts';
import { freePort, HOST } from '../../node/supervisor/ports.ts';
import { probeMember } from '../../node/supervisor/probe.ts';
import { memberUrl } from '../../node/supervisor/worker_bindings.ts';
import { startWorkerd, type WorkerdProcess } from '../../node/supervisor/workerd.ts';
import { DeploymentClient } from './deployment_client.ts';

const RETRY_MS = 250;
const PROBE_MS = 30_000;

/** The databases of some members of one cluster. */
export interface StoppedMembers {
  readonly cluster: string;
  /** The directory of each member, by its name. */
  readonly paths: ReadonlyMap<string, string>;
  /** The ids of a restored cluster derive from it. */
  readonly clusterToken?: string;
  /** A named cluster whose members are in these directories. The client is for that one. */
  readonly named?: string | undefined;
  /** Records the processes, so that the next start ends them if this one is killed. */
  readonly lock?: DirectoryLock;
}

/**
 * Opens databases in the runtime that serves them, for the operator's requests only: the members
 * contact no peer and serve no client. A token excludes other processes of this machine.
 * @throws StartError
 */
export async function withStoppedMembers<T>(
  { cluster, paths, clusterToken = cluster, named, lock }: StoppedMembers,
  work: (client: DeploymentClient) => Promise<T>,
): Promise<T> {
  const script = await bundleWorker(workerEntry);
  const token = randomBytes(32).toString('hex');
  const processes: WorkerdProcess[] = [];
  const urls: string[] = [];
  const faults = new Set<string>();
  try {
    for (const [name, persistPath] of paths) {
      const port = await freePort();
      const bindings = {
        ETCD_NAME: name,
        ETCD_INITIAL_CLUSTER: `${name}=${memberUrl(port)}`,
        ETCD_INITIAL_CLUSTER_TOKEN: clusterToken,
        // The quota of the later start decides whether the data is too large.
        ETCD_QUOTA_BACKEND_BYTES: '-1',
        EDGETCD_CLUSTER: cluster,
        EDGETCD_CLUSTERS: named === undefined ? 'off' : 'on',
        EDGETCD_OPERATOR_TOKEN: token,
        EDGETCD_RESTORE: 'true',
      };
      const onLine = (_: string, line: string): void => {
        const fault = diskFaultIn(line, persistPath);
        if (fault !== null) faults.add(fault.cause);
      };
      const listeners = [{ host: HOST, port }];
      const started = await startWorkerd({
        script,
        persistPath,
        bindings,
        listeners,
        onLine,
        lock,
      });
      processes.push(started);
      lock?.setMember(name, started.pid);
      urls.push(memberUrl(port));
    }
    await Promise.all(urls.map((url) => untilMigrated(url, token)));
    const path = named === undefined ? '' : `/clusters/${named}`;
    return await work(
      new DeploymentClient(
        urls.map((url) => url + path),
        token,
      ),
    );
  } catch (error) {
    // Only the runtime's log has the cause of a failure of SQLite.
    throw faults.size > 0 ? new StartError([messageOf(error), ...faults].join('; ')) : error;
  } finally {
    await Promise.all(processes.map((each) => each.stop()));
    for (const name of paths.keys()) lock?.setMember(name, null);
  }
}

/** Waits while a member migrates the data of an earlier release. */
async function untilMigrated(url: string, token: string): Promise<void> {
  const client = new DeploymentClient([url], token);
  for (; (await client.survivors()).found.length === 0; await sleep(RETRY_MS)) {
    const probe = await probeMember(url, PROBE_MS);
    if (probe.state !== 'waiting' || !probe.isStarting) return;
  }
}
