import type { CallContext } from '../../../shared/api/call.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import type { FeedOutcome, FeedRequest, Push, PushReply } from '../../../shared/api/feed.ts';
import { boundMs } from '../../../shared/api/freshness.ts';
import { replicaLimits } from '../../../shared/config/reads/replicas.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import { Authenticator } from '../auth/authenticator.ts';
import type { ReplicaEnvironment } from '../replica/environment.ts';
import { Feed } from '../replica/feed.ts';
import { Pusher } from '../replica/pusher.ts';
import { ReplicaNode, type ReplicaObserver } from '../replica/replica_node.ts';
import { ReplicaSource } from '../replica/replica_source.ts';
import { subscribedWatch } from '../replica/subscribed_watch.ts';
import type { ServingMember } from '../rpc/dispatch.ts';
import { kvReads } from '../rpc/kv_service.ts';
import { byName } from '../rpc/routes.ts';
import { frequent, type Route, type StreamRoute } from '../rpc/service.ts';
import { StateReader } from '../rpc/state_reader.ts';
import { watchService } from '../rpc/watch_service.ts';
import { TaskSchedule } from './task_schedule.ts';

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
  readonly #schedule: TaskSchedule;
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
      this.#schedule.setWatchdog();
    });
    this.#schedule = new TaskSchedule(environment, [this.watchStreams, this.#pusher], true, {
      guard: (work) => node.guard(work),
    });
    this.#pusher.start();
    node.log.replay();
    this.watches.ready();
    this.#tidy();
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
    this.node.guard(() => this.#schedule.alarmCleared());
    this.#pusher.tick();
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
      applied: (result) => server().#applied(result),
      sliceApplied: (changes) => server().watches.sliceApplied(changes),
      restored: () => server().#restored(),
      needsPrevKv: (name) => server().watches.wantsPrevious(name),
      quiescenceChanged: (isQuiescent) => server().#schedule.quiescenceChanged(isQuiescent),
      resuming: () => server().watches.resuming,
      lagging: () => server().#handBack(),
      obsolete: (reason) => server().discard(reason),
    };
  }

  #applied(result: ApplyResult): void {
    this.watching.applied(result);
    this.#pusher.applied(result);
    this.#feed.applied();
    if (result.command.request.case === 'compaction') this.#tidy();
  }

  #restored(): void {
    this.watching.restored();
    this.#pusher.restored();
    this.#tidy();
  }

  #handBack(): void {
    // The clients resume at a member from the revision that they have last heard of.
    this.watchStreams.notifyLast();
    this.environment.handBack();
    this.#pusher.lagging();
  }

  #tidy(): void {
    void this.compaction.run();
    this.largeValues.run();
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
