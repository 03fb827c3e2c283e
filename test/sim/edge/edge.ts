import type { FeedReply, FeedRequest, Push, PushReply } from '../../../src/shared/api/feed.ts';
import { must } from '../../../src/shared/lib/assert.ts';
import type { Checkers } from '../checkers/checkers.ts';
import type { Member } from '../member.ts';
import type { Network } from '../network.ts';
import { CLUSTER } from '../plan.ts';
import type { ServingInstance } from '../serving.ts';
import type { World } from '../world.ts';
import { Calls } from './calls.ts';
import { Isolate } from './isolate.ts';
import { Replica, type ReplicaInstance, type ReplicaSite } from './replica.ts';

/** The replicas and the isolates around the members. Only the profile `edge` has any. */
export class Edge implements ReplicaSite {
  readonly replicas: readonly Replica[];
  readonly isolates: readonly Isolate[];
  readonly #world: World;
  readonly #calls: Calls;
  readonly #checkers: Checkers;
  readonly #members: () => readonly Member[];

  constructor(
    world: World,
    network: Network,
    checkers: Checkers,
    members: () => readonly Member[],
  ) {
    const { replicas = [], isolates = [] } = world.plan.edge ?? {};
    this.#world = world;
    this.#calls = new Calls(world, network);
    this.#checkers = checkers;
    this.#members = members;
    this.replicas = replicas.map((plan) => new Replica(world, this, plan));
    this.isolates = isolates.map((clock, i) => new Isolate(world, this.#calls, `i${i + 1}`, clock));
  }

  feed(from: ReplicaInstance, parent: string, request: FeedRequest): Promise<FeedReply> {
    const member = this.#members().find(({ id }) => `${CLUSTER}/${id}` === parent);
    const serve = ({ runtime }: Feeding) => runtime.feed(request);
    if (request.kind === 'chunk' && request.sequence === 0) {
      this.#world.coverage.add('replicaSnapshots');
    }
    return this.#calls.call<Feeding, FeedReply>(
      from,
      member ?? this.#replica(parent),
      request.kind,
      serve,
      true,
    );
  }

  push(from: ServingInstance, replica: string, push: Push): Promise<PushReply> {
    const serve = ({ runtime }: ReplicaInstance) => runtime.push(push);
    this.#world.coverage.add('replicaPushes');
    return this.#calls.call(from, this.#replica(replica), 'push', serve, true);
  }

  stepped(instance: ReplicaInstance): void {
    this.#checkers.replicaStepped(instance);
  }

  #replica(name: string): Replica {
    const replica = this.replicas.find(({ id }) => id === name);
    return must(replica, `there is no object ${name}`);
  }
}

type Feeding = ServingInstance & {
  readonly runtime: { feed(request: FeedRequest): Promise<FeedReply> };
};
