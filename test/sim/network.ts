import type { MemberEnvironment } from '../../src/server/member/environment.ts';
import type { SnapshotSource } from '../../src/server/member/node_environment.ts';
import { handlePeerFrame } from '../../src/server/member/peer_handler.ts';
import type { MemberId, Message } from '../../src/server/raft/message.ts';
import type { FrameBody, FrameReply } from '../../src/server/transport/frame.ts';
import { intBetween } from '../../src/shared/lib/prng.ts';
import { membersIn } from './disk.ts';
import type { Instance } from './instance.ts';
import type { Member } from './member.ts';
import type { Observer } from './observer.ts';
import { isWhole } from './plan.ts';
import { chance, exponential } from './random.ts';
import { SnapshotTransfer } from './snapshot_transfer.ts';
import type { World } from './world.ts';

const STRAY_FACTOR = 100;
/** The number of election timeouts after which no sent message can arrive. */
export const LATENESS_MAX = 8;

export interface SlowKinds {
  readonly member: MemberId;
  readonly kinds: ReadonlySet<Message['type']>;
  readonly delayMs: number;
}

/**
 * The network between members: requests and responses, as over WebSockets between objects. A
 * request reaches the member's current instance, or a superseded one that still has its sockets; a
 * response reaches only the instance that sent the request. Both can be lost, delayed, duplicated
 * and reordered.
 */
export class Network {
  /** Additional loss during a burst. */
  burstLoss = 0;
  /** The kinds of message that are delayed, to and from one member. */
  slow: SlowKinds | null = null;
  readonly #world: World;
  readonly #observer: Observer;
  readonly #all: () => readonly Member[];
  /** Directed links that are cut, as `from>to`. */
  readonly #cut = new Set<string>();
  /** Links that drop requests, but still deliver responses to the other side's requests. */
  readonly #cutForRequests = new Set<string>();
  readonly #lastArrivalUs = new Map<string, number>();
  /** By receiver and member, the highest epoch in a received message. */
  readonly #epochs = new Map<Instance, Map<MemberId, number>>();

  constructor(world: World, observer: Observer, all: () => readonly Member[]) {
    this.#world = world;
    this.#observer = observer;
    this.#all = all;
  }

  /** The links of one instance to the other members. */
  linksOf(instance: Instance): MemberEnvironment['links'] {
    return {
      send: (to, messages) => this.#request(instance, to, this.#asSent(messages)),
      sendSnapshot: (to, source) => this.#sendSnapshot(instance, to, source),
      request: (to, body, waitMs) => this.#exchange(instance, to, body, waitMs),
    };
  }

  cut(from: MemberId, to: MemberId): void {
    this.#cut.add(`${from}>${to}`);
  }

  /** As behind a NAT: one side can send requests, the other can only respond. */
  cutRequests(from: MemberId, to: MemberId): void {
    this.#cutForRequests.add(`${from}>${to}`);
  }

  healAll(): void {
    this.#cut.clear();
    this.#cutForRequests.clear();
  }

