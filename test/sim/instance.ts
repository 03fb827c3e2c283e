import type { MemberEnvironment } from '../../src/server/member/environment.ts';
import type { EtcdServer } from '../../src/server/member/etcd_server.ts';
import type { ClusterIdentity } from '../../src/server/member/identity.ts';
import { MemberDirectory } from '../../src/server/member/peers/member_directory.ts';
import { PeerStats } from '../../src/server/member/platform/peer_stats.ts';
import type { Node } from '../../src/server/member/raft_node/node.ts';
import type { Readiness } from '../../src/server/member/raft_node/readiness.ts';
import type { Dispatcher } from '../../src/server/member/rpc/dispatch.ts';
import type { MemberId, Message } from '../../src/server/raft/message.ts';
import type { PersistBatch } from '../../src/server/raft/ready.ts';
import type { MemberConfig } from '../../src/server/settings/member_config.ts';
import type { Push, PushReply } from '../../src/shared/api/feed.ts';
import { limits } from '../../src/shared/config.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { EVENT_SLICES_MAX } from '../support/event_budget.ts';
import type { DiskImage } from './disk_image.ts';
import type { ReplicaSite } from './edge/replica.ts';
import { type InstanceOwner, ObjectInstance, type Timer } from './object_instance.ts';
import type { Observer } from './observer.ts';
import { dispatcherOf, type ServingInstance } from './serving.ts';
import type { Detail } from './trace.ts';
import { holds } from './violation.ts';
import type { World } from './world.ts';

/** What does not grow with the store, but is many slices of the smallest budgets: one batch. */
const FIXED_ROWS = 100;

/** What an instance knows of its member. */
export interface InstanceMember extends InstanceOwner {
  readonly id: MemberId;
  readonly number: number;
  readonly retired: boolean;
  readonly config: MemberConfig;
  readonly identity: ClusterIdentity;
  readonly site: Pick<ReplicaSite, 'push'>;
}

/** The code that an instance runs: the complete member, or in plain runs only its node. */
export interface Running {
  readonly node: Node;
  readonly readiness: Readiness;
  readonly runtime: EtcdServer | null;
}

