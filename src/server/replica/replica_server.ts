import type { CallContext } from '../../shared/api/call.ts';
import { Code, EtcdError } from '../../shared/api/errors/error.ts';
import type { FeedOutcome, FeedRequest, Push, PushReply } from '../../shared/api/feed.ts';
import { boundMs } from '../../shared/api/freshness.ts';
import { replicaLimits } from '../../shared/config/reads/replicas.ts';
import { inBackground } from '../../shared/lib/background.ts';
import { Authenticator } from '../member/auth/authenticator.ts';
import { Feed } from '../member/feed/feed.ts';
import { Pusher } from '../member/feed/pusher.ts';
import { eventsOf, type PartEvents } from '../member/part_events.ts';
import { frequent, type Route, type StreamRoute } from '../member/requests/service.ts';
import type { ServingMember } from '../member/rpc/dispatch.ts';
import { kvReads } from '../member/rpc/kv_service.ts';
import { byName } from '../member/rpc/routes.ts';
import { watchService } from '../member/rpc/watch_service.ts';
import { Scheduler } from '../member/scheduler.ts';
import { StateReader } from '../member/state_reader.ts';
import type { ReplicaEnvironment } from './environment.ts';
import { ReplicaNode, type ReplicaObserver } from './replica_node.ts';
import { ReplicaSource } from './replica_source.ts';
import { subscribedWatch } from './subscribed_watch.ts';

/** The gateway sends the read to a member, and does not avoid the replica for it. */
const MEMBER_ONLY = EtcdError.constant(
  Code.failedPrecondition,
  'edgetcd: a key has to expire first',
);

/** Starts a replica: the reads and watches of a member, on a node that follows a parent. */
export class ReplicaServer extends StateReader implements ServingMember {
  declare readonly environment: ReplicaEnvironment;
  declare readonly node: ReplicaNode;
  override readonly source = 'replica';
  readonly authentication: { readonly access: Authenticator };
  readonly membership = { leaderName: null, isLearner: false, memberHints: null };
  readonly quorumCheck = null;
  readonly requests = {
    readBarrier: ({ timeoutMs }: CallContext, done: (error: EtcdError | null) => void): void => {
      const { callTimeoutMs } = replicaLimits;
      this.node.barrier(Math.min(timeoutMs ?? callTimeoutMs, callTimeoutMs), done);
    },
  };
  readonly sealKeeper = { leaseWanted: () => this.node.leaseWanted() };
  readonly keyExpirer: StateReader['keyExpirer'] = {
    beforeRead: (request, _timeoutMs, done) =>
      done(this.meetsOverdue(request) ? MEMBER_ONLY : null),
  };
  readonly routes: ReadonlyMap<string, Route>;
  readonly streamRoutes: ReadonlyMap<string, StreamRoute>;
  readonly #feed: Feed;
  readonly #pusher: Pusher;
  readonly #scheduler: Scheduler;
  readonly #events: PartEvents;
  #isDiscarded = false;

  /** @throws Error if this release cannot continue from the rows */
  constructor(environment: ReplicaEnvironment) {
    super(
      environment,
      new ReplicaNode(
        environment,
        ReplicaServer.#observer(() => this),
      ),
    );
    const { node } = this;
    this.authentication = { access: new Authenticator(environment, node) };
    this.routes = byName(kvReads(this, refuseWrite).map((route) => this.#expecting(route)));
    this.streamRoutes = byName([subscribedWatch(watchService(this), this)]);
    const source = new ReplicaSource(environment, node, () => this.#pusher.subscriptionsChanged());
    this.#feed = new Feed(environment, source);
    this.#pusher = new Pusher(environment, source, () => {
      node.wake();
      this.#scheduler.reschedule(this.#pusher.tasks.push);
    });
    const parts = [...this.parts, this.#pusher, this.#feed];
    this.#scheduler = new Scheduler(environment, node, parts);
    this.#events = eventsOf(parts);
    this.#pusher.start();
    node.log.replay();
    this.watches.ready();
    inBackground(this.compaction.run());
    this.largeValues.run();
  }

  /** Serves another replica of the location. */
  feed(request: FeedRequest): Promise<FeedOutcome> {
    return this.#feed.serve(request);
  }

  /** A replica ends its subscription at the first push that concerns none of its clients. */
  push(push: Push): Promise<PushReply> {
    const { watchStreams, environment } = this;
    const isWatched = watchStreams.size > 0 || environment.hasSockets();
    return this.node.pushed(push, isWatched || this.#pusher.hasSubscribers);
  }

  /** The platform's alarm has rung. */
  alarm(): void {
    this.node.wake();
    this.node.guard(() => this.#scheduler.alarmCleared());
  }

  /** Stops for good. The subscribers would get no further push, so they stop too. */
  discard(reason: string): void {
    if (this.#isDiscarded) return;
    this.#isDiscarded = true;
    this.node.stop();
    this.#pusher.dismiss();
    this.environment.discard(reason);
  }

  /** @param server returns the server, which exists before the node calls back */
  static #observer(server: () => ReplicaServer): ReplicaObserver {
    return {
      applied: (result) => server().#events.applied(result),
      sliceApplied: (changes) => server().#events.sliceApplied(changes),
      restored: () => server().#events.restored(),
      needsPrevKv: (name) => server().watches.wantsPrevious(name),
      quiescenceChanged: (isQuiescent) => server().#scheduler.quiescenceChanged(isQuiescent),
      resuming: () => server().watches.resuming,
      lagging: () => server().#handBack(),
      obsolete: (reason) => server().discard(reason),
    };
  }

  #handBack(): void {
    // The clients resume at a member from the revision that they have last heard of.
    this.watchStreams.notifyLast();
    this.environment.handBack();
    this.#pusher.lagging();
  }

  /** The same read, after which the node keeps a proof ready for the next ones. */
  #expecting({ method, start }: Route): Route {
    return frequent(method, (request, call) => {
      const wanted = call.context.freshness ?? {};
      const ms = boundMs(wanted, this.machine.seal.record.durationMs);
      if (ms > 0) this.node.expectReads(ms);
      start?.(request as never, call);
    });
  }
}

function refuseWrite(): never {
  throw new EtcdError(Code.unimplemented, 'edgetcd: a replica serves only reads and watches');
}
