import { fromBinary } from '@bufbuild/protobuf';
import { MemberListResponseSchema } from '../../../shared/api/gen/rpc_pb.ts';
import { nameInUrl } from '../../../shared/api/placement/peer_url.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import type { MemberId } from '../../raft/message.ts';
import type { Peer } from '../../settings/member_config.ts';
import { decodeReply, encodeFrame, type PeerIdentity } from '../../transport/frame.ts';
import type { PeerLink } from '../../transport/peer_link.ts';
import type { JoinEnvironment } from '../bootstrap/join_environment.ts';
import { type ClusterIdentity, idFromUint64 } from '../identity.ts';

/** How long to wait before the next request for the member lists. */
export const MEMBER_LIST_RETRY_MS = 500;

/**
 * An object of a deployment ends after so many lists without it, because its wait is billed. It may
 * have been removed before it could join. If it is added, the leader's first frame starts it again.
 */
const DENIALS_MAX = 60;

/** Why the search failed. `clusterId` is set if a running cluster does not list this member. */
export interface NotFound {
  readonly reason: string;
  readonly clusterId: string | null;
}

/**
 * Finds the id of a member that joins an existing cluster. Resolves when a peer lists the URL of
 * this member under an id other than `exceptId`, which the member must not use.
 */
export async function findOwnMemberId(
  self: Peer,
  members: readonly Peer[],
  exceptId: MemberId | null,
  env: Pick<JoinEnvironment, 'meta' | 'connect' | 'sleep' | 'reportWaiting' | 'restart'>,
): Promise<ClusterIdentity> {
  const search = new MemberIdSearch(self, members, env);
  for (let denials = 0; ; ) {
    const found = await search.find((id) => id !== exceptId);
    if ('memberId' in found) return found;
    env.reportWaiting(found.reason);
    const isDenied = found.clusterId !== null && nameInUrl(self.url) !== '';
    if (isDenied && ++denials === DENIALS_MAX) env.restart(found.reason);
    await env.sleep(MEMBER_LIST_RETRY_MS);
  }
}

/**
 * Finds this member in the member lists of its peers by its own peer URL, as in etcd. Each search
 * keeps its connections open, so it is created once and repeated.
 */
export class MemberIdSearch {
  readonly #self: Peer;
  readonly #peers: readonly PeerLink[];
  readonly #databaseId: string;

  /** @param members the known members. This one and repeated URLs are left out. */
  constructor(
    self: Peer,
    members: readonly Peer[],
    env: Pick<JoinEnvironment, 'meta' | 'connect'>,
  ) {
    this.#self = self;
    this.#databaseId = env.meta.text('databaseId') ?? '';
    const others = members.filter(({ name, url }) => name !== self.name && !isSame(url, self.url));
    const distinct = new Map(others.map((peer) => [peer.url, peer]));
    this.#peers = [...distinct.values()].map((peer) => env.connect(peer));
  }

  /** Queries each peer once, until one lists this member's URL under an id that it may use. */
  async find(mayUse: (id: MemberId) => boolean): Promise<ClusterIdentity | NotFound> {
    const { url: ownUrl } = this.#self;
    let missing: NotFound = {
      reason: 'waiting for the members of the cluster: the settings name no other',
      clusterId: null,
    };
    for (const peer of this.#peers) {
      const list = await requestMembers(peer, this.#databaseId);
      if (typeof list === 'string') {
        // "Not listed by a running cluster" is a better reason than "a peer is unreachable".
        const reason = `waiting for the members of the cluster: ${list}`;
        if (missing.clusterId === null) missing = { reason, clusterId: null };
        continue;
      }
      const { members, clusterId, learners } = list;
      const own = members.find(({ url, id }) => isSame(url, ownUrl) && mayUse(id));
      if (own) {
        const learner = learners.has(own.id);
        return { arrived: true, clusterId, members, memberId: own.id, ...(learner && { learner }) };
      }
      const reason = `waiting to be added: no member of the cluster has the peer URL ${ownUrl}`;
      missing = { reason, clusterId };
    }
    return missing;
  }
}

/** Durable Objects of one deployment are identified by name, whatever location the URL has. */
function isSame(url: string, own: string): boolean {
  const name = nameInUrl(own);
  return url === own || (name !== '' && nameInUrl(url) === name);
}

/** The cluster as a peer knows it. */
export type MemberList = Pick<ClusterIdentity, 'clusterId' | 'members'> & {
  readonly learners: ReadonlySet<MemberId>;
  /** The same as a MemberListResponse. */
  readonly response: Uint8Array;
};

/** Requests the member list from a peer. Returns the reason if the peer has none. */
export async function requestMembers(
  link: PeerLink,
  databaseId: string,
): Promise<MemberList | string> {
  const sender: PeerIdentity = { clusterId: '', memberId: '', databaseId };
  try {
    const reply = decodeReply(
      await link.request(encodeFrame({ sender, body: { kind: 'members' } })),
    );
    if (reply.call === null || !('response' in reply.call)) return reply.reason;
    const { header, members } = fromBinary(MemberListResponseSchema, reply.call.response);
    return {
      response: reply.call.response,
      clusterId: idFromUint64(header?.clusterId ?? 0n),
      members: members.flatMap(({ ID, name, peerURLs }) =>
        peerURLs.map((url) => ({ id: idFromUint64(ID), name: name || nameInUrl(url), url })),
      ),
      learners: new Set(members.filter((each) => each.isLearner).map(({ ID }) => idFromUint64(ID))),
    };
  } catch (error) {
    return messageOf(error);
  }
}
