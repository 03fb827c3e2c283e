import { create, toBinary } from '@bufbuild/protobuf';
import { FIRST_MEMBER } from '../../../shared/api/clusters/objects.ts';
import type { Command } from '../../../shared/api/gen/command_pb.ts';
import { MemberListResponseSchema, type ResponseHeader } from '../../../shared/api/gen/rpc_pb.ts';
import { hostOf, isLocation } from '../../../shared/api/placement/location.ts';
import type { MemberHint } from '../../../shared/api/placement/member_hint.ts';
import { type MoveStep, nextMoveStep } from '../../../shared/api/placement/move_plan.ts';
import { requestTimeoutMs } from '../../../shared/config.ts';
import type { MemberId } from '../../raft/message.ts';
import type { SoftState } from '../../raft/ready.ts';
import type { MemberInfo, Membership } from '../../state/member_table.ts';
import type { MemberEnvironment } from '../environment.ts';
import { idToUint64 } from '../identity.ts';
import { type DirectoryEntry, hintsOf, type MemberDirectory } from '../peers/member_directory.ts';
import type { Node } from '../raft_node/node.ts';

/** How many election timeouts a removed leader waits for a successor before it leaves. */
const SUCCESSOR_ELECTIONS_MAX = 2;
/** The maximum interval at which a member asks whether it was removed. */
const ASK_MS_MAX = 60_000;

/** The members of the cluster as this member has applied them, and its own role among them. */
export class ClusterMembership {
  readonly #environment: MemberEnvironment;
  readonly #node: Node;
  #leaderName: string | null = null;
  #isLearner = false;
  #isVoter = false;
  #memberHints: readonly MemberHint[] | null = null;
  #isSpread = false;
  #moveStep: MoveStep<DirectoryEntry> | null = null;
  /** The newcomer of a move that has become a voter, and whether it may serve clients yet. */
  #promotion: { readonly id: MemberId; isSettled: boolean } | null = null;
  #makesWay = false;
  #published = false;
  #leaving = false;
  #asking = false;
  #isMisaddressed = false;

  constructor(environment: MemberEnvironment, node: Node) {
    this.#environment = environment;
    this.#node = node;
    this.membersChanged();
  }

  get directory(): MemberDirectory {
    return this.#environment.peers.directory;
  }

  get leaderName(): string | null {
    return this.#leaderName;
  }

  /** A learner serves only its status, its snapshot, and reads that may be stale. */
  get isLearner(): boolean {
    return this.#isLearner;
  }

  /** Whether this member has applied that it is a voter. False for a learner and a new member. */
  get isVoter(): boolean {
    return this.#isVoter;
  }

  /** For the gateway. Null: the members are those that the variables of the deployment name. */
  get memberHints(): readonly MemberHint[] | null {
    return this.#memberHints;
  }

  /** Whether the members are in several locations, between which the gateway must choose. */
  get isSpread(): boolean {
    return this.#isSpread;
  }

  /** Null if no move is under way. */
  get moveStep(): MoveStep<DirectoryEntry> | null {
    return this.#moveStep;
  }

  /** A move is about to remove this member, which could not finish a further call. */
  get makesWay(): boolean {
    return this.#makesWay;
  }

  /**
   * A peer has sent messages for another member. This one may have slept through its removal, and
   * now stand in the way of a new member with its URL.
   */
  misaddressed(): void {
    this.#isMisaddressed = true;
    this.#askWhetherRemoved();
  }

  /** Takes over the applied members after a change. */
  membersChanged(): void {
    const { peers, identity } = this.#environment;
    const { membership } = this.#node.machine;
    peers.follow(membership);
    this.#environment.onMembers?.(this.directory.members);
    const self = this.#self(membership);
    // Clients may call the member before it has applied the entry that added it.
    this.#isLearner = self?.isLearner ?? identity.learner === true;
    this.#isVoter = self ? !self.isLearner : !identity.arrived;
    this.#moveStep = nextMoveStep(this.directory.members);
    this.#followPromotion();
    this.#updateHints();
    this.#leaderChanged();
    if (self) this.#publish(self);
    else if (membership.isRemoved(idToUint64(identity.memberId))) this.#leave();
  }

