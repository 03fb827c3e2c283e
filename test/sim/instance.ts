import { must } from '../../src/lib/assert.ts';
import { intBetween, type Prng } from '../../src/lib/prng.ts';
import type { MemberConfig } from '../../src/member/config/member_config.ts';
import type { MemberEnvironment } from '../../src/member/environment.ts';
import type { ClusterIdentity } from '../../src/member/identity.ts';
import { MemberDirectory } from '../../src/member/membership/member_directory.ts';
import { PeerStats } from '../../src/member/platform/peer_stats.ts';
import type { Node } from '../../src/member/raft_node/node.ts';
import type { Readiness } from '../../src/member/raft_node/readiness.ts';
import type { EtcdServer } from '../../src/member/server/etcd_server.ts';
import type { MemberId, Message } from '../../src/raft/message.ts';
import type { PersistBatch } from '../../src/raft/ready.ts';
import { StorageLossError } from '../../src/raft/storage_loss.ts';
import { InstanceDisk } from './disk.ts';
import type { DiskChange, DiskImage } from './disk_image.ts';
import type { Observer } from './observer.ts';
import { CrashSignal, isInjected, SupersededSignal } from './signals.ts';
import type { Detail } from './trace.ts';
import { holds, Violation } from './violation.ts';
import type { World } from './world.ts';

/** The interface of the member to its instance. */
export interface InstanceOwner {
  readonly id: MemberId;
  readonly number: number;
  readonly config: MemberConfig;
  readonly identity: ClusterIdentity;
  readonly clockRate: number;
  readonly clockOffsetMs: number;
  wallClockMs(): number;
  /** The platform wakes the member at that time, whichever instance runs then. */
  setWakeup(atMs: number | null): void;
  /** Makes the written changes durable later, and then calls back into the instance. */
  sync(
    instance: Instance,
    changes: readonly DiskChange[],
    done: (error: Error | null) => void,
  ): void;
  /**
   * The instance has ended without a kill: by a crash at a call, a failed sync, or a write after it
   * was superseded.
   */
  ended(instance: Instance): void;
}

interface Timer {
  readonly atMs: number;
}

/** The longest delay of a task in the event loop. */
const DEFER_MAX_US = 100;

/** The length of the burst of events after a pause. */
const BURST_US = 2_000;

/** An overdue timer takes a moment as well, in which other events arrive. */
const OVERDUE_US = 1_000;

/**
 * The sources whose events stay in order in such a burst: the disk, the instance's own tasks, and
 * each connection.
 */
const ORDERED: ReadonlySet<string> = new Set([
  'starts',
  'turns',
  'is durable',
  'fails to sync',
  'opens a stream',
  'hears on a stream',
  'loses a stream',
  'is drained',
]);

/** The limit of tasks after one event: a turn, and a few more when there is much to apply. */
const TASKS_MAX = 1_000;

/**
 * running: the member's current instance. superseded: a newer instance has started from the durable
 * rows; this one continues until it accesses its storage. dead: it does nothing.
 */
export type InstanceState = 'running' | 'superseded' | 'dead';

/** The code that an instance runs: the complete member, or in plain runs only its node. */
export interface Running {
  readonly node: Node;
  readonly readiness: Readiness;
  readonly runtime: EtcdServer | null;
}

/** One life of a member: its code and its environment. */
export class Instance implements MemberEnvironment {
  readonly owner: InstanceOwner;
  readonly disk: InstanceDisk;
  readonly links: MemberEnvironment['links'];
  readonly config: MemberConfig;
  readonly identity: ClusterIdentity;
  readonly peers: MemberEnvironment['peers'];
  readonly peerStats = new PeerStats();
  readonly signedTokens = null;
  readonly backupBucket = null;
  readonly prng: Prng;
  readonly name: string;
  readonly epoch: number;
  state: InstanceState = 'running';
  /** A write has failed, so no later write can become durable. */
  diskFailed = false;
  /** Events for the instance wait until this time. */
  pausedUntilUs = 0;
  /** The platform fails to reject its writes after it is superseded. The writes are lost. */
  unfenced = false;
  /** The instance crashes after this many further calls to its environment. */
  crashAfterCalls: number | null = null;
  readonly #world: World;
  readonly #observer: Observer;
  #running: Running | null = null;
  /** The pending timers, with their times by this instance's clock. */
  readonly #timers = new Set<Timer>();
  #alarm: Timer | null = null;
  #lastNowMs = 0;
  #deferredUs = 0;
  #backlog: { readonly verb: string; readonly run: () => void }[] = [];
  /** Work that the node has deferred to the end of the current event. */
  readonly #endOfEvent: (() => void)[] = [];

