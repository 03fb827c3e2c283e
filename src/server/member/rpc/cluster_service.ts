import type { DescMethod, Message } from '@bufbuild/protobuf';
import type { GenMessage } from '@bufbuild/protobuf/codegenv2';
import type { CallContext } from '../../../shared/api/call.ts';
import { FIRST_MEMBER } from '../../../shared/api/clusters/objects.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import {
  Cluster,
  type Member,
  type MemberAddRequest,
  type MemberRemoveRequest,
} from '../../../shared/api/gen/rpc_pb.ts';
import { clientUrlsFor } from '../../../shared/api/placement/client_urls.ts';
import { isPeerUrl, nameInUrl, replacedInUrl } from '../../../shared/api/placement/peer_url.ts';
import { must } from '../../../shared/lib/assert.ts';
import type { Membership } from '../../state/member_table.ts';
import { idFromUint64 } from '../identity.ts';
import { prepareAddition } from '../membership/addition.ts';
import { listMembers } from '../membership/cluster_membership.ts';
import { checkMove } from '../membership/move.ts';
import {
  awaitPeers,
  awaitVoters,
  checkAdd,
  checkPeerUrls,
  checkPromote,
  checkRemove,
  transferTarget,
} from '../membership/reconfig_check.ts';
import { type Route, unary } from '../requests/service.ts';
import type { RunningMember } from '../running_member.ts';

/** How often a member checks whether it has applied a change that the leader has made. */
const APPLIED_POLL_MS = 10;

/**
 * etcd's Cluster service. The leader changes the voters, because it knows the progress of all
 * members; the others forward these requests. As in etcd, the headers have no revision.
 */
export function clusterService(member: RunningMember): Route[] {
  const { method } = Cluster;
  return [
    unary(method.memberList, async (request, context) => {
      if (request.linearizable) await member.consensus.linearizable(context);
      return listed(member, context);
    }),
    unary(method.memberAdd, async (request, context) => {
      checkUrls(member, request.peerURLs);
      await awaitVoters(member.environment, member.node);
      if (isLeader(member)) return addMember(member, request, context);
      return forward(member, method.memberAdd, request, context, (all, { member: added }) =>
        all.some(({ id }) => id === added?.ID),
      );
    }),
    unary(method.memberRemove, async (request, context) => {
      checkFirstStays(member, request.ID, []);
      await awaitVoters(member.environment, member.node);
      if (isLeader(member)) return removeMember(member, request, context);
      return forwardRemove(member, request, context);
    }),
    unary(method.memberPromote, async (request, context) => {
      await awaitPeers(member.environment, member.node, (id) => id === idFromUint64(request.ID));
      if (!isLeader(member)) {
        return forward(member, method.memberPromote, request, context, (all) =>
          all.some(({ id, isLearner }) => id === request.ID && !isLearner),
        );
      }
      checkPromote(member.environment, member.node, request.ID);
      const value = { $typeName: 'edgetcd.MemberPromote' as const, memberId: request.ID };
      await member.consensus.reconfigure({ case: 'memberPromote', value }, context);
      return listed(member, context);
    }),
    // An update does not change the voters, so any member can propose it.
    unary(method.memberUpdate, async (request, context) => {
      const { ID: memberId, peerURLs: peerUrls } = request;
      if (!hasMember(member, memberId)) {
        // Another member may have added it a moment ago. etcd finds the member through the log.
        await member.consensus.linearizable(context);
        if (!hasMember(member, memberId)) throw EtcdError.of('memberNotFound');
      }
      checkUrls(member, peerUrls);
      checkFirstStays(member, memberId, peerUrls);
      checkMove(member, peerUrls, { id: idFromUint64(memberId) });
      const value = { $typeName: 'edgetcd.MemberUpdate' as const, memberId, peerUrls };
      await member.consensus.propose({ case: 'memberUpdate', value }, context);
      return listed(member, context);
    }),
  ];
}