  /**
   * Delivers a message one way. It calls `arrive` once or more often, or else `lose` at some time.
   */
  carry(from: MemberId, to: MemberId, arrive: () => void, lose: () => void, extraMs = 0): void {
    const { plan, prng, coverage, faulty } = this.#world;
    if (this.#loses(from, to)) {
      // The sender detects a rejected connection at once, a silent one after a while, a lost
      // response never.
      if (chance(prng, 0.7)) this.#world.after(this.#latencyMs(20), lose);
      return;
    }
    const link = `${from}>${to}`;
    const delayMs = this.#latencyMs() + extraMs + (this.#find(from)?.stallLeftMs ?? 0);
    const atUs = this.#world.nowUs + Math.ceil(delayMs * 1000);
    if (atUs < (this.#lastArrivalUs.get(link) ?? 0)) coverage.add('messagesOvertaken');
    else this.#lastArrivalUs.set(link, atUs);
    this.#world.at(atUs, arrive);
    if (!faulty || !chance(prng, plan.duplicateProbability)) return;
    coverage.add('messagesDuplicated');
    this.#world.after(this.#latencyMs(50), arrive);
  }

  #request(sender: Instance, to: MemberId, messages: readonly Message[]): void {
    this.#world.note(sender.name, 'sends', messages);
    const fail = () =>
      sender.step('finds unreachable', to, () => {
        this.#world.coverage.add('messagesLost');
        sender.node.unreachable(
          to,
          messages.some(({ type }) => type === 'propose'),
        );
      });
    const arrive = () => {
      const receiver = this.#reached(to);
      this.#forward(sender, to);
      if (receiver === null) return this.#world.after(this.#latencyMs(), fail);
      if (!this.#mayMeet(sender, receiver)) return;
      if (this.#isRemoved(sender, receiver)) {
        if (mayTell(this.#find(to), sender.id)) this.#tellRemoved(sender);
        return;
      }
      const receive = () => {
        this.#hears(receiver, messages);
        receiver.node.receive(messages, (replies) => this.#respond(receiver, sender, replies));
      };
      if (receiver.state === 'running') receiver.request('receives', messages, receive, fail);
      else this.#overOldSocket(receiver, messages, receive, fail);
    };
    if (this.#cutForRequests.has(`${sender.id}>${to}`)) {
      this.#world.coverage.add('messagesCut');
      this.#world.after(this.#latencyMs(20), fail);
    } else this.carry(sender.id, to, arrive, fail, this.#extraMs(sender.id, to, messages));
  }

  /** A call from one member to another, as over a fetch: one response, or a timeout. */
  #exchange(asker: Instance, to: MemberId, body: FrameBody, waitMs = 0): Promise<FrameReply> {
    const sender = { clusterId: '', memberId: asker.id, databaseId: '' };
    return new Promise((resolve, reject) => {
      let ended = false;
      const end = (verb: string, then: () => void) => {
        if (ended) return;
        ended = true;
        asker.step(verb, to, then);
      };
      const fail = () => end('has no answer', () => reject(new Error('no answer')));
      const answer = (reply: FrameReply) => end('is answered', () => resolve(reply));
      const arrive = () => {
        const receiver = this.#current(to);
        this.#forward(asker, to);
        if (body.kind === 'hello' && mayTell(this.#find(to), asker.id)) this.#tellRemoved(asker);
        if (receiver === null || this.#isRemoved(asker, receiver)) return fail();
        const serve = async () => {
          const peers = { identities: { check: () => null } } as never;
          const member = {
            self: null,
            peers,
            server: receiver.runtime,
            reason: '',
            async sync() {},
          };
          const reply = await handlePeerFrame({ sender, body }, member);
          this.carry(to, asker.id, () => answer(reply), fail);
        };
        receiver.request('is called by', asker.id, () => receiver.track(serve()), fail);
      };
      this.carry(asker.id, to, arrive, fail);
      this.#world.after(Math.max(this.#world.plan.electionTimeoutMs * 2, waitMs), fail);
    });
  }

  #respond(responder: Instance, asker: Instance, replies: readonly Message[]): void {
    if (!responder.alive || replies.length === 0) return;
    const sent = this.#asSent(replies);
    responder.observeSending(sent);
    this.#world.note(responder.name, 'answers', sent);
    const arrive = () => {
      if (!this.#mayMeet(responder, asker)) return;
      asker.step('is answered', sent, () => {
        this.#hears(asker, sent);
        asker.node.receiveReplies(sent);
      });
    };
    const fail = () =>
      asker.step('has no answer', responder.id, () => {
        this.#world.coverage.add('responsesLost');
        asker.node.unreachable(responder.id, true);
      });
    const extraMs = this.#extraMs(responder.id, asker.id, sent);
    this.carry(responder.id, asker.id, arrive, fail, extraMs);
  }

  #sendSnapshot(sender: Instance, to: MemberId, source: SnapshotSource): void {
    this.#world.coverage.add('snapshotsSent');
    const transfer = new SnapshotTransfer(this.#world, sender, source, {
      carry: (arrive, lose) => this.carry(sender.id, to, arrive, lose),
      receiver: () => this.#current(to),
      to,
    });
    transfer.start();
  }

  #hears(receiver: Instance, messages: readonly Message[]): void {
    this.#observer.receiving(receiver, messages);
    const known = this.#epochs.get(receiver) ?? new Map<MemberId, number>();
    for (const { from, epoch } of messages) known.set(from, Math.max(known.get(from) ?? 0, epoch));
    this.#epochs.set(receiver, known);
  }

  /**
   * An unfenced instance reaches only members that know its successor's epoch. It could mislead all
   * others, because epochs protect only those that know a newer one.
   */
  #mayMeet(sender: Instance, receiver: Instance): boolean {
    if (!sender.unfenced) return true;
    const known = this.#epochs.get(receiver)?.get(sender.id) ?? 0;
    if (known <= sender.epoch) return false;
    this.#world.coverage.add('messagesOfUnfencedZombies');
    return true;
  }

  /**
   * Whether the receiver rejects the sender as removed. A leader that has removed itself is still
   * accepted, because it must complete that change.
   */
  #isRemoved(sender: Instance, receiver: Instance): boolean {
    if (this.#world.plan.profile !== 'membership') return false;
    const { machine, soft } = receiver.node;
    return soft.leader !== sender.id && machine.membership.isRemoved(BigInt(`0x${sender.id}`));
  }

  /**
   * Whether a running voter knows that the member was removed. What a learner knows does not count,
   * because it cannot vote.
   */
  isKnownRemoved(id: MemberId): boolean {
    return this.#all().some((member) => mayTell(member, id));
  }

  /** The object of a former member leads to the present ones: see membership/forwarding.ts. */
  #forward(sender: Instance, to: MemberId): void {
    if (!isWhole(this.#world.plan) || !this.#find(to)?.retired) return;
    if (sender.node.soft.role !== 'leader' && this.isKnownRemoved(sender.id))
      this.#tellRemoved(sender);
  }

  /** Notifies a member of its removal, so that its server stops it. */
  #tellRemoved(sender: Instance): void {
    this.#world.coverage.add('removedMembersRefused');
    this.#world.after(this.#latencyMs(), () => this.#find(sender.id)?.removalReported());
  }

  #find(id: MemberId): Member | null {
    return this.#all().find((member) => member.id === id) ?? null;
  }

  /** A socket belongs to the instance that accepted it, as long as that instance runs. */
  #reached(id: MemberId): Instance | null {
    const { plan, prng } = this.#world;
    const zombie = this.#find(id)?.zombies.find(({ unfenced }) => !unfenced);
    if (!plan.oldSockets || zombie === undefined || chance(prng, 0.5)) return this.#current(id);
    return zombie;
  }

  #overOldSocket(
    receiver: Instance,
    messages: readonly Message[],
    receive: () => void,
    fail: () => void,
  ): void {
    this.#world.coverage.add('messagesToSuperseded');
    receiver.step('still receives', messages, receive);
    // The sockets close with their instance.
    if (!receiver.alive) this.#world.after(this.#latencyMs(), fail);
  }

  #current(id: MemberId): Instance | null {
    return this.#find(id)?.current ?? null;
  }

