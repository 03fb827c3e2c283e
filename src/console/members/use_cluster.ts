import { useCallback, useState } from 'preact/hooks';
import { type BackupReport, readBackups } from '../../browse/backups.ts';
import { type ReplicaState, readCost } from '../../browse/cost.ts';
import { type ReleaseReport, readReleases } from '../../browse/releases.ts';
import { Code, type Etcd, EtcdError, type messages } from '../../client/index.ts';
import { problemOf } from '../connection.ts';
import { useReading } from '../ui/use_data.ts';
import { type ClusterView, type Status, viewOf } from './cluster_view.ts';
import { kindOf } from './new_member.ts';

/** How long a member may take until the page says that it does not respond. */
const RESPONSE_MS = 3_000;

export interface Cluster {
  readonly view: ClusterView | null;
  readonly problem: string | null;
  readonly reload: () => void;
}

/** Reads the members and the status of each. A status appears as soon as it arrives. */
export function useCluster(): Cluster {
  const [view, setView] = useState<ClusterView | null>(null);
  const [problem, setProblem] = useState<string | null>(null);
  const [round, setRound] = useState(0);
  useReading(
    (etcd, signal) => {
      const show = (next: ClusterView): void => {
        if (signal.aborted) return;
        setView((last) => (next.isComplete || last === null || !last.isComplete ? next : last));
        setProblem(null);
      };
      readCluster(etcd, signal, show).catch((error: unknown) => {
        if (!signal.aborted) setProblem(problemOf(error));
      });
    },
    [round],
  );
  return { view, problem, reload: useCallback(() => setRound((last) => last + 1), []) };
}

async function readCluster(
  etcd: Etcd,
  signal: AbortSignal,
  show: (view: ClusterView) => void,
): Promise<void> {
  const { members } = await etcd.call('/v3/cluster/member/list', {}, { signal });
  const statuses = new Map<bigint, Status>();
  const places = new Map<string, string>();
  let alarms: readonly messages.AlarmMember[] = [];
  let quotaBytes = 0;
  let replicas: readonly ReplicaState[] = [];
  let backups: BackupReport | null = null;
  let deployed: ReleaseReport | null = null;
  const showAll = (): void =>
    show({
      ...viewOf(members, statuses, alarms, places),
      replicas,
      backups,
      deployed,
      ...(quotaBytes > 0 && { quotaBytes }),
    });
  showAll();
  const options = { signal, timeoutMs: RESPONSE_MS };
  const readAlarms = async (): Promise<void> => {
    // Without a leader nobody can tell, which the page says anyway.
    const response = await etcd.call('/v3/maintenance/alarm', {}, options).catch(() => null);
    alarms = response?.alarms ?? [];
    showAll();
  };
  const readStatus = async ({ ID }: messages.Member): Promise<void> => {
    statuses.set(ID, await statusOf(etcd, ID, options));
    showAll();
  };
  const readMetrics = async (): Promise<void> => {
    // Only root may read them.
    const metrics = await etcd.maintenance.metrics(options).catch(() => '');
    quotaBytes = Number(/^etcd_server_quota_backend_bytes (\S+)$/m.exec(metrics)?.[1]);
    backups = readBackups(metrics);
    deployed = readReleases(metrics);
    const cost = readCost(metrics);
    replicas = cost.replicas;
    const placed = kindOf(members) === 'objects' ? cost.members : [];
    for (const { name, location, jurisdiction } of placed) {
      const place = [location, jurisdiction].filter((part) => part !== null).join(', ');
      if (place !== '') places.set(name, place);
    }
    showAll();
  };
  await Promise.all([readAlarms(), readMetrics(), ...members.map(readStatus)]);
}

async function statusOf(
  etcd: Etcd,
  memberID: bigint,
  options: { readonly signal: AbortSignal; readonly timeoutMs: number },
): Promise<Status> {
  try {
    const status = await etcd.call('/v3/maintenance/status', { memberID }, options);
    return status.header?.memberId === memberID ? status : 'hidden';
  } catch (error) {
    const code = error instanceof EtcdError ? error.code : null;
    if (code === Code.unavailable || code === Code.deadlineExceeded) return 'silent';
    // An earlier release, as during an update.
    if (code === Code.unimplemented) return 'hidden';
    throw error;
  }
}
