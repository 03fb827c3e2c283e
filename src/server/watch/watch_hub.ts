import { WATCH_LIMIT } from '../../shared/api/errors/client_errors.ts';
import { EtcdError } from '../../shared/api/errors/error.ts';
import type { Event } from '../../shared/api/gen/kv_pb.ts';
import { limits } from '../../shared/config.ts';
import { assert } from '../../shared/lib/assert.ts';
import { inBackground } from '../../shared/lib/background.ts';
import type { ApplyResult } from '../state/apply_result.ts';
import type { Change } from '../state/mvcc/change.ts';
import type { EventReader } from '../state/mvcc/event.ts';
import { BufferBudget } from './buffer_budget.ts';
import { Collector, collectPast, collectWhole } from './collector.ts';
import { EarlyChanges } from './early_changes.ts';
import { Survey } from './large_revision.ts';
import { PieceSender } from './piece_sender.ts';
import { type Span, Watcher, type WatchSink, type WatchSpec } from './watcher.ts';
import { type Watched, WatcherGroup } from './watcher_group.ts';

/** The source of past events: the state machine. */
export interface WatchSource {
  readonly revision: number;
  readonly compactRevision: number;
  readonly events: EventReader;
}

export interface WatchHubOptions {
  /** Called each time: a snapshot replaces the state machine. */
  readonly source: () => WatchSource;
  readonly watchersMax: number;
  /** Limits what all watchers together buffer for slow clients. */
  readonly bufferBytesMax: number;
  /** Calls back at the end of the current event. */
  readonly soon: (callback: () => void) => void;
  /** Calls back in a later event, after other work that is due. */
  readonly nextSlice: (callback: () => void) => void;
}

/** A service of this member that watches keys. */
export interface WatchListener {
  /** Events in order and without gaps. Those of a large revision come in several calls. */
  events(events: readonly Event[], revision: number): void;
  /** The next revision was compacted: the watch has ended, and the service must read the state. */
  compacted(compactRevision: number): void;
}

export interface WatchStats {
  readonly watchers: number;
  /** Watchers that are unsynced, or in a large revision. */
  readonly slowWatchers: number;
  /** How many revisions the unsynced ones are behind, in total. */
  readonly pendingRevisions: number;
  readonly eventsSent: number;
}

/**
 * All watchers of a member. Each receives every event once, in the order of revisions.
 *
 * A *synced* watcher has everything up to `revision`, and receives changes as they are applied. An
 * *unsynced* one reads history from its `next` revision on, in slices, until it is synced. A
 * watcher that starts in the future is synced, and skipped until then. A watcher whose sink is full
 * becomes unsynced, so that missed events need no memory.
 *
 * Events are collected for all watchers together, except those of a *large* revision, which would
 * not fit in memory. There a watcher only gets a span, and goes on as if it had the events. It then
 * reads the span in pieces, at the pace of its client, before it receives anything else.
 *
 * Invariant: a watcher is synced if and only if its next revision is above `revision`.
 */
export class WatchHub {
  /** Called for each new watcher. A resumed one was there at the previous instance too. */
  onAdded: ((isResumed: boolean) => void) | null = null;
  readonly #options: WatchHubOptions;
  readonly #synced = new WatcherGroup<Watcher>();
  readonly #unsynced = new WatcherGroup<Watcher>();
  /** The watchers of `#unsynced`, in the order in which they are served. */
  readonly #unsyncedQueue = new Set<Watcher>();
  readonly #watchers = new Set<Watcher>();
  readonly #budget: BufferBudget;
  readonly #pieces: PieceSender;
  readonly #early: EarlyChanges;
  readonly #progressWaiters = new Set<() => boolean>();
  /** Results that were applied and are not distributed yet, usually those of one turn. */
  #applied: ApplyResult[] = [];
  /** The latest revision that was applied, and the latest that was distributed. */
  #seen: number;
  #revision: number;
  /** The large revision that unsynced watchers have reached, and those watchers. */
  #surveyed: { readonly survey: Survey; readonly watchers: readonly Watcher[] } | null = null;
  /** The revision of a long command, and the watchers that have missed its first slices. */
  #growing: { readonly survey: Survey; readonly late: Set<Watcher> } | null = null;
  #sliceScheduled = false;
  #isReady = false;
  /** The admissions for which streams of the previous instance wait. */
  readonly #admissions = new Set<Promise<unknown>>();
  #keyBytes = 0;
  /** Watchers of `#watchers` that want the previous version of a key. */
  readonly #previousWanted = new WatcherGroup<Watcher>();
  #eventsSent = 0;