  constructor(
    world: World,
    owner: InstanceOwner,
    live: DiskImage,
    observer: Observer,
    links: (instance: Instance) => MemberEnvironment['links'],
  ) {
    this.#world = world;
    this.owner = owner;
    this.config = owner.config;
    this.identity = owner.identity;
    const directory = new MemberDirectory(owner.identity, owner.config.addresses);
    this.peers = { directory, follow: (membership) => directory.follow(membership) };
    this.#observer = observer;
    this.epoch = live.epoch + 1;
    this.name = `m${owner.number}#${this.epoch}`;
    this.disk = new InstanceDisk(live, {
      beforeCall: (call) => this.#beforeStorageCall(call),
      beforeBatch: (batch) => this.#beforeBatch(batch),
      sync: (changes, done) => owner.sync(this, changes, done),
      reset: (error) => this.fatal(error),
    });
    this.links = this.#counted(links(this));
    this.prng = world.fork();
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

  /** Only in runs with complete members. */
  get runtime(): EtcdServer {
    return must(this.#running?.runtime, 'there is only a node here');
  }

  get alive(): boolean {
    return this.state !== 'dead';
  }

  /** Builds the member from rows and starts it. */
  start(build: () => Running): void {
    this.step('starts', null, () => {
      this.#running = build();
      this.#observer.started(this);
      if (this.#running.runtime === null) this.#running.node.start();
    });
  }

  /** Tracks an asynchronous call, so that its continuations run as events of this instance. */
  track(call: Promise<unknown>): void {
    this.#world.track(this, call);
  }

  /** Runs the work that continuations have requested. It belongs to the previous event. */
  continues(): boolean {
    if (!this.alive || this.#endOfEvent.length === 0) return false;
    if (this.#world.nowUs < this.pausedUntilUs) return false;
    this.step('continues', null, () => {});
    return true;
  }

  /** Runs one event in the instance, at once or when its pause ends. A dead instance ignores it. */
  step(verb: string, detail: Detail, run: () => void): void {
    if (!this.alive) return;
    if (this.#world.nowUs < this.pausedUntilUs) {
      this.#backlog.push({ verb, run: () => this.step(verb, detail, run) });
      return;
    }
    this.#world.note(this.name, verb, detail);
    try {
      run();
      this.#finishEvent();
      if (this.alive) this.disk.seal();
      if (this.alive && this.#running !== null) this.#observer.stepped(this);
    } catch (error) {
      this.fatal(error instanceof Error ? error : new Error(String(error)));
    }
  }

  /** Pauses the instance until this time, or until an earlier, longer pause ends. */
  pauseUntil(untilUs: number): void {
    if (untilUs <= this.pausedUntilUs) return;
    this.pausedUntilUs = untilUs;
    this.#world.at(untilUs, () => {
      if (this.#world.nowUs >= this.pausedUntilUs) this.resume();
    });
  }

  /**
   * Runs all waiting events in a burst. Their order is random, as in a process that wakes up; only
   * some sources keep their own order.
   */
  resume(): void {
    this.pausedUntilUs = Math.min(this.pausedUntilUs, this.#world.nowUs);
    const backlog = this.#backlog;
    this.#backlog = [];
    for (const { verb, run } of backlog) {
      const delayUs = ORDERED.has(verb) ? 0 : intBetween(this.#world.prng, 0, BURST_US);
      this.#world.at(this.#world.nowUs + delayUs, run);
    }
  }

  /**
   * Delivers a request. When the event starts, the platform checks that the instance is the
   * member's current one. A superseded instance gets no new requests, but may finish pending ones.
   */
  request(verb: string, detail: Detail, run: () => void, refuse: () => void): void {
    if (!this.alive) return refuse();
    this.step(verb, detail, () => {
      if (this.state === 'running' || this.unfenced) run();
      else refuse();
    });
  }

  /** A client's request. As in production, it waits until the member is ready to serve. */
  serve(verb: string, detail: Detail, run: () => void, refuse: () => void): void {
    const hold = () => {
      const { readiness } = must(this.#running, 'the instance has not started yet');
      if (!readiness.isReady) this.#world.coverage.add('requestsHeld');
      // The rejection takes time to reach the client, which may retry at once.
      readiness.hold((reason) => (reason === null ? run() : this.#world.after(1, refuse)));
    };
    this.request(verb, detail, hold, refuse);
  }

  /** Kills the instance. */
  kill(): void {
    this.state = 'dead';
    this.#world.forget(this);
  }

  /**
   * The platform's clock does not pass a pending timer. After a pause it therefore shows a time of
   * the past, until the overdue timers and those that they set have run.
   */
  nowMs(): number {
    let nowMs = this.databaseClockMs();
    if (this.#world.plan.timersHoldClock) {
      for (const { atMs } of this.#timers) nowMs = Math.min(nowMs, atMs);
    }
    this.#lastNowMs = Math.max(this.#lastNowMs, nowMs);
    return this.#lastNowMs;
  }

  wallClockMs(): number {
    return this.owner.wallClockMs();
  }

  trustedNowMs(): number | null {
    const nowMs = this.nowMs();
    for (const { atMs } of this.#timers) if (atMs <= nowMs) return null;
    return nowMs;
  }

  databaseClockMs(): number {
    return this.#localMs(this.#world.nowUs);
  }

  setAlarm(atMs: number | null): void {
    if (this.#alarm !== null) this.#timers.delete(this.#alarm);
    this.#alarm = atMs === null ? null : this.#startTimer(atMs, 'ticks', () => this.node.tick());
  }

  /** By this instance's clock. */
  setTimer(callback: () => void, ms: number): void {
    if (this.#world.plan.timersHoldClock)
      this.#startTimer(this.nowMs() + ms, 'is called', callback);
    else this.#world.after(ms / this.owner.clockRate, () => this.step('is called', null, callback));
  }

  #startTimer(atMs: number, verb: string, callback: () => void): Timer {
    const timer = { atMs };
    const { clockRate, clockOffsetMs } = this.owner;
    let atUs = Math.ceil(((atMs - clockOffsetMs) * 1000) / clockRate);
    while (this.#localMs(atUs) < atMs) atUs += 1;
    this.#timers.add(timer);
    const { nowUs, plan } = this.#world;
    const fire = () => {
      // Timers keep their order, also in the burst after a pause.
      if (this.nowMs() < atMs) return this.#world.at(this.#world.nowUs + OVERDUE_US, deliver);
      callback();
      this.#finishEvent();
      this.#timers.delete(timer);
    };
    const deliver = () => {
      if (this.#timers.has(timer)) this.step(verb, null, fire);
    };
    const isOverdue = plan.timersHoldClock && atUs < nowUs - BURST_US;
    this.#world.at(isOverdue ? nowUs + OVERDUE_US : atUs, deliver);
    return timer;
  }

  setWakeup(atMs: number | null): void {
    if (this.state === 'running') this.owner.setWakeup(atMs);
  }

  soon(callback: () => void): void {
    this.#endOfEvent.push(callback);
  }

  defer(callback: () => void): void {
    // Other events may run in between, but the instance's own tasks stay in order.
    const delayUs = intBetween(this.#world.prng, 0, DEFER_MAX_US);
    this.#deferredUs = Math.max(this.#deferredUs, this.#world.nowUs + delayUs);
    this.#world.at(this.#deferredUs, () => this.step('turns', null, callback));
  }

  log(level: 'debug' | 'info' | 'warn' | 'error', message: string): void {
    this.#world.note(this.name, level, message);
  }

  left(): void {}

  /** Any failure that the simulator did not inject is a bug in the code under test. */
  fatal(error: Error): void {
    if (!this.alive) return;
    // The object first records the failure in its storage, where the platform ends a superseded
    // instance.
    const endsBefore = error instanceof StorageLossError && this.state === 'superseded';
    if (endsBefore) return this.#end('superseded at its last write');
    if (error instanceof Violation) this.#world.fail(error);
    else if (!isInjected(error)) {
      this.#world.fail(new Violation('assert', `${this.name}: ${error.stack ?? error.message}`));
    }
    this.#end(error.name);
  }

  /** Runs the deferred work of the event, and the work that it leads to. */
  #finishEvent(): void {
    for (let tasks = 0; this.alive && this.#endOfEvent.length > 0; tasks++) {
      holds(tasks < TASKS_MAX, 'P3', () => `an event of ${this.name} never ends`);
      this.#endOfEvent.shift()?.();
    }
  }

  #end(reason: string): void {
    this.#world.note(this.name, 'ends', reason);
    this.kill();
    this.owner.ended(this);
  }

  #localMs(atUs: number): number {
    return Math.floor((atUs * this.owner.clockRate) / 1000) + this.owner.clockOffsetMs;
  }

  /**
   * Kills the instance at any call: messages that the turn has sent are in flight, its writes are
   * lost.
   */
  #countCall(): void {
    if (this.crashAfterCalls === null) return;
    this.crashAfterCalls -= 1;
    if (this.crashAfterCalls > 0) return;
    this.#world.coverage.add('crashesInsideTurn');
    this.#guarded(() => this.#observer.dying(this));
    this.#end('killed at a call');
    throw new CrashSignal('killed');
  }

  #beforeStorageCall(call: string): void {
    if (!this.alive) throw new CrashSignal('killed before');
    if (this.state === 'superseded' && !this.unfenced) {
      this.#world.coverage.add('zombiesThatReachedStorage');
      // A follower may know the commit index of a leader that has already announced it. If the
      // follower's rows were rejected or not yet written, that index refers to a log that is not on
      // its disk.
      const role = this.#running?.node.status.raft.role;
      const isBeforeRows = call === 'batch' || call === 'touch';
      const isOwnWord = !isBeforeRows || role === 'leader';
      if (isOwnWord) this.#guarded(() => this.#observer.dying(this));
      this.#end(`superseded at ${call}`);
      throw new SupersededSignal(call);
    }
    this.#countCall();
  }

  #beforeBatch(batch: PersistBatch): void {
    // A rejected write changes nothing. A write of an unfenced instance changes its own view.
    const isTaken = this.state === 'running' || this.unfenced;
    if (isTaken) this.#guarded(() => this.#observer.writing(this, batch));
  }

  /** The messages of a dead instance are dropped; those of a superseded one are delivered. */
  #counted(links: MemberEnvironment['links']): MemberEnvironment['links'] {
    return {
      send: (to, messages) => {
        if (!this.alive) return;
        this.#countCall();
        this.observeSending(messages);
        links.send(to, messages);
      },
      sendSnapshot: (to, source) => {
        if (this.alive) links.sendSnapshot(to, source);
      },
      request: (to, body) => links.request(to, body),
    };
  }

  observeSending(messages: readonly Message[]): void {
    if (this.state === 'superseded') this.#world.coverage.add('zombiesThatSent');
    this.#guarded(() => this.#observer.sending(this, messages));
  }

  /** Records a violation before it is thrown, because the code under test may catch it. */
  #guarded(check: () => void): void {
    try {
      check();
    } catch (error) {
      if (error instanceof Violation) this.#world.fail(error);
      throw error;
    }
  }
}
