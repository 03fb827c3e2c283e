import type { FeedOutcome, FeedReply, FeedRequest } from '../../shared/api/feed.ts';
import { type ReplicaPlace, replicaObject } from '../../shared/api/placement/replicas.ts';
import { replicaLimits } from '../../shared/config/reads/replicas.ts';
import { within } from '../member/feed/within.ts';
import type { ReaderEnvironment } from '../member/raft_node/reader_node.ts';

export interface ParentEnvironment extends Pick<ReaderEnvironment, 'setTimer'> {
  readonly place: ReplicaPlace;
  /** Calls the object of this name. */
  feed(parent: string, request: FeedRequest): Promise<FeedReply>;
}

/**
 * The objects that may feed a replica: for the first of a location any member, and for the others
 * that first one.
 */
export class Parents {
  readonly #environment: ParentEnvironment;
  /** The members that the replica knows by itself. */
  readonly #known: () => readonly string[];
  #hinted: readonly string[] = [];
  /** The member that responded last, and its leader. */
  #last: string | null = null;
  #leader: string | null = null;

  constructor(environment: ParentEnvironment, known: () => readonly string[]) {
    this.#environment = environment;
    this.#known = known;
  }

  /** Calls one parent after the other until one can respond. Every request is safe to repeat. */
  async ask(request: FeedRequest): Promise<FeedOutcome> {
    const { place } = this.#environment;
    if (place.number > 0) return this.#call(replicaObject({ ...place, number: 0 }), request);
    const tried = new Set<string | null>([null, '']);
    for (let reason = 'the cluster has no member'; ; ) {
      const member = this.#candidates(request).find((name) => !tried.has(name));
      if (!member) return { kind: 'unavailable', reason };
      tried.add(member);
      const reply = await this.#call(`${place.cluster}/${member}`, request);
      this.#hinted = reply.members ?? this.#hinted;
      if (reply.kind === 'unavailable') {
        reason = reply.reason;
        continue;
      }
      this.#last = member;
      this.#leader = reply.leader ?? null;
      return reply;
    }
  }

  /** The leader has a proof soonest. A follower sends a snapshot, so that writes do not wait. */
  #candidates(request: FeedRequest): readonly (string | null)[] {
    const all = [this.#last, ...this.#hinted, ...this.#known()];
    if (request.kind !== 'chunk') return [this.#leader, ...all];
    if (request.transferId !== null) return [this.#last];
    return [...all.filter((name) => name !== this.#leader), this.#leader];
  }

  async #call(parent: string, request: FeedRequest): Promise<FeedReply> {
    const environment = this.#environment;
    const call = environment.feed(parent, request);
    const reply = await within(environment, replicaLimits.callTimeoutMs, call);
    return reply ?? { kind: 'unavailable', reason: `${parent} does not respond` };
  }
}
