import { EtcdError } from '../../../shared/api/errors/error.ts';
import { requestTimeoutMs } from '../../../shared/config.ts';
import type { VersionInfo } from '../../state/cluster_version.ts';
import type { ReaderEnvironment, ReaderNode } from '../raft_node/reader_node.ts';

/** How often a request checks the version: about a round trip. */
const CHECK_MS = 20;

/** The leader calls all members and commits one entry. */
const RAISE_MS = 1_000;

/**
 * Waits for the leader to set the feature level (maintenance/version_monitor.ts). The request that
 * creates a cluster, or wakes it after an upgrade, arrives before that. The wait is short if the
 * cluster has a level that is not the wanted one. @throws EtcdError if it gets none at all
 */
export async function awaitVersion(
  environment: ReaderEnvironment,
  node: ReaderNode,
  isWanted: (version: VersionInfo) => boolean = () => true,
  waitMs = RAISE_MS,
): Promise<void> {
  const timeoutMs = requestTimeoutMs(environment.config.electionTimeoutMs);
  const deadlineMs = environment.nowMs() + timeoutMs;
  const error = await new Promise((resolve) => node.barrier(timeoutMs, resolve));
  if (error) throw EtcdError.of('noLeader');
  for (const raisedMs = environment.nowMs() + waitMs; ; ) {
    const { version } = node.machine;
    const nowMs = environment.nowMs();
    if (version.version !== null && (isWanted(version) || nowMs >= raisedMs)) return;
    if (nowMs >= deadlineMs) throw EtcdError.of('noLeader');
    await new Promise<void>((resolve) => environment.setTimer(resolve, CHECK_MS));
  }
}
