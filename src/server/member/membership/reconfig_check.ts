/**
 * The checks of the leader before it changes the voters: how many members have started, are active,
 * and are in sync. These are etcd's rules; ETCD_STRICT_RECONFIG_CHECK=false disables those that
 * only protect the quorum. The state machine checks whether a change is valid at all (see
 * state/member_table.ts).
 */
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { nameInUrl } from '../../../shared/api/placement/peer_url.ts';
import { isVoter } from '../../raft/configuration.ts';
import type { MemberId } from '../../raft/message.ts';
import { majoritySize } from '../../raft/quorum.ts';
import type { PeerStatus, RaftStatus } from '../../raft/raft.ts';
import type { MemberInfo } from '../../state/member_table.ts';
import type { MemberEnvironment } from '../environment.ts';
import { idFromUint64 } from '../identity.ts';
import type { Node } from '../raft_node/node.ts';

/** A learner may be promoted when it has this share of the leader's log (M4). */
const IN_SYNC = 0.9;

/** How often the leader looks for the responses of its peers. */
const RESPONSE_POLL_MS = 10;

/**
 * Right after a wake or an election, the leader cannot tell a failed peer from a distant one. It
 * waits for half an election timeout, because a peer that forwards the request waits for a whole.
 */
export async function awaitPeers(
  environment: MemberEnvironment,
  node: Node,
  isNeeded: (id: MemberId) => boolean,
): Promise<void> {
  const { electionTimeoutMs } = environment.config;
  const silent = () =>
    [...node.status.raft.progress].filter(([id, peer]) => !peer.hasResponded && isNeeded(id));
  const sinceMs = Math.max(...silent().map(([, peer]) => peer.lastContactMs));
  while (silent().length > 0 && environment.nowMs() < sinceMs + electionTimeoutMs / 2) {
    await new Promise<void>((resolve) => environment.setTimer(resolve, RESPONSE_POLL_MS));
  }
}

/** Waits for the responses that the strict checks of an addition or a removal count. */
export async function awaitVoters(environment: MemberEnvironment, node: Node): Promise<void> {
  if (!environment.config.strictReconfigCheck) return;
  await awaitPeers(environment, node, (id) => isVoter(node.status.raft.confState, id));
}

/**
 * Checks the addition of a member. A new voter raises the quorum at once, before it has started.
 * @throws EtcdError
 */
export function checkAdd(environment: MemberEnvironment, node: Node, isLearner: boolean): void {
  if (!environment.config.strictReconfigCheck) return;
  const voters = votersOf(node);
  const started = voters.filter(isStarted).length;
  const quorum = majoritySize(voters.length + 1);
  // A cluster of one member can only grow this way.
  const isFirst = started === 1 && voters.length === 1;
  if (!isLearner && started < quorum && !isFirst) throw EtcdError.of('notEnoughStartedMembers');
  // Since 3.5.30 and 3.6.11, etcd accepts inactive members if the active ones will be a quorum.
  const active = countActive(environment, node, voters);
  if (active < quorum && !(isFirst && active === 1)) throw EtcdError.of('unhealthyCluster');
}

/**
 * Checks that new peer URLs are of the same kind as those of the cluster. Durable Objects of one
 * deployment reach only each other, and members elsewhere cannot reach them: a member of the other
 * kind could never start, but would count for the quorum. @throws EtcdError
 */
export function checkPeerUrls({ machine }: Node, urls: readonly string[]): void {
  const present = machine.membership.all.flatMap(({ peerUrls }) => peerUrls);
  const objects = present.filter(isObject).length;
  const newObjects = urls.filter(isObject).length;
  if (objects === present.length && newObjects < urls.length) {
    throw EtcdError.of('memberElsewhere');
  }
  if (objects === 0 && newObjects > 0) throw EtcdError.of('memberNotElsewhere');
}

function isObject(url: string): boolean {
  return nameInUrl(url) !== '';
}

/** @throws EtcdError */
export function checkRemove(environment: MemberEnvironment, node: Node, id: bigint): void {
  if (!environment.config.strictReconfigCheck) return;
  const voters = votersOf(node);
  const others = voters.filter((voter) => voter.id !== id);
  const isMember = others.length < voters.length;
  if (!isMember) return; // A learner or an unknown id: the quorum does not change.
  const started = others.filter(isStarted).length;
  if (started < majoritySize(others.length)) throw EtcdError.of('notEnoughStartedMembers');
  // An inactive member is not part of the working quorum.
  if (!isActive(environment, node, id)) return;
  if (countActive(environment, node, voters) - 1 < majoritySize(others.length)) {
    throw EtcdError.of('unhealthyCluster');
  }
}

/** @throws EtcdError */
export function checkPromote(environment: MemberEnvironment, node: Node, id: bigint): void {
  const member = node.machine.membership.all.find((known) => known.id === id);
  if (!member) throw EtcdError.of('memberNotFound');
  if (!member.isLearner) throw EtcdError.of('memberNotLearner');
  const { progress, lastIndex } = node.status.raft;
  const match = progress.get(idFromUint64(id))?.match ?? 0;
  if (match < lastIndex * IN_SYNC) throw EtcdError.of('learnerNotReady');
  if (!environment.config.strictReconfigCheck) return;
  const voters = votersOf(node);
  const started = voters.filter(isStarted).length + 1;
  if (started < majoritySize(voters.length + 1)) throw EtcdError.of('notEnoughStartedMembers');
}

/** The voter with the highest match index, then the latest contact. Null if there is no other. */
export function transferTarget({ progress, confState }: RaftStatus): MemberId | null {
  let best: { readonly id: MemberId; readonly peer: PeerStatus } | null = null;
  for (const [id, peer] of progress) {
    if (!isVoter(confState, id)) continue;
    const { match = -1, lastContactMs: heardMs = 0 } = best?.peer ?? {};
    const isBetter = peer.match > match || (peer.match === match && peer.lastContactMs > heardMs);
    if (isBetter) best = { id, peer };
  }
  return best?.id ?? null;
}

function votersOf({ machine }: Node): readonly MemberInfo[] {
  return machine.membership.all.filter(({ isLearner }) => !isLearner);
}

/** A member publishes its name when it starts. */
function isStarted({ name }: MemberInfo): boolean {
  return name !== '';
}

function countActive(
  environment: MemberEnvironment,
  node: Node,
  voters: readonly MemberInfo[],
): number {
  return voters.filter(({ id }) => isActive(environment, node, id)).length;
}

/** Whether the member is this leader, or has responded within the last election timeout. */
export function isActive(environment: MemberEnvironment, node: Node, id: bigint): boolean {
  const { raft } = node.status;
  const peerId = idFromUint64(id);
  if (peerId === raft.id) return true;
  const peer = raft.progress.get(peerId);
  if (peer === undefined || peer.match === 0 || !peer.hasResponded) return false;
  return environment.nowMs() - peer.lastContactMs < environment.config.electionTimeoutMs;
}