  constructor(options: WatchHubOptions) {
    this.#options = options;
    this.#budget = new BufferBudget(options.bufferBytesMax, () => this.#scheduleSlice());
    this.#pieces = new PieceSender(this.#budget, {
      sent: (eventCount) => {
        this.#eventsSent += eventCount;
      },
      lost: (watcher) => this.#cancelCompacted(watcher, options.source().compactRevision),
      onRoom: () => this.#scheduleSlice(),
    });
    this.#seen = options.source().revision;
    this.#revision = this.#seen;
    this.#early = new EarlyChanges(this.#seen);
  }

  /** Synced watchers have received everything up to here. */
  get revision(): number {
    return this.#revision;
  }

  get isWatched(): boolean {
    return this.#watchers.size > 0;
  }

  get watchers(): Iterable<Watched> {
    return this.#watchers;
  }

  /** Whether a watcher has the key with this name (see mapKey) in its range. */
  covers(name: string): boolean {
    return this.#synced.covers(name) || this.#unsynced.covers(name);
  }

  /** Whether a watcher wants the previous version of the key with this name (see mapKey). */
  wantsPrevious(name: string): boolean {
    return this.#previousWanted.covers(name);
  }

  get stats(): WatchStats {
    let pendingRevisions = 0;
    for (const { next } of this.#unsyncedQueue)
      pendingRevisions += Math.max(0, this.#seen - next + 1);
    return {
      watchers: this.#watchers.size,
      slowWatchers: new Set([...this.#unsyncedQueue, ...this.#pieces.spans.keys()]).size,
      pendingRevisions,
      eventsSent: this.#eventsSent,
    };
  }

  /** Whether events that are on their way need rows of revisions in this range, or before them. */
  needsHistory(after: number, upTo: number): boolean {
    if (this.#applied.length > 0 && this.#previousWanted.size > 0) return true;
    for (const { revision } of this.#pieces.spans.values()) {
      if (revision > after && revision <= upTo) return true;
    }
    return false;
  }

  /** Call it for each slice of a long command but the last. No watcher gets anything yet. */
  sliceApplied(changes: readonly Change[]): void {
    const revision = this.#seen + 1;
    this.#early.addSlice(revision, changes);
    if (changes[0]?.version.sub === 0) {
      this.#distribute();
      this.#growing = { survey: new Survey(revision, this.#synced, 0), late: new Set() };
    }
    for (const { version } of changes) this.#growing?.survey.add(version);
  }

  /** Call it for each applied entry, in order. */
  applied(result: ApplyResult): void {
    if (result.revision === this.#seen) {
      if (result.command.request.case !== 'compaction') return;
      for (const sink of this.#budget.sinks) sink.saveAgain?.();
      return;
    }
    assert(result.revision === this.#seen + 1, `revision ${result.revision} after ${this.#seen}`);
    this.#seen = result.revision;
    if (this.#isReady && this.#admissions.size === 0) this.#early.close();
    this.#early.add(result);
    if (result.hasEarlierChanges) return this.#distributeLong(result);
    if (this.#applied.length === 0) {
      if (this.#synced.size === 0) {
        this.#revision = this.#seen;
        return;
      }
      this.#options.soon(() => this.#distribute());
    }
    this.#applied.push(result);
  }

  /** The member serves clients, and continues the watches of its previous instance. */
  ready(): void {
    this.#isReady = true;
  }

  /** A stream of the previous instance continues its watches once the promise has settled. */
  expect(admission: Promise<unknown>): void {
    this.#admissions.add(admission);
    const settled = () => this.#admissions.delete(admission);
    inBackground(admission.then(settled, settled));
  }

  /** Resolves when those streams have continued or ended; null if they have. */
  get resuming(): Promise<unknown> | null {
    return this.#admissions.size > 0 ? Promise.allSettled(this.#admissions) : null;
  }

  /**
   * A snapshot has replaced the state and skipped revisions. Watchers read those from the new
   * history, or are canceled where it is compacted.
   */
  restored(): void {
    const { revision } = this.#options.source();
    assert(revision >= this.#seen, `a snapshot goes back from ${this.#seen} to ${revision}`);
    this.#early.close();
    // The new history also holds results that were not distributed yet.
    this.#applied = [];
    this.#growing = null;
    for (const watcher of this.#watchers) {
      if (!watcher.synced) continue;
      const next = this.#next(watcher);
      if (next <= revision) this.#desync(watcher, next);
    }
    this.#seen = revision;
    this.#revision = revision;
    this.#scheduleSlice();
  }

  /** Watches for a service of this member until the returned function is called. */
  watch(spec: WatchSpec, listener: WatchListener): () => void {
    const sink: WatchSink = {
      bufferedBytes: 0,
      drained: (callback) => this.#options.nextSlice(callback),
      events: (_watcher, events, revision) => listener.events(events, revision),
      piece: (_watcher, events) => {
        listener.events(events, Number(events[0]?.kv?.modRevision));
        return false;
      },
      compacted: (_watcher, compactRevision) => listener.compacted(compactRevision),
    };
    const watcher = this.add(spec, sink);
    return () => this.remove(watcher);
  }

  /** Registers a sink that will have watchers. */
  addSink(sink: WatchSink): void {
    this.#budget.add(sink);
  }

  /** Removes a sink whose watchers are gone. */
  removeSink(sink: WatchSink): void {
    this.#budget.delete(sink);
  }

  /** Why the hub takes no further watcher with this many bytes of keys, or null. */
  objection(keyBytes: number): string | null {
    const { watchersMax } = this.#options;
    if (this.#watchers.size >= watchersMax) return `${WATCH_LIMIT} ${watchersMax} watches`;
    const isFull = this.#keyBytes + keyBytes > limits.watcherKeyBytesMax;
    return isFull ? EtcdError.of('tooManyWatchedBytes').message : null;
  }

  /**
   * Adds a watcher. It receives nothing before this function returns.
   * @param savedNext its next revision at the previous instance of the member
   */
  add(spec: WatchSpec, sink: WatchSink, savedNext?: number): Watcher {
    const { startRevision = 0 } = spec;
    const now = this.#options.source().revision + 1;
    const next = startRevision === 0 ? now : startRevision;
    const watcher = new Watcher(spec, savedNext ?? next, sink);
    if (savedNext !== undefined) watcher.next = this.#early.nextFor(watcher);
    this.#watchers.add(watcher);
    if (watcher.prevKv) this.#previousWanted.add(watcher);
    this.#keyBytes += watcher.bytes;
    if (watcher.next > this.#revision) this.#sync(watcher);
    else this.#addLagging(watcher);
    this.onAdded?.(savedNext !== undefined);
    return watcher;
  }

  /** What the watcher has yet to read of a large revision. */
  spanOf(watcher: Watcher): Span | undefined {
    return this.#pieces.spans.get(watcher);
  }

  /** Continues a large revision of which the previous instance of the member has sent a part. */
  resumeSpan(watcher: Watcher, span: Span): void {
    this.#pieces.continue(watcher, span);
    this.#scheduleSlice();
  }

  remove(watcher: Watcher): void {
    if (!watcher.open) return;
    watcher.open = false;
    this.#watchers.delete(watcher);
    if (watcher.prevKv) this.#previousWanted.delete(watcher);
    this.#keyBytes -= watcher.bytes;
    if (watcher.synced) this.#synced.delete(watcher);
    else this.#deleteLagging(watcher);
    // Other watchers may have waited for its sink.
    if (this.#pieces.delete(watcher)) this.#scheduleSlice();
  }

  /** The first revision that the watcher has not seen, where another watcher can continue. */
  nextRevision(watcher: Watcher): number {
    return this.spanOf(watcher)?.revision ?? this.#next(watcher);
  }

  /**
   * Whether the watcher has everything up to `revision`, so that a progress notification may say
   * so. One that starts in the future gets no notification for an older revision.
   */
  hasProgress(watcher: Watcher): boolean {
    if (this.#pieces.spans.has(watcher)) return false;
    return watcher.synced && watcher.startRevision <= this.#revision;
  }

  hasRoom(sink: WatchSink): boolean {
    return !this.#pieces.isBusy(sink) && this.#budget.hasRoom(sink);
  }

  /** Calls back after each change until the callback returns true. */
  awaitProgress(callback: () => boolean): void {
    this.#progressWaiters.add(callback);
  }

  forgetProgress(callback: () => boolean): void {
    this.#progressWaiters.delete(callback);
  }

  /** The first revision that the watcher has neither seen nor has a span of. */
  #next(watcher: Watcher): number {
    return watcher.synced ? Math.max(watcher.next, this.#revision + 1) : watcher.next;
  }

  #canReceive(watcher: Watcher): boolean {
    return !this.#pieces.spans.has(watcher) && this.hasRoom(watcher.sink);
  }

  /** Sends the changes of a turn to the synced watchers, usually in one response for each. */
  #distribute(): void {
    const results = this.#applied;
    const last = results.at(-1);
    // A snapshot was installed in the meantime.
    if (last === undefined) return;
    this.#applied = [];
    this.#budget.recheck();
    const audience = { watchers: this.#synced, from: 0, compactRevision: 0 };
    const collector = new Collector(this.#options.source().events, audience);
    for (const result of results) {
      const { revision } = result;
      if (!collectWhole(collector, result)) {
        this.#deliverToSynced(collector, revision - 1);
        this.#distributeLarge(result);
      } else if (result === last || collector.bytes >= limits.watchPieceBytes) {
        this.#deliverToSynced(collector, revision);
      }
    }
    this.#progressed();
  }

  #deliverToSynced(collector: Collector, revision: number): void {
    this.#revision = revision;
    collector.handOver((watcher) => {
      if (!this.#deliver(watcher, revision)) this.#desync(watcher, watcher.collectedFrom);
    });
  }

  /** A watcher that has not seen all slices, as after a restart, finds its span in history. */
  #distributeLong(result: ApplyResult): void {
    const growing = this.#growing;
    this.#growing = null;
    for (const watcher of growing?.late ?? this.#watchers) {
      const isDue = watcher.open && watcher.synced && watcher.next <= result.revision;
      if (isDue) this.#desync(watcher, result.revision);
    }
    this.#distributeLarge(result, growing?.survey);
  }

  #distributeLarge(
    { revision, changes }: ApplyResult,
    survey = new Survey(revision, this.#synced, 0),
  ): void {
    for (const { version } of changes) survey.add(version);
    this.#revision = revision;
    for (const [watcher, span] of survey.spans) {
      if (!watcher.open || !watcher.synced) continue;
      if (this.#pieces.spans.has(watcher)) this.#desync(watcher, revision);
      else this.#pieces.add(watcher, span);
    }
    this.#scheduleSlice();
  }

  /** Sends the collected events if the sink can take them. */
  #deliver(watcher: Watcher, revision: number): boolean {
    const { sink, collected } = watcher;
    if (collected === null) return true;
    if (!this.#canReceive(watcher)) return false;
    const before = sink.bufferedBytes;
    this.#eventsSent += collected.length;
    sink.events(watcher, collected, revision);
    this.#budget.added(sink.bufferedBytes - before);
    return true;
  }

  #scheduleSlice(): void {
    if (this.#sliceScheduled) return;
    this.#sliceScheduled = true;
    this.#options.nextSlice(() => {
      this.#sliceScheduled = false;
      this.#slice();
    });
  }

  #slice(): void {
    this.#budget.recheck();
    const source = this.#options.source();
    const hasSent = this.#pieces.step(source.events);
    const hasRead = this.#catchUp(source);
    const isMore = this.#unsyncedQueue.size > 0 || this.#pieces.spans.size > 0;
    if ((hasSent || hasRead) && isMore) this.#scheduleSlice();
    this.#progressed();
  }

  /**
   * One step of catching up. The watcher that has waited longest, and whose sink has room, reads
   * on; all watchers that need the same revisions share what it reads.
   * @returns false if no watcher could
   */
  #catchUp(source: WatchSource): boolean {
    if (this.#continueSurvey(source)) return true;
    for (const watcher of this.#unsyncedQueue) {
      if (!this.#canReceive(watcher)) continue;
      if (watcher.next < source.compactRevision) {
        this.#cancelCompacted(watcher, source.compactRevision);
      } else this.#replay(watcher.next, source);
      return true;
    }
    return false;
  }

  #cancelCompacted(watcher: Watcher, compactRevision: number): void {
    this.remove(watcher);
    watcher.sink.compacted(watcher, compactRevision);
  }

  #replay(from: number, source: WatchSource): void {
    const { compactRevision } = source;
    const audience = { watchers: this.#unsynced, from, compactRevision };
    const collector = new Collector(source.events, audience);
    const last = collectPast(collector, source.events, from) ?? source.revision;
    const sharers = [...this.#unsyncedQueue].filter(({ next }) => next >= from && next <= last);
    const blocked = new Set<Watcher>();
    collector.handOver((watcher) => {
      if (!this.#deliver(watcher, last)) blocked.add(watcher);
    });
    for (const watcher of sharers) if (!blocked.has(watcher)) this.#pass(watcher, last);
    if (last < from) this.#beginSurvey(from, compactRevision);
  }

  #beginSurvey(revision: number, compactRevision: number): void {
    const watchers = [...this.#unsyncedQueue].filter((watcher) => {
      return watcher.next === revision && !this.#pieces.spans.has(watcher);
    });
    const group = new WatcherGroup<Watcher>();
    for (const watcher of watchers) group.add(watcher);
    this.#surveyed = { survey: new Survey(revision, group, compactRevision), watchers };
  }

  /** @returns false if there is no survey */
  #continueSurvey({ events, compactRevision }: WatchSource): boolean {
    if (this.#surveyed === null) return false;
    const { survey, watchers } = this.#surveyed;
    const isCompacted = survey.revision < compactRevision;
    if (!isCompacted && !survey.advance(events)) return true;
    this.#surveyed = null;
    if (isCompacted) return true;
    for (const [watcher, span] of survey.spans) if (watcher.open) this.#pieces.add(watcher, span);
    for (const watcher of watchers) this.#pass(watcher, survey.revision);
    return true;
  }

  /** An unsynced watcher is done with everything up to the revision. */
  #pass(watcher: Watcher, revision: number): void {
    if (!watcher.open) return;
    this.#deleteLagging(watcher);
    watcher.next = revision + 1;
    if (watcher.next > this.#revision) this.#sync(watcher);
    else this.#addLagging(watcher);
  }

  #progressed(): void {
    for (const callback of [...this.#progressWaiters]) {
      if (callback()) this.#progressWaiters.delete(callback);
    }
  }

  #sync(watcher: Watcher): void {
    this.#growing?.late.add(watcher);
    watcher.synced = true;
    this.#synced.add(watcher);
  }

  #desync(watcher: Watcher, next: number): void {
    this.#synced.delete(watcher);
    watcher.synced = false;
    watcher.next = next;
    this.#addLagging(watcher);
  }

  /** Moves the watcher to the end of the queue. */
  #addLagging(watcher: Watcher): void {
    this.#unsynced.add(watcher);
    this.#unsyncedQueue.add(watcher);
    this.#scheduleSlice();
  }

  #deleteLagging(watcher: Watcher): void {
    this.#unsynced.delete(watcher);
    this.#unsyncedQueue.delete(watcher);
  }
}
