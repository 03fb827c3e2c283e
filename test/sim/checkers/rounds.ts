import type { MemberId, Message } from '../../../src/server/raft/message.ts';
import type { Instance } from '../instance.ts';
import { holds } from '../violation.ts';
import type { World } from '../world.ts';
import type { ConfigurationChecker } from './configurations.ts';
import { isQuorum } from './quorum.ts';

const ANY_TERM = -1;

/**
 * R6, for members without leader leases: a member serves a linearizable read only after a quorum
 * has sent messages in one term since the read began. A heartbeat round provides that, and so does
 * a read request that a voter forwards, or the replies to a quorum read (R10). A clock does not.
 */
export class RoundChecker {
  readonly #world: World;
  readonly #configurations: ConfigurationChecker;
  /** By term and member, the time of the last message that the member sent in the term. */
  readonly #spokenUs = new Map<number, Map<MemberId, number>>();
  /** By id: whether the instance was superseded when it first got the quorum read. */
  readonly #askedLate = new WeakMap<Instance, Map<number, boolean>>();

  constructor(world: World, configurations: ConfigurationChecker) {
    this.#world = world;
    this.#configurations = configurations;
  }

  receiving(instance: Instance, messages: readonly Message[]): void {
    for (const message of messages) {
      if (message.type !== 'quorumRead') continue;
      const asked = this.#askedLate.get(instance) ?? new Map<number, boolean>();
      const isLate = instance.state === 'superseded' && !instance.unfenced;
      if (!asked.has(message.id)) this.#askedLate.set(instance, asked.set(message.id, isLate));
    }
  }

  sending(instance: Instance, messages: readonly Message[]): void {
    for (const message of messages) {
      const { type, from } = message;
      if (type === 'quorumReadReply') {
        const isLate = this.#askedLate.get(instance)?.get(message.id);
        holds(!isLate, 'R10', () => `${instance.name} reports a log that may be outdated`);
      }
      // A pre-vote names a term that no member may have reached.
      if (type === 'vote' && message.pre) continue;
      if (type === 'voteReply' && message.pre) continue;
      // The end of a log counts in any term.
      const term = type === 'quorumReadReply' ? ANY_TERM : message.term;
      const spoken = this.#spokenUs.get(term) ?? new Map<MemberId, number>();
      this.#spokenUs.set(term, spoken.set(from, this.#world.nowUs));
    }
  }

  /** The instance serves a read that began at this time. */
  answers(instance: Instance, sinceUs: number): void {
    // The leader that confirmed the read may have a newer configuration than the instance has
    // applied.
    const configs = [instance.node.status.raft.confState, ...this.#configurations.latest];
    const alone = (id: MemberId) => id === instance.id;
    if (configs.some((config) => isQuorum(config, alone))) return;
    for (const spoken of this.#spokenUs.values()) {
      const has = (id: MemberId) => id === instance.id || (spoken.get(id) ?? -1) >= sinceUs;
      if (configs.some((config) => isQuorum(config, has))) return;
    }
    holds(false, 'R6', () => `${instance.name} answers a read without a word of a quorum`);
  }
}
