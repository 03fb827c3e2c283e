import { boundMs, FLOOR_STALENESS_MS, type Freshness } from '../api/freshness.ts';
import type { RangeRequest } from '../api/gen/messages.ts';
import { mapKey } from '../lib/bytes.ts';
import { Calls } from './calls.ts';
import type { Init } from './channel.ts';
import {
  Code,
  EtcdClusterReplacedError,
  EtcdError,
  EtcdWatchCompactedError,
  isResumable,
} from './error.ts';
import type { KeySpace } from './key_space.ts';
import { KeyValue } from './key_value.ts';
import { sleep } from './limits.ts';
import type { CallOptions } from './options.ts';
import { freshnessFor, readFresh } from './read.ts';
import type { ReadSource } from './result.ts';
import { View, type ViewFeed, type ViewOptions } from './view.ts';
import { type WatchBatch, WatchBuilder } from './watch.ts';

/** In a Worker a view must fit one entry of the isolate's cache: config/read_cache.ts. */
const WORKER_VIEW_BYTES_MAX = 1024 * 1024;
/** What a key takes there besides its name and its value. */
const KEY_OVERHEAD_BYTES = 100;

/** A read of its own, after which the keys are the present ones. */
const PRESENT: Freshness = { maxStalenessMs: 0 };

/** The latest view, and what is known about it. */
interface Latest {
  readonly view: View;
  readonly kvs: ReadonlyMap<string, KeyValue>;
  readonly clusterId: bigint;
  /** The keys have not changed up to this revision. */
  revision: number;
  /** The keys have every write that finished before this time. */
  provenMs: number;
}

type Found = Pick<Latest, 'clusterId' | 'revision' | 'provenMs'> & {
  readonly source: ReadSource | null;
};

/** Keeps the latest view of a prefix: by reads, and by a watch while it has listeners. */
export class Mirror implements ViewFeed {
  readonly #calls: Calls;
  readonly #space: KeySpace;
  readonly #wanted: Freshness;
  readonly #onError: (error: unknown) => void;
  readonly #listeners = new Set<{ readonly listener: () => void }>();
  /** `open` sets it before any caller gets a view. */
  #latest!: Latest;
  #following: AbortController | null = null;

  /** @param space the keys of the view @throws EtcdError */
  static async open(calls: Calls, space: KeySpace, options: ViewOptions): Promise<View> {
    const mirror = new Mirror(calls, space, options);
    await mirror.#load(mirror.#wanted, options);
    return mirror.getSnapshot();
  }

  constructor(calls: Calls, space: KeySpace, options: ViewOptions) {
    const { defaults } = calls;
    const isChosen = (defaults.maxStalenessMs ?? defaults.leased) !== undefined;
    const bounded = isChosen ? defaults : { ...defaults, maxStalenessMs: FLOOR_STALENESS_MS };
    this.#calls = calls;
    this.#space = space;
    this.#wanted = freshnessFor(options, bounded) ?? PRESENT;
    this.#onError = options.onError ?? ((error) => console.error(error));
  }

  readonly getSnapshot = (): View => this.#latest.view;

