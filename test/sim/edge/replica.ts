import type { Dispatcher } from '../../../src/server/member/rpc/dispatch.ts';
import type { ReplicaEnvironment } from '../../../src/server/replica/environment.ts';
import { ReplicaServer } from '../../../src/server/replica/replica_server.ts';
import type { MemberConfig } from '../../../src/server/settings/member_config.ts';
import { EtcdError } from '../../../src/shared/api/errors/error.ts';
import type {
  FeedOutcome,
  FeedReply,
  FeedRequest,
  Push,
  PushReply,
} from '../../../src/shared/api/feed.ts';
import { type ReplicaPlace, replicaObject } from '../../../src/shared/api/placement/replicas.ts';
import { must } from '../../../src/shared/lib/assert.ts';
import type { DiskImage } from '../disk_image.ts';
import { ObjectInstance } from '../object_instance.ts';
import type { ReplicaPlan } from '../plan.ts';
import { CLUSTER_ID, configOf } from '../runtime.ts';
import { dispatcherOf, type ServingInstance } from '../serving.ts';
import { CrashSignal } from '../signals.ts';
import { SimulatedObject } from '../simulated_object.ts';
import type { Detail } from '../trace.ts';
import type { World } from '../world.ts';

/** The other objects of the cluster, and the checkers. */
export interface ReplicaSite {
  feed(from: ReplicaInstance, parent: string, request: FeedRequest): Promise<FeedReply>;
  push(from: ServingInstance, replica: string, push: Push): Promise<PushReply>;
  stepped(instance: ReplicaInstance): void;
}

/** A client's WebSocket, which outlasts the hibernation of its object. */
export interface Socket {
  readonly over: boolean;
  end(error: EtcdError): void;
  /** What the next instance needs; null if the stream is busy. */
  hibernate(): unknown;
  resume(instance: ServingInstance, saved: unknown): void;
}

/** One replica over the whole run. */
export class Replica extends SimulatedObject<ReplicaInstance> {
  readonly id: string;
  readonly place: ReplicaPlace;
  readonly config: MemberConfig;
  readonly site: ReplicaSite;
  #starts = 0;

  constructor(world: World, site: ReplicaSite, plan: ReplicaPlan) {
    const { location, number } = plan.place;
    super(world, `${location}${number}`, plan);
    this.id = replicaObject(plan.place);
    this.place = plan.place;
    this.config = configOf(world.plan, this.id);
    this.site = site;
  }

  /** The platform evicts an idle instance. The next one has the rows and the sockets. */
  hibernate(): void {
    const instance = this.current;
    if (instance === null || !instance.isIdle) return;
    const sockets = instance.openSockets.map((socket) => [socket, socket.hibernate()] as const);
    if (sockets.some(([, saved]) => saved === null)) return;
    this.world.note(instance.name, 'hibernates');
    this.world.coverage.add('replicasHibernated');
    instance.kill();
    this.current = null;
    this.start();
    const next = must<ReplicaInstance>(this.current, 'the replica has started');
    for (const [socket] of sockets) next.accept(socket);
    for (const [socket, saved] of sockets) socket.resume(next, saved);
  }

  protected startFrom(live: DiskImage): void {
    this.current = new ReplicaInstance(this.world, this, `${this.name}#${++this.#starts}`, live);
    this.current.start();
  }

  protected madeDurable(): void {}
}

/**
 * One life of a replica. It stands in for replica_lifecycle.ts, which needs SQL and Requests: the
 * replica knows its cluster from the start, and its first request makes it load a snapshot.
 */
export class ReplicaInstance
  extends ObjectInstance<Replica>
  implements ReplicaEnvironment, ServingInstance
{
  readonly identity = { clusterId: CLUSTER_ID, memberId: '0' };
  readonly signedTokens = null;
  readonly #sockets = new Set<Socket>();
  #running: { readonly server: ReplicaServer; dispatcher: Dispatcher | null } | null = null;

  get id(): string {
    return this.owner.id;
  }

  get place(): ReplicaPlace {
    return this.owner.place;
  }

  get config(): MemberConfig {
    return this.owner.config;
  }

  get runtime(): ReplicaServer {
    return must(this.#running, 'the instance has not started yet').server;
  }

  get node(): ReplicaServer['node'] {
    return this.runtime.node;
  }

  get dispatcher(): Dispatcher {
    const running = must(this.#running, 'the instance has not started yet');
    running.dispatcher ??= dispatcherOf(this);
    return running.dispatcher;
  }

  get openSockets(): Socket[] {
    return [...this.#sockets].filter(({ over }) => !over);
  }

  start(): void {
    this.track(new Promise(() => {}));
    this.step('starts', null, () => {
      this.#running = { server: new ReplicaServer(this), dispatcher: null };
    });
  }

  /** A replica that loads refuses the request, and the gateway calls a member. */
  serve(verb: string, detail: Detail, run: () => void, refuse: () => void): void {
    const serve = () => {
      if (!this.node.isLoading) return run();
      this.node.barrier(Number.POSITIVE_INFINITY, () => {});
      this.world.after(this.world.plan.electionTimeoutMs / 4, refuse);
    };
    this.request(verb, detail, serve, refuse);
  }

  accept(socket: Socket): void {
    this.#sockets.add(socket);
  }

  hasSockets(): boolean {
    return this.openSockets.length > 0;
  }

  handBack(): void {
    for (const socket of this.openSockets) {
      this.world.after(0, () => socket.over || socket.end(EtcdError.of('stopped')));
    }
  }

  feed(parent: string, request: FeedRequest): Promise<FeedOutcome> {
    return this.owner.site.feed(this, parent, request);
  }

  push(replica: string, push: Push): Promise<PushReply> {
    return this.owner.site.push(this, replica, push);
  }

  /** No run restores its cluster, so a replica is refused only before it has data. */
  discard(reason: string): void {
    const isEmpty = this.node.machine.appliedIndex === 0;
    this.fatal(isEmpty ? new CrashSignal(reason) : new Error(`it discards its data: ${reason}`));
  }

  async alarm(): Promise<void> {
    this.runtime.alarm();
  }

  protected stepped(): void {
    this.owner.site.stepped(this);
  }

  protected beforeBatch(): void {}

  protected dying(): void {}
}