/** One life of a member: its code and its environment. */
export class Instance
  extends ObjectInstance<InstanceMember>
  implements MemberEnvironment, ServingInstance
{
  readonly links: MemberEnvironment['links'];
  readonly config: MemberConfig;
  readonly identity: ClusterIdentity;
  readonly peers: MemberEnvironment['peers'];
  readonly peerStats = new PeerStats();
  readonly signedTokens = null;
  readonly backupBucket = null;
  backupOwner = () => '0123456789abcdef';
  readonly epoch: number;
  readonly #observer: Observer;
  #running: Running | null = null;
  #dispatcher: Dispatcher | null = null;
  #alarm: Timer | null = null;
  /** The work of the state machine before this event, with that of the checkers. */
  #slicesBefore = 0;

  constructor(
    world: World,
    owner: InstanceMember,
    live: DiskImage,
    observer: Observer,
    links: (instance: Instance) => MemberEnvironment['links'],
  ) {
    super(world, owner, `m${owner.number}#${live.epoch + 1}`, live);
    this.config = owner.config;
    this.identity = owner.identity;
    const directory = new MemberDirectory(owner.identity, owner.config.addresses);
    this.peers = { directory, follow: (membership) => directory.follow(membership) };
    this.#observer = observer;
    this.epoch = live.epoch + 1;
    this.links = this.#counted(links(this));
  }

  get id(): MemberId {
    return this.owner.id;
  }

  get node(): Node {
    return must(this.#running, 'the instance has not started yet').node;
  }

  /** Whether the node has been created. */
  get running(): boolean {
    return this.#running !== null;
  }

  get earlyReads(): EtcdServer['earlyReads'] | undefined {
    return this.#running?.runtime?.earlyReads;
  }

  /** Only in runs with complete members. */
  get runtime(): EtcdServer {
    return must(this.#running?.runtime, 'there is only a node here');
  }

  get dispatcher(): Dispatcher {
    this.#dispatcher ??= dispatcherOf(this);
    return this.#dispatcher;
  }

  /** Builds the member from rows and starts it. */
  start(build: () => Running): void {
    // Pushes and other tasks continue in promises that no call awaits.
    const { edge, quiesceAfterMs } = this.world.plan;
    if (edge || quiesceAfterMs > 0) this.track(new Promise(() => {}));
    this.step('starts', null, () => {
      this.#running = build();
      this.#observer.started(this);
      this.#slicesBefore = this.node.machine.budget.total;
      if (this.#running.runtime === null) this.#running.node.start();
    });
  }

  /** For a checker that reads in one go what the member would read in slices. */
  uncharged<T>(check: () => T): T {
    const { budget } = this.node.machine;
    const before = budget.total;
    const result = check();
    this.#slicesBefore += budget.total - before;
    return result;
  }

  override step(verb: string, detail: Detail, run: () => void): void {
    super.step(verb, detail, () => {
      this.#slicesBefore = this.#running?.node.machine.budget.total ?? 0;
      run();
    });
  }

  serve(verb: string, detail: Detail, run: () => void, refuse: () => void): void {
    const hold = () => {
      const { readiness } = must(this.#running, 'the instance has not started yet');
      if (!readiness.isReady) this.world.coverage.add('requestsHeld');
      // The rejection takes time to reach the client, which may retry at once.
      readiness.hold((reason) => (reason === null ? run() : this.world.after(1, refuse)));
    };
    this.request(verb, detail, hold, refuse);
  }

  setAlarm(atMs: number | null): void {
    if (this.#alarm !== null) this.stopTimer(this.#alarm);
    this.#alarm = atMs === null ? null : this.startTimer(atMs, 'ticks', () => this.node.tick());
  }

  push(replica: string, push: Push): Promise<PushReply> {
    return this.owner.site.push(this, replica, push);
  }

  left(): void {}

  alarm(): Promise<void> {
    return this.runtime.alarm();
  }

  protected stepped(): void {
    if (this.#running === null || this.owner.retired) return;
    const { budget, isTorn } = this.node.machine;
    const slices = budget.total - this.#slicesBefore;
    const slicesMax = EVENT_SLICES_MAX + FIXED_ROWS / limits.sliceRows;
    holds(slices <= slicesMax, 'P6', () => `an event of ${this.name} takes ${slices} slices`);
    if (isTorn) this.world.coverage.add('eventsInsideAnEntry');
    if (this.disk.state.roomBytes() < 0) this.world.coverage.add('eventsInAFullDatabase');
    this.#observer.stepped(this);
  }

  protected dying(rejectedCall: string | null): void {
    // A follower may know the commit index of a leader that has already announced it. If the
    // follower's rows were rejected or not yet written, that index refers to a log that is not on
    // its disk.
    const isBeforeRows = rejectedCall === 'batch' || rejectedCall === 'touch';
    if (isBeforeRows && this.#running?.node.status.raft.role !== 'leader') return;
    this.#observer.dying(this);
  }

  protected beforeBatch(batch: PersistBatch): void {
    // A rejected write changes nothing. A write of an unfenced instance changes its own view.
    const isTaken = this.state === 'running' || this.unfenced;
    if (isTaken) this.guarded(() => this.#observer.writing(this, batch));
  }

  /** The messages of a dead instance are dropped; those of a superseded one are delivered. */
  #counted(links: MemberEnvironment['links']): MemberEnvironment['links'] {
    return {
      send: (to, messages) => {
        if (!this.alive) return;
        this.countCall();
        this.observeSending(messages);
        links.send(to, messages);
      },
      sendSnapshot: (to, source) => {
        if (this.alive) links.sendSnapshot(to, source);
      },
      request: (to, body, waitMs) => links.request(to, body, waitMs),
    };
  }

  observeSending(messages: readonly Message[]): void {
    if (this.state === 'superseded') this.world.coverage.add('zombiesThatSent');
    this.guarded(() => this.#observer.sending(this, messages));
  }
}
