import type { BackupReport } from '../../browse/backups.ts';
import type { ReplicaState } from '../../browse/cost.ts';
import type { ReleaseReport } from '../../browse/releases.ts';
import type { messages } from '../../client/index.ts';
import { locationInUrl } from '../../shared/api/placement/peer_url.ts';

/** `silent`: it does not respond. `hidden`: this server tells only its own status, as etcd does. */
export type Status = messages.StatusResponse | 'silent' | 'hidden';

export interface MemberView extends messages.Member {
  readonly isLeader: boolean;
  /** null: not read yet. */
  readonly status: Status | null;
  /** Entries that the leader has committed and this member has not applied; null: unknown. */
  readonly lag: number | null;
  /** Where the platform was to create it; null: the platform chose, or it runs elsewhere. */
  readonly place: string | null;
  readonly alarms: readonly messages.AlarmType[];
}

export interface ClusterView {
  /** In the order of their names. */
  readonly members: readonly MemberView[];
  readonly leader: MemberView | null;
  readonly voters: Quorum;
  /** Whether every member has responded or failed to. */
  readonly isComplete: boolean;
  /** Absent if the user may not read the metrics, which have it. */
  readonly quotaBytes?: number;
  /** Also from the metrics. */
  readonly replicas?: readonly ReplicaState[];
  readonly backups?: BackupReport | null;
  readonly deployed?: ReleaseReport | null;
}

export interface Quorum {
  readonly count: number;
  /** How many must run, so that the cluster serves writes. */
  readonly needed: number;
  readonly silent: number;
}

/** @param places by the names of members, as far as the deployment tells them */
export function viewOf(
  members: readonly messages.Member[],
  statuses: ReadonlyMap<bigint, Status>,
  alarms: readonly messages.AlarmMember[] = [],
  places: ReadonlyMap<string, string> = new Map(),
): ClusterView {
  const responses = [...statuses.values()].filter((status) => typeof status === 'object');
  const leader = leaderIn(responses);
  const committed = Math.max(0, ...responses.map(({ raftIndex }) => raftIndex));
  const views = members.map((member): MemberView => {
    const status = statuses.get(member.ID) ?? null;
    const lag =
      status !== null && typeof status === 'object' ? committed - status.raftAppliedIndex : null;
    return {
      ...member,
      ...{
        status,
        lag,
        isLeader: member.ID === leader,
        place: places.get(member.name) ?? locationInUrl(member.peerURLs[0] ?? ''),
      },
      alarms: alarms.flatMap(({ memberID, alarm }) => (memberID === member.ID ? [alarm] : [])),
    };
  });
  views.sort(byName);
  return {
    members: views,
    leader: views.find(({ isLeader }) => isLeader) ?? null,
    voters: quorumOf(views),
    isComplete: members.every(({ ID }) => statuses.has(ID)),
  };
}

/** Members that have not started have no name, and are last. */
function byName(a: messages.Member, b: messages.Member): number {
  const isNamed = Number(b.name !== '') - Number(a.name !== '');
  return isNamed || titleOf(a).localeCompare(titleOf(b), 'en', { numeric: true });
}

/** What a member is called. It has no name until it has started. */
export function titleOf({ name, ID }: messages.Member): string {
  return name === '' ? ID.toString(16) : name;
}

/** The quorum of these members, of which learners are no part. */
export function quorumOf(members: readonly MemberView[]): Quorum {
  const voters = members.filter(({ isLearner }) => !isLearner);
  return {
    count: voters.length,
    needed: Math.floor(voters.length / 2) + 1,
    silent: voters.filter(({ status }) => status === 'silent').length,
  };
}

/** Whether enough members respond. */
export function hasQuorum({ count, needed, silent }: Quorum): boolean {
  return count - silent >= needed;
}

/** "3 voters, of which 2 must run". */
export function describeQuorum({ count, needed }: Quorum): string {
  if (count === 1) return '1 voter, which must run';
  if (count === 2) return '2 voters, which must both run';
  return `${count} voters, of which ${needed} must run`;
}

/** The leader in the latest term that any member knows. 0n: there is none. */
function leaderIn(responses: readonly messages.StatusResponse[]): bigint {
  const term = Math.max(0, ...responses.map(({ raftTerm }) => raftTerm));
  const latest = responses.filter(({ raftTerm, leader }) => raftTerm === term && leader !== 0n);
  return latest[0]?.leader ?? 0n;
}