  readonly subscribe = (listener: () => void): (() => void) => {
    const subscription = { listener };
    this.#listeners.add(subscription);
    if (this.#following === null) void this.#follow();
    return () => {
      if (!this.#listeners.delete(subscription) || this.#listeners.size > 0) return;
      this.#following?.abort();
      this.#following = null;
    };
  };

  readonly refresh = async (options: CallOptions = {}): Promise<View> => {
    const { view, clusterId, revision } = this.#latest;
    const { at, doubt } = this.#calls.floor;
    const isAtFloor = !doubt && at?.clusterId === `${clusterId}` && at.revision <= revision;
    // Without a read lease of its own, a leased view always asks.
    if (isAtFloor && view.ageMs < boundMs(this.#wanted, 0)) return view;
    const limits = this.#calls.limits(options);
    if (!(await this.#confirm(limits))) await this.#load(this.#wanted, limits);
    return this.getSnapshot();
  };

  async #read(more: Init<RangeRequest>, wanted: Freshness, options: ViewOptions) {
    const request = { ...this.#space.all, ...more };
    const sentMs = this.#calls.clock.nowMs();
    const [response, origin] = await readFresh(
      this.#calls,
      '/v3/kv/range',
      request,
      wanted,
      options,
    );
    const { clusterId = 0n, revision = 0 } = response.header ?? {};
    // A server that states no age has kept the bound.
    const provenMs = sentMs - (origin.ageMs ?? boundMs(wanted, 0));
    return { response, found: { clusterId, revision, provenMs, source: origin.source } };
  }

  /** Renews the age without reading the values. @returns false if a key has changed */
  async #confirm(options: CallOptions): Promise<boolean> {
    const latest = this.#latest;
    const request = { minModRevision: latest.revision + 1, keysOnly: true, limit: 1 };
    const { response, found } = await this.#read(request, this.#wanted, options);
    const isLater = found.clusterId === latest.clusterId && found.revision >= latest.revision;
    // Without a new or a changed key, only a deletion can change the count.
    if (!isLater || response.kvs.length > 0 || response.count !== latest.kvs.size) return false;
    latest.revision = found.revision;
    for (const each of [latest, this.#latest]) {
      each.provenMs = Math.max(each.provenMs, found.provenMs);
    }
    return true;
  }

  /** Reads all keys. @throws EtcdError */
  async #load(wanted: Freshness, options: ViewOptions): Promise<void> {
    const bytesMax = this.#calls.isInWorker ? WORKER_VIEW_BYTES_MAX : Infinity;
    const limit = bytesMax === Infinity ? 0 : Math.ceil(bytesMax / KEY_OVERHEAD_BYTES);
    const before: Latest | undefined = this.#latest;
    const beforeRevision = before?.revision;
    const { response, found } = await this.#read({ limit }, wanted, options);
    let bytes = 0;
    const kvs = new Map<string, KeyValue>();
    for (const each of response.kvs) {
      const kv = new KeyValue(each, this.#space);
      kvs.set(mapKey(kv.keyBytes), kv);
      bytes += each.key.length + each.value.length + KEY_OVERHEAD_BYTES;
    }
    if (bytes > bytesMax) throw tooLarge(this.#space);
    const latest = this.#latest;
    // Otherwise a lower revision is that of a cluster that has lost its data.
    const hasMoved = latest !== before || latest?.revision !== beforeRevision;
    if (hasMoved && found.clusterId === latest.clusterId && found.revision <= latest.revision) {
      latest.provenMs = Math.max(latest.provenMs, found.provenMs);
    } else {
      this.#publish(kvs, found);
    }
  }

  #publish(kvs: ReadonlyMap<string, KeyValue>, { source, ...found }: Found): void {
    const { clock } = this.#calls;
    const ageMs = () => Math.ceil(clock.nowMs() - latest.provenMs);
    const view = new View({ kvs, revision: found.revision, source, ageMs }, this);
    const latest: Latest = { ...found, kvs, view };
    this.#latest = latest;
    for (const { listener } of [...this.#listeners]) {
      try {
        listener();
      } catch (error) {
        this.#onError(error);
      }
    }
  }

  /** Watches until the last listener has gone. It never throws. */
  async #follow(): Promise<void> {
    const following = new AbortController();
    const { signal } = following;
    this.#following = following;
    try {
      for (let tries = 0; ; tries++) {
        try {
          if (tries > 0) await this.#load(PRESENT, { signal });
          tries = 0;
          await this.#watch(signal);
        } catch (error) {
          if (signal.aborted || !needsReload(error)) throw error;
        }
        await sleep(Calls.pauseMs(tries + 1), signal, this.#calls.closed);
      }
    } catch (error) {
      if (this.#following === following) this.#following = null;
      if (!signal.aborted && !this.#calls.closed.aborted) this.#onError(error);
    }
  }

  /** Returns if the revisions of the view and those of the watch belong to different clusters. */
  async #watch(signal: AbortSignal): Promise<void> {
    const { clusterId, revision } = this.#latest;
    // A watch takes its start revision for one of the cluster that has responded last.
    if (clusterId !== this.#calls.clusterId) return;
    const builder = new WatchBuilder(this.#calls, this.#space).startRevision(revision + 1);
    const watcher = await builder.signal(signal).create({ timeoutMs: 0 });
    for await (const batch of watcher.batches()) {
      if (signal.aborted || this.#latest.clusterId !== clusterId) return;
      this.#apply(batch);
    }
  }

  #apply({ events, revision }: WatchBatch): void {
    const latest = this.#latest;
    // A refresh may be ahead of the watch.
    const changes = events.filter((event) => event.revision > latest.revision);
    if (changes.length === 0) {
      latest.revision = Math.max(latest.revision, revision);
      return;
    }
    let kvs = new Map(latest.kvs);
    for (const { type, kv } of changes) {
      if (type === 'put') kvs.set(mapKey(kv.keyBytes), kv);
      else kvs.delete(mapKey(kv.keyBytes));
    }
    const hasNewKey = changes.some(({ kv }) => kv.version === 1);
    if (hasNewKey) kvs = new Map([...kvs].sort(([a], [b]) => (a < b ? -1 : 1)));
    const { clusterId, provenMs } = latest;
    this.#publish(kvs, { clusterId, revision, provenMs, source: null });
  }
}

/** Whether a new read of all keys, perhaps after a pause, lets the mirror go on. */
function needsReload(error: unknown): boolean {
  if (error instanceof EtcdWatchCompactedError || error instanceof EtcdClusterReplacedError) {
    return true;
  }
  return isResumable(error) || (error instanceof EtcdError && error.code === Code.deadlineExceeded);
}

function tooLarge(space: KeySpace): EtcdError {
  const rule = `at most 1 MiB in a Worker, counting ${KEY_OVERHEAD_BYTES} bytes more for each key`;
  const text = `the view of "${space}" may have ${rule}: choose a longer prefix, or read single keys`;
  return new EtcdError(Code.resourceExhausted, text);
}
