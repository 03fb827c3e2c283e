import { create } from '@bufbuild/protobuf';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import type { Command } from '../../../shared/api/gen/command_pb.ts';
import {
  type AlarmMember,
  AlarmRequest_AlarmAction,
  AlarmRequestSchema,
  AlarmType,
  CompactionRequestSchema,
} from '../../../shared/api/gen/rpc_pb.ts';
import { requestTimeoutMs } from '../../../shared/config.ts';
import type { MemberId } from '../../raft/message.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import { versionCommand } from '../../state/level_change.ts';
import type { MemberEnvironment } from '../environment.ts';
import { idFromUint64, idToUint64 } from '../identity.ts';
import type { Node } from '../raft_node/node.ts';

/** Replicates a command that only a leader may propose, and only in its term. @throws EtcdError */
export function proposeAsLeader(
  environment: MemberEnvironment,
  node: Node,
  request: Command['request'],
): Promise<ApplyResult> {
  return propose(environment, node, request, leaderTerm(node));
}

/**
 * Sets the cluster version to that of this release. This also resets the outcome checksums.
 * @param featureLevel of all members; 0 keeps the level of the cluster
 */
export function setClusterVersion(
  environment: MemberEnvironment,
  node: Node,
  featureLevel = 0,
): Promise<ApplyResult> {
  return proposeAsLeader(environment, node, versionCommand({ featureLevel }));
}

/** Discards the history before the revision, unless that is done. @throws EtcdError */
export async function compactAsLeader(
  environment: MemberEnvironment,
  node: Node,
  revision: number,
): Promise<void> {
  await compactAsMember(environment, node, revision, leaderTerm(node));
}

/** The same at any member. @throws EtcdError */
export async function compactAsMember(
  environment: MemberEnvironment,
  node: Node,
  revision: number,
  onlyInTerm = 0,
): Promise<void> {
  const value = create(CompactionRequestSchema, { revision: BigInt(revision) });
  try {
    await propose(environment, node, { case: 'compaction', value }, onlyInTerm);
  } catch (error) {
    if (EtcdError.is(error, 'compacted')) return;
    throw error;
  }
}

/** @throws EtcdError */
export async function disarm(
  environment: MemberEnvironment,
  node: Node,
  { memberID, alarm }: AlarmMember,
): Promise<void> {
  const action = AlarmRequest_AlarmAction.DEACTIVATE;
  const value = create(AlarmRequestSchema, { action, memberID, alarm });
  await propose(environment, node, { case: 'alarm', value }, 0);
  environment.log('info', `disarmed the alarm ${AlarmType[alarm]} of ${idFromUint64(memberID)}`);
}

/** Raises the alarm that this member has no space. @throws EtcdError */
export async function raiseNoSpace(environment: MemberEnvironment, node: Node): Promise<void> {
  const request = alarmRequest(environment, AlarmType.NOSPACE, environment.identity.memberId);
  await propose(environment, node, request, 0);
}

/** Raises the alarm CORRUPT. @param member null if it is unknown which one. @throws EtcdError */
export async function raiseCorrupt(
  environment: MemberEnvironment,
  node: Node,
  member: MemberId | null,
): Promise<void> {
  const term = leaderTerm(node);
  const id = member === null ? 0n : idToUint64(member);
  const isActive = node.machine
    .alarms()
    .some(({ memberID, alarm }) => memberID === id && alarm === AlarmType.CORRUPT);
  // Another command would wake a sleeping cluster.
  if (isActive) return;
  await propose(environment, node, alarmRequest(environment, AlarmType.CORRUPT, member), term);
}

/** The members that a leader asks before it proposes: all other voters and learners. */
export function otherMembers({ identity }: MemberEnvironment, node: Node): readonly MemberId[] {
  const { voters, votersOutgoing, learners } = node.status.raft.confState;
  const all = new Set([...voters, ...votersOutgoing, ...learners]);
  return [...all].filter((id) => id !== identity.memberId);
}

function alarmRequest(
  environment: MemberEnvironment,
  alarm: AlarmType,
  member: MemberId | null,
): Command['request'] {
  const memberID = member === null ? 0n : idToUint64(member);
  const action = AlarmRequest_AlarmAction.ACTIVATE;
  environment.log('warn', `raising the alarm ${AlarmType[alarm]} of ${member ?? 'all'}`);
  return { case: 'alarm', value: create(AlarmRequestSchema, { action, memberID, alarm }) };
}

/** @throws EtcdError when this member does not lead */
function leaderTerm({ soft }: Node): number {
  if (soft.role !== 'leader') throw EtcdError.of('notLeader');
  return soft.term;
}

/** @param onlyInTerm the only term in which the command may commit; 0: any */
function propose(
  { config }: MemberEnvironment,
  node: Node,
  request: Command['request'],
  onlyInTerm: number,
): Promise<ApplyResult> {
  const timeoutMs = requestTimeoutMs(config.electionTimeoutMs);
  return new Promise((resolve, reject) => {
    node.propose(
      request,
      timeoutMs,
      ({ result, error }) => {
        if (error) reject(error);
        else if (result.error) reject(result.error);
        else resolve(result);
      },
      onlyInTerm,
    );
  });
}