async function addMember(
  member: RunningMember,
  { peerURLs, isLearner }: MemberAddRequest,
  context: CallContext,
) {
  const { environment, node } = member;
  checkPeerUrls(node, peerURLs);
  checkMove(member, peerURLs, { isLearner });
  // A move must also be able to replace a voter that has failed.
  if (!peerURLs.some((url) => replacedInUrl(url).length > 0))
    checkAdd(environment, node, isLearner);
  const value = await prepareAddition(environment, peerURLs, isLearner);
  await member.consensus.reconfigure({ case: 'memberAdd', value }, context);
  const added = members(member).find(({ ID }) => ID === value.memberId);
  return {
    ...listed(member, context),
    member: must(added, 'a member that was added is on the list'),
  };
}

/** Removes a member. A leader that removes itself first transfers the leadership. */
async function removeMember(
  member: RunningMember,
  request: MemberRemoveRequest,
  context: CallContext,
) {
  const { environment, node } = member;
  checkRemove(environment, node, request.ID);
  const self = environment.identity.memberId;
  const successor = idFromUint64(request.ID) === self ? transferTarget(node.status.raft) : null;
  if (successor !== null) {
    await member.leadershipTransfer.to(successor).catch(() => undefined);
    if (!isLeader(member)) return forwardRemove(member, request, context);
  }
  const value = { $typeName: 'edgetcd.MemberRemove' as const, memberId: request.ID };
  await member.consensus.reconfigure({ case: 'memberRemove', value }, context);
  return listed(member, context);
}

function forwardRemove(member: RunningMember, request: MemberRemoveRequest, context: CallContext) {
  return forward(member, Cluster.method.memberRemove, request, context, (all) =>
    all.every(({ id }) => id !== request.ID),
  );
}

/**
 * Lets the leader make a change, and waits until this member has applied it, so that the next
 * request here sees it. The change has succeeded even if the wait times out, for example because
 * this member was the one removed.
 */
async function forward<R extends Message & { members: Member[] }>(
  member: RunningMember,
  method: DescMethod & { output: GenMessage<R> },
  request: Message,
  context: CallContext,
  isApplied: (members: Membership['all'], response: R) => boolean,
) {
  const { environment } = member;
  const response = await member.leaderClient.call<GenMessage<R>>(method, request, context);
  const lastMs = environment.nowMs() + environment.config.electionTimeoutMs;
  while (!isApplied(member.machine.membership.all, response) && environment.nowMs() < lastMs) {
    await new Promise<void>((resolve) => environment.setTimer(resolve, APPLIED_POLL_MS));
  }
  return { ...response, ...listed(member, context, response.members) };
}

function listed(member: RunningMember, { clientUrl }: CallContext, all = members(member)) {
  const { name } = member.environment.config;
  const shown = all.map((each) => {
    const known = { name: each.name, peerUrls: each.peerURLs, clientUrls: each.clientURLs };
    return { ...each, clientURLs: clientUrlsFor(known, name, clientUrl) };
  });
  return { header: member.header(0), members: shown };
}

function isLeader({ node }: RunningMember): boolean {
  return node.soft.role === 'leader';
}

function members({ machine }: RunningMember) {
  return listMembers(machine.membership);
}

function hasMember(member: RunningMember, memberId: bigint): boolean {
  return members(member).some(({ ID }) => ID === memberId);
}

/** Protects the first member of a named cluster. @param urls the new ones of the member */
function checkFirstStays(member: RunningMember, id: bigint, urls: readonly string[]): void {
  if (member.environment.config.definition === null) return;
  const isFirst = ([url = '']: readonly string[]) => nameInUrl(url) === FIRST_MEMBER;
  const { peerURLs = [] } = members(member).find(({ ID }) => ID === id) ?? {};
  if (isFirst(peerURLs) && !isFirst(urls)) throw EtcdError.of('firstMemberStays');
}

/** As in etcd, there must be at least one URL, and each must have only scheme, host and port. */
function checkUrls({ environment }: RunningMember, urls: readonly string[]): void {
  if (urls.length === 0 || !urls.every(isPeerUrl)) throw EtcdError.of('memberUrlsInvalid');
  const isNamed = environment.config.definition !== null;
  if (isNamed && urls.some((url) => nameInUrl(url) === '')) throw EtcdError.of('memberElsewhere');
}