  softStateChanged({ leader }: SoftState): void {
    this.#leaderChanged();
    const self = this.#self(this.#node.machine.membership);
    if (leader !== null && self) this.#publish(self);
    if (leader === null && !this.#isVoter) this.#askWhetherRemoved();
  }

  /** The MemberListResponse for a member that joins. */
  memberList(header: ResponseHeader): Uint8Array {
    const members = listMembers(this.#node.machine.membership);
    const response = create(MemberListResponseSchema, { header, members });
    return toBinary(MemberListResponseSchema, response);
  }

  /** Gateways get a new voter after an election timeout, by when it has applied its promotion. */
  #followPromotion(): void {
    const id = this.#moveStep?.kind === 'remove' ? this.#moveStep.newcomer.id : undefined;
    if (id === this.#promotion?.id) return;
    const promotion = id === undefined ? null : { id, isSettled: false };
    this.#promotion = promotion;
    if (promotion === null) return;
    const settle = () => {
      promotion.isSettled = true;
      this.#node.guard(() => this.#updateHints());
    };
    this.#environment.setTimer(settle, this.#environment.config.electionTimeoutMs);
  }

  /** While a newcomer replaces a voter, gateways treat first one, then the other as a learner. */
  #updateHints(): void {
    const { config, identity } = this.#environment;
    const step = this.#moveStep?.kind === 'remove' ? this.#moveStep : null;
    const leaving = this.#promotion?.isSettled ? step?.voters[0] : undefined;
    const spared = leaving ?? step?.newcomer;
    const members = this.directory.members.map((m) =>
      m === spared ? { ...m, isLearner: true } : m,
    );
    const hints = hintsOf(members, config.locations);
    const isListed = this.directory.confIndex === 0 && step === null && this.#areFoundersListed;
    this.#memberHints = isListed ? null : hints;
    this.#makesWay = leaving?.id === identity.memberId;
    const hosts = hints?.map(({ location: at }) => (at && isLocation(at) ? hostOf(at) : null));
    this.#isSpread = new Set(hosts).size > 1;
  }

  /** Not so after a restore in place, if members had been added or removed before it. */
  get #areFoundersListed(): boolean {
    const { config } = this.#environment;
    // A gateway knows only the first member of a named cluster.
    const listed = config.definition ? [FIRST_MEMBER] : config.members.map(({ name }) => name);
    const { members } = this.directory;
    return members.length === listed.length && members.every(({ name }) => listed.includes(name));
  }

  #self({ all }: Membership): MemberInfo | undefined {
    const id = idToUint64(this.#environment.identity.memberId);
    return all.find((member) => member.id === id);
  }

  #leaderChanged(): void {
    const { leader } = this.#node.soft;
    this.#leaderName = leader === null ? null : this.directory.nameOf(leader) || null;
  }

  /** Publishes this member's name and URLs, unless the cluster already has them. */
  #publish(known: MemberInfo): void {
    const { config } = this.#environment;
    const node = this.#node;
    if (this.#published || node.soft.leader === null) return;
    const { name, clientUrls, addresses } = config;
    const address = addresses.find((peer) => peer.name === name);
    const peerUrls = address ? [address.url] : [...known.peerUrls];
    this.#published = true;
    const same = (a: readonly string[], b: readonly string[]) => a.join() === b.join();
    const isKnown = known.name === name && same(known.clientUrls, clientUrls);
    if (isKnown && same(known.peerUrls, peerUrls)) return;
    const request: Command['request'] = {
      case: 'memberPublish',
      value: {
        $typeName: 'edgetcd.MemberPublish',
        memberId: known.id,
        name,
        clientUrls: [...clientUrls],
        peerUrls: address ? peerUrls : [],
      },
    };
    node.propose(request, requestTimeoutMs(config.electionTimeoutMs), ({ error }) => {
      if (error) this.#published = false;
    });
  }

  /**
   * Leaves the cluster after this member has applied its own removal. A leader first waits for a
   * successor, so that clients need not wait for an election. The member keeps responding to its
   * peers until one of them reports the removal: peers that do not know yet that the change is
   * committed may need its vote (Raft thesis §4.2.2).
   */
  #leave(): void {
    if (this.#leaving) return;
    this.#leaving = true;
    const environment = this.#environment;
    const { config } = environment;
    const lastMs = environment.nowMs() + SUCCESSOR_ELECTIONS_MAX * config.electionTimeoutMs;
    const leaveWhenReplaced = () => {
      const leads = this.#node.soft.role === 'leader';
      if (leads && this.#environment.nowMs() < lastMs) return this.#wait(leaveWhenReplaced);
      this.#environment.left();
      this.#askWhetherRemoved();
    };
    // The wait lets responses in flight reach their clients first.
    this.#wait(leaveWhenReplaced);
  }

  /**
   * Asks the other members whether this one was removed: the reply to any frame says so. The leader
   * does not contact a removed member, and a non-voter does not campaign, so it would never learn
   * of its removal otherwise.
   */
  #askWhetherRemoved(afterMs = this.#environment.config.electionTimeoutMs): void {
    if (this.#asking) return;
    this.#asking = true;
    this.#environment.setTimer(() => {
      this.#asking = false;
      // A member that has stopped must not keep its object awake.
      if (this.#node.guard(() => true) === null) return;
      const { leader } = this.#node.soft;
      const isInDoubt = this.#leaving || this.#isMisaddressed;
      this.#isMisaddressed = false;
      if (!isInDoubt && (leader !== null || this.#isVoter)) return;
      for (const { id } of this.directory.members) {
        if (id === this.#environment.identity.memberId) continue;
        void this.#environment.links.request(id, { kind: 'hello' }).catch(() => undefined);
      }
      this.#askWhetherRemoved(Math.min(2 * afterMs, ASK_MS_MAX));
    }, afterMs);
  }

  #wait(callback: () => void): void {
    this.#environment.setTimer(callback, this.#environment.config.heartbeatIntervalMs);
  }
}

/** The members in the form of etcd's API. */
export function listMembers({ all }: Membership) {
  return all.map(({ id, name, peerUrls, clientUrls, isLearner }) => ({
    ID: id,
    name,
    peerURLs: [...peerUrls],
    clientURLs: [...clientUrls],
    isLearner,
  }));
}