  #extraMs(from: MemberId, to: MemberId, messages: readonly Message[]): number {
    const { slow } = this;
    if (slow === null || (slow.member !== from && slow.member !== to)) return 0;
    if (!messages.some(({ type }) => slow.kinds.has(type))) return 0;
    this.#world.coverage.add('messagesOfSlowKinds');
    return slow.delayMs * this.#world.prng.next();
  }

  #loses(from: MemberId, to: MemberId): boolean {
    const { plan, prng, coverage, faulty } = this.#world;
    if (this.#cut.has(`${from}>${to}`) && (faulty || plan.edge !== null)) {
      coverage.add('messagesCut');
      return true;
    }
    return faulty && chance(prng, plan.lossProbability + this.burstLoss);
  }

  /** @param factorMax the time is multiplied by up to this factor */
  #latencyMs(factorMax = 1): number {
    const { plan, prng, faulty } = this.#world;
    const usual = plan.latencyMs / 2 + exponential(prng, plan.latencyMs / 2);
    const stray = faulty && chance(prng, plan.strayProbability) ? STRAY_FACTOR : 1;
    const factor = factorMax === 1 ? stray : stray * intBetween(prng, 1, factorMax);
    return Math.min(usual * factor, plan.electionTimeoutMs * LATENESS_MAX);
  }

  /**
   * Messages are values. In some runs they are frozen, which exposes a member that changes a
   * message after sending it.
   */
  #asSent(messages: readonly Message[]): readonly Message[] {
    if (!this.#world.plan.freezeMessages) return messages;
    for (const message of messages) {
      Object.freeze(message);
      if (message.type === 'append') Object.freeze(message.entries);
    }
    return Object.freeze(messages.slice());
  }
}

/**
 * Whether the member runs, votes, and knows that the other was removed, even after a restart. A
 * removed member that was notified has stopped, and cannot help a member that forgets the removal.
 */
function mayTell(member: Member | null, removed: MemberId): boolean {
  if (member === null || member.current === null) return false;
  const { voters } = member.current.node.status.raft.confState;
  if (!voters.includes(member.id)) return false;
  return membersIn(member.durable).isRemoved(BigInt(`0x${removed}`));
}
