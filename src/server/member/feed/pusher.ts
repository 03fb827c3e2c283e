import { type CommandRequest, requestBytes } from '../../../shared/api/command.ts';
import type { Push, PushReply, Subscription } from '../../../shared/api/feed.ts';
import { replicaLimits } from '../../../shared/config/reads/replicas.ts';
import { inBackground } from '../../../shared/lib/background.ts';
import { BinaryReader, BinaryWriter } from '../../../shared/lib/binary.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import { decodeSubscriptions, encodeSubscriptions } from '../../state/subscriptions.ts';
import type { Part } from '../part.ts';
import { type FeedEnvironment, originOf } from './feed_environment.ts';
import { batchAfter, type FeedSource, type ReadBatch } from './feed_source.ts';
import { covers, PROGRESS_KEY } from './prefixes.ts';
import { within } from './within.ts';

/** A parent without rows has no alarm, so it repeats its last push only for some seconds. */
const DISMISSALS_MAX = 5;

interface PushRecord {
  readonly settledIndex: number;
  readonly failingMs: number;
  /** As of `settledIndex`. A quiet cluster has a new instance for almost every entry. */
  readonly backlogBytes: number;
  /** How often the limit of the pause has doubled since pushes fail. */
  readonly doublings: number;
}

/** A replica with a subscription. */
interface Subscriber {
  subscription: Subscription;
  /** Where the next push begins: the replica's index as last reported, at first a guess. */
  fromIndex: number;
  /** The replica must acknowledge this entry; null if it needs none. */
  dueIndex: number | null;
  /** The parent tries to bring it to this entry, and gives up at a failure. */
  wantedIndex: number;
  /** When the last push began, and since when pushes fail, by the wall clock. */
  sentMs: number;
  failingMs: number | null;
  inFlight: number;
  /** Where a further push would begin; null if one of those in flight has failed. */
  sentIndex: number | null;
  /** A downgrade has taken its subscription out of the state, so it must end its streams. */
  isFormer: boolean;
}

/**
 * Pushes entries to the replicas that have subscribed: when their keys or any permissions change,
 * before they fall far behind, and when their watches are due for progress. Only a backlog has
 * several calls in flight. It repeats a push until the replica has acknowledged it, also by an
 * alarm. Every member keeps track, so that a new leader continues.
 */
