import type { MemberId } from '../../src/server/raft/message.ts';
import type { MemberInfo } from '../../src/server/state/member_table.ts';
import { Checkers } from './checkers/checkers.ts';
import type { DiskImage } from './disk_image.ts';
import { Edge } from './edge/edge.ts';
import type { Instance } from './instance.ts';
import { Member } from './member.ts';
import { Network } from './network.ts';
import type { MemberPlan } from './plan.ts';
import type { World } from './world.ts';

/** All present and former members, their network, the replicas and isolates, and the checkers. */
export class Cluster {
  readonly checkers: Checkers;
  readonly network: Network;
  readonly edge: Edge;
  readonly #world: World;
  readonly #members: Member[] = [];
  /** The last disk image of every member. The acknowledged entries of a lost disk still count. */
  readonly #images = new Map<MemberId, DiskImage>();

  constructor(world: World) {
    this.#world = world;
    this.checkers = new Checkers(world, this.#images);
    this.network = new Network(world, this.checkers, () => this.#members);
    this.edge = new Edge(world, this.network, this.checkers, () => this.#members);
    const founders = world.plan.members.map(({ id }) => infoOf(id));
    for (const plan of world.plan.members) this.#add(plan, founders);
  }

  /** The members that run or will restart. */
  get members(): readonly Member[] {
    return this.#members.filter(({ retired }) => !retired);
  }

  find(id: MemberId): Member | null {
    return this.#members.find((member) => member.id === id) ?? null;
  }

  /** Instances that lead, or believe that they do. */
  get leaders(): Instance[] {
    const currents = this.members.flatMap(({ current }) => (current === null ? [] : [current]));
    return currents.filter(({ node }) => node.soft.role === 'leader');
  }

  /** Sets every member's wall clock to the one that is furthest ahead. */
  alignWallClocks(): void {
    const jumpMs = Math.max(...this.members.map(({ wallClockJumpMs }) => wallClockJumpMs));
    for (const member of this.members) member.wallClockJumpMs = jumpMs;
  }

  /** Starts a new member with an empty disk. It learns the other members from a leader. */
  join(): Member {
    const id = (this.#members.length + 1).toString(16).padStart(16, '0');
    const { prng } = this.#world;
    const clockOffsetMs = Math.floor(prng.next() * 1_000_000);
    return this.#add({ id, clockRate: 0.8 + prng.next() * 0.4, clockOffsetMs }, []);
  }

  /** Destroys the member's disk, and so the member. */
  lose(member: Member): void {
    this.#world.note(`m${member.number}`, 'loses its disk');
    member.retire();
  }

  #add(plan: MemberPlan, founders: readonly MemberInfo[]): Member {
    const member = new Member(this.#world, this.network, this.checkers, this.edge, plan, founders);
    this.#members.push(member);
    this.#images.set(member.id, member.durable);
    return member;
  }
}

function infoOf(id: MemberId): MemberInfo {
  const peerUrls = [`do://${id}`];
  return { id: BigInt(`0x${id}`), name: id, clientUrls: [], peerUrls, isLearner: false };
}