export class Pusher implements Part {
  readonly tasks = {
    push: { nextMs: (isExact: boolean) => this.#nextMs(isExact), run: () => this.#sendSoon() },
    progressPush: {
      nextMs: () => (this.#isProgressDue ? 0 : null),
      run: () => this.#pushProgress(),
    },
  };
  readonly #environment: FeedEnvironment;
  readonly #source: FeedSource;
  readonly #onPending: () => void;
  readonly #subscribers = new Map<string, Subscriber>();
  /** At this index no subscriber needed a push. Saved with the others for the next instance. */
  #record: PushRecord = { settledIndex: 0, failingMs: 0, backlogBytes: 0, doublings: 0 };
  /** The size of the entries since the last push to all subscribers. */
  #backlogBytes = 0;
  /** The entry that has completed the last backlog, and the last one that has changed keys. */
  #backlogIndex = 0;
  #changedIndex = 0;
  #progressMs: number;
  #permissions: number;
  #isScheduled = false;
  /** The repeat that the record counts; null while the ticks repeat the pushes. */
  #repeatMs: number | null = null;

  /** @param onPending a push has become due, and must outlast this instance */
  constructor(environment: FeedEnvironment, source: FeedSource, onPending = () => {}) {
    this.#environment = environment;
    this.#source = source;
    this.#onPending = onPending;
    this.#progressMs = environment.nowMs();
    this.#permissions = this.#currentPermissions;
  }

  /** Call it before the first entry. An earlier instance may have ended before its last push. */
  start(): void {
    const { disk, config } = this.#environment;
    this.subscriptionsChanged();
    const row =
      config.replicas.locations.length > 0 || this.#isDowngraded
        ? disk.loadValue('formerSubscribers')
        : null;
    for (const former of decodeSubscriptions(row)) {
      if (!this.#subscribers.has(former.replica)) this.#add(former).isFormer = true;
    }
    if (this.#subscribers.size === 0) return;
    const saved = disk.loadValue('pushes');
    const reader = saved && new BinaryReader(saved);
    const next = () => (reader && !reader.done ? reader.varint() : 0);
    this.#record = {
      settledIndex: next(),
      failingMs: next(),
      backlogBytes: next(),
      doublings: next(),
    };
    this.#backlogBytes = this.#record.backlogBytes;
    for (const each of this.#subscribers.values()) each.failingMs = this.#record.failingMs || null;
    this.#pushToAll();
  }

  get #isPending(): boolean {
    return this.#source.isPushing && this.#due.length > 0;
  }

  get hasSubscribers(): boolean {
    return this.#subscribers.size > 0;
  }

  /** Call it for each applied entry, in order. */
  applied({ index, changes, hasEarlierChanges, command: { request } }: ApplyResult): void {
    const mayChange = request.case === 'replicaSubscribe' || request.case === 'downgradeInfoSet';
    if (mayChange) this.subscriptionsChanged();
    if (this.#subscribers.size === 0) return;
    if (this.#permissions !== this.#currentPermissions) this.#pushToAll();
    const { snapshotCatchUpEntries: kept } = this.#environment.config;
    if (index > this.#record.settledIndex) this.#backlogBytes += backlogBytesOf(request, kept);
    const isBehind = this.#backlogBytes >= replicaLimits.backlogBytesMax;
    if (isBehind) [this.#backlogBytes, this.#backlogIndex] = [0, index];
    const hasChanges = hasEarlierChanges || changes.length > 0;
    if (hasChanges && index > this.#record.settledIndex) this.#changedIndex = index;
    for (const subscriber of this.#subscribers.values()) {
      const { prefixes } = subscriber.subscription;
      const isWatched = changes.some(({ version }) => covers(prefixes, version.key));
      if (isWatched || hasEarlierChanges || isBehind) this.#owe(subscriber, index);
    }
    if (isBehind) this.#sendSoon();
  }

  subscriptionsChanged(): void {
    const { node, subscriptions } = this.#source;
    if (node.machine.supports('replicas')) return this.#follow(subscriptions);
    if (this.#subscribers.size === 0) return;
    // After a downgrade the former subscribers get a last push, at which they end their streams.
    for (const subscriber of this.#subscribers.values()) subscriber.isFormer = true;
    this.#saveFormer();
    this.#pushToAll();
  }

  get #isDowngraded(): boolean {
    return this.#source.node.machine.version.downgradeTarget !== null;
  }

  get #former(): Subscriber[] {
    return [...this.#subscribers.values()].filter(({ isFormer }) => isFormer);
  }

  /** The last push may fail, also until the operator has cancelled the downgrade. */
  #saveFormer(): void {
    const former = this.#former.map(({ subscription }) => subscription);
    this.#environment.disk.saveValue('formerSubscribers', encodeSubscriptions(former));
  }

  #follow(subscriptions: readonly Subscription[]): void {
    if (this.#subscribers.size === 0) this.#permissions = this.#currentPermissions;
    const known = new Map(this.#subscribers);
    const former = this.#former;
    this.#subscribers.clear();
    for (const each of former) this.#subscribers.set(each.subscription.replica, each);
    for (const each of subscriptions) this.#add(each, known.get(each.replica)).isFormer = false;
    if (this.#former.length < former.length) this.#saveFormer();
  }

  #add(subscription: Subscription, known?: Subscriber): Subscriber {
    const fields = known ?? {
      fromIndex: this.#source.node.machine.appliedIndex,
      ...{ dueIndex: null, wantedIndex: 0, sentMs: 0, failingMs: null },
      ...{ inFlight: 0, sentIndex: null, isFormer: false },
    };
    const subscriber = Object.assign(fields, { subscription });
    this.#subscribers.set(subscription.replica, subscriber);
    return subscriber;
  }

  /** A snapshot has replaced the state. */
  restored(): void {
    // The snapshot may hide a downgrade that was cancelled. Only a downgrade deletes a row.
    const { node, subscriptions } = this.#source;
    const isLost = ({ subscription: { replica } }: Subscriber) =>
      node.machine.subscriptions.get(replica) === null &&
      !subscriptions.some((each) => each.replica === replica);
    const lost = [...this.#subscribers.values()].filter(isLost);
    for (const subscriber of lost) subscriber.isFormer = true;
    if (lost.length > 0) this.#saveFormer();
    this.subscriptionsChanged();
    this.#pushToAll();
  }

  /** The parent deletes its data. A push for no cluster makes its subscribers do the same. */
  dismiss(): void {
    const batch = { after: 0, entries: null, checksum: null, lastIndex: 0, featureLevel: 0 };
    const send = async (replica: string, attempts: number): Promise<void> => {
      if ((await this.#call(replica, { origin: '', batch })) !== null || attempts === 1) return;
      this.#environment.setTimer(
        () => inBackground(send(replica, attempts - 1)),
        replicaLimits.refusedMs,
      );
    };
    for (const replica of this.#subscribers.keys()) inBackground(send(replica, DISMISSALS_MAX));
    this.#subscribers.clear();
  }

  /** The parent is a replica that cannot keep up, and neither can its subscribers. */
  lagging(): void {
    const { appliedIndex } = this.#source.node.machine;
    const batch = batchAfter(this.#environment, this.#source, appliedIndex);
    if (batch === null) return;
    const push = { origin: this.#origin, batch, isLagging: true };
    for (const replica of this.#subscribers.keys()) inBackground(this.#call(replica, push));
  }

  /** Any entry so far may concern any subscriber. */
  #pushToAll(): void {
    this.#permissions = this.#currentPermissions;
    const { appliedIndex } = this.#source.node.machine;
    for (const subscriber of this.#subscribers.values()) this.#owe(subscriber, appliedIndex);
  }

  get #isProgressDue(): boolean {
    const intervalMs = this.#environment.config.watchProgressNotifyIntervalMs;
    return this.#environment.nowMs() >= this.#progressMs + intervalMs;
  }

  /** A replica can tell its watches only of revisions that it has. */
  #pushProgress(): void {
    this.#progressMs = this.#environment.nowMs();
    if (!this.#source.isPushing) return;
    for (const subscriber of this.#subscribers.values()) {
      const { fromIndex, subscription } = subscriber;
      if (fromIndex >= this.#changedIndex || !covers(subscription.prefixes, PROGRESS_KEY)) continue;
      subscriber.wantedIndex = this.#changedIndex;
      this.#sendSoon();
    }
  }

  /** Sends what is due, in an event of its own, so that no client waits for it. */
  #sendSoon(): void {
    if (this.#isScheduled || !this.#source.isPushing) return;
    this.#isScheduled = true;
    this.#environment.defer(() => {
      this.#isScheduled = false;
      this.#sendDue();
    });
  }

  resume(): void {
    this.#repeatMs = null;
  }

  suspend(): void {
    if (this.#subscribers.size === 0) return;
    this.#pushProgress();
    const due = this.#due;
    const nowMs = this.#environment.wallClockMs();
    const { appliedIndex } = this.#source.node.machine;
    const backlogBytes = this.#backlogBytes;
    if (due.length === 0)
      this.#save({ settledIndex: appliedIndex, failingMs: 0, backlogBytes, doublings: 0 });
    const repeat = this.#nextRepeat(nowMs);
    this.#repeatMs = repeat?.atMs ?? null;
    if (repeat === null) return;
    const failingMs = Math.min(...due.map((subscriber) => subscriber.failingMs ?? nowMs));
    this.#save({ ...this.#record, failingMs: Math.floor(failingMs), doublings: repeat.doublings });
  }

  #nextMs(isExact: boolean): number | null {
    if (!isExact) return this.#isPending ? 0 : null;
    if (this.#repeatMs !== null) return this.#repeatMs;
    // The reply decides whether a repeat is needed.
    if (this.#due.some(({ inFlight, failingMs }) => inFlight > 0 && failingMs === null)) return 0;
    return this.#nextRepeat(this.#environment.wallClockMs())?.atMs ?? null;
  }

  /** When a sleeping parent repeats the pushes that are due. */
  #nextRepeat(nowMs: number): { readonly atMs: number; readonly doublings: number } | null {
    if (!this.#isPending) return null;
    const wantedMs = Math.min(
      ...this.#due.map((each) => pauseMs(each, nowMs, replicaLimits.repeatMsMax)),
    );
    const mostMs = replicaLimits.repeatMsFirstMax * 2 ** this.#record.doublings;
    const doublings = this.#record.doublings + Number(wantedMs > mostMs);
    return { atMs: nowMs + Math.min(wantedMs, mostMs), doublings };
  }

  get #due(): Subscriber[] {
    return [...this.#subscribers.values()].filter(({ dueIndex }) => dueIndex !== null);
  }

  /** Changes with every change of users, roles and permissions, and of whether they apply. */
  get #currentPermissions(): number {
    const { revision, enabled } = this.#source.node.machine.auth;
    return 2 * revision + Number(enabled);
  }

  #owe(subscriber: Subscriber, index: number): void {
    if (index <= this.#record.settledIndex) return;
    const isNew = subscriber.dueIndex === null;
    subscriber.dueIndex = Math.max(subscriber.dueIndex ?? 0, index);
    if (!isNew) return;
    this.#onPending();
    this.#sendSoon();
  }

  #save(record: PushRecord): void {
    const { settledIndex, failingMs, backlogBytes, doublings } = record;
    const before = this.#record;
    const isSamePause = failingMs === before.failingMs && doublings === before.doublings;
    if (settledIndex === before.settledIndex && isSamePause) return;
    this.#record = record;
    const row = new BinaryWriter(24).varint(settledIndex).varint(failingMs).varint(backlogBytes);
    this.#environment.disk.saveValue('pushes', row.varint(doublings).finish());
  }

  #sendDue(): void {
    if (!this.#source.isPushing) return;
    const environment = this.#environment;
    const nowMs = environment.wallClockMs();
    // Most subscribers are at the same entry.
    const batches = new Map<number, ReadBatch | null>();
    for (const subscriber of this.#subscribers.values()) {
      for (let after = this.#next(subscriber, nowMs); after !== null; ) {
        const batch = batches.get(after) ?? batchAfter(environment, this.#source, after);
        if (batch === null) return;
        batches.set(after, batch);
        // A replica stops at a level without replicas, whatever level the cluster has by now.
        inBackground(
          this.#send(subscriber, subscriber.isFormer ? { ...batch, featureLevel: 0 } : batch),
        );
        after = this.#next(subscriber, nowMs);
      }
    }
  }

  /** The index after which a push is to begin now; null if none is. */
  #next(subscriber: Subscriber, nowMs: number): number | null {
    const { fromIndex, dueIndex, wantedIndex, sentMs, failingMs, inFlight, sentIndex } = subscriber;
    if (inFlight > 0) {
      const hasRoom = inFlight < replicaLimits.pushesMax && failingMs === null;
      return hasRoom && sentIndex !== null && sentIndex < this.#backlogIndex ? sentIndex : null;
    }
    if (dueIndex === null) return fromIndex < wantedIndex ? fromIndex : null;
    const repeatMs = sentMs + pauseMs(subscriber, nowMs, replicaLimits.callTimeoutMs);
    // A clock that was set back must not prolong the pause by the whole step.
    return failingMs !== null && sentMs <= nowMs && nowMs < repeatMs ? null : fromIndex;
  }

  async #send(subscriber: Subscriber, batch: ReadBatch): Promise<void> {
    const { subscription } = subscriber;
    const isAhead = subscriber.inFlight++ > 0;
    subscriber.sentIndex = batch.entries === null ? null : batch.upTo;
    subscriber.sentMs = this.#environment.wallClockMs();
    const refusal = this.#source.sizeObstacle() ?? undefined;
    const push = { origin: this.#origin, batch, isAhead, refusal };
    const reply = await this.#call(subscription.replica, push);
    subscriber.inFlight--;
    if (reply?.kind !== 'applied' || reply.index < batch.upTo) subscriber.sentIndex = null;
    const isProgress = this.#received(subscriber, subscription, batch, reply);
    // The replica waits for the entries that a push has named, and takes their absence for lag.
    subscriber.wantedIndex = isProgress ? Math.max(subscriber.wantedIndex, batch.lastIndex) : 0;
    // Pushes behind a gap all return the same index, which is no failure.
    if (isProgress || subscriber.dueIndex === null) subscriber.failingMs = null;
    else if (!isAhead || reply?.kind !== 'applied') subscriber.failingMs ??= subscriber.sentMs;
    if (subscriber.failingMs === null) this.#sendDue();
  }

  get #origin(): string {
    return JSON.stringify(originOf(this.#environment));
  }

  async #call(replica: string, push: Push): Promise<PushReply | null> {
    const call = this.#environment.push?.(replica, push);
    return call ? within(this.#environment, replicaLimits.callTimeoutMs, call) : null;
  }

  /** @returns false if the same push would be due again */
  #received(
    subscriber: Subscriber,
    sent: Subscription,
    { lastIndex }: ReadBatch,
    reply: PushReply | null,
  ): boolean {
    if (reply?.kind === 'ended') {
      // The replica may have subscribed again since, also after another push has found the end.
      if (this.#subscribers.get(sent.replica)?.subscription.number !== sent.number) return true;
      this.#subscribers.delete(sent.replica);
      if (subscriber.isFormer) this.#source.node.guard(() => this.#saveFormer());
      // If this fails, a later push finds the same.
      this.#source.subscribe({ ...sent, prefixes: [] }).catch(() => {});
      return true;
    }
    if (reply?.kind !== 'applied') return false;
    const hasMoved = reply.index !== subscriber.fromIndex;
    subscriber.fromIndex = reply.index;
    if (reply.index >= (subscriber.dueIndex ?? 0)) subscriber.dueIndex = null;
    return hasMoved || reply.index >= lastIndex;
  }
}

/**
 * The log is compacted by the size of its entries and by their number, whatever they change.
 * @param keptEntries those that a compaction leaves
 */
function backlogBytesOf(request: CommandRequest, keptEntries: number): number {
  const entries = Math.max(1, Math.min(replicaLimits.pushEntries, keptEntries / 2));
  return Math.max(requestBytes(request), Math.ceil(replicaLimits.backlogBytesMax / entries));
}

/** The longer the pushes to a replica fail, the more rarely its parent repeats them. */
function pauseMs({ failingMs }: Subscriber, nowMs: number, mostMs: number): number {
  const halfMs = (nowMs - (failingMs ?? nowMs)) / 2;
  return Math.min(Math.max(halfMs, replicaLimits.repeatMsMin), mostMs);
}
