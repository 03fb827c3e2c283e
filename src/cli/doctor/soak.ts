import { setTimeout as sleep } from 'node:timers/promises';
import { EtcdError, type Lock, type Watcher } from '../../client/index.ts';
import { soakLimits } from '../../shared/config/soak.ts';
import { textOf, utf8 } from '../../shared/lib/bytes.ts';
import { reasonOf } from '../failure.ts';
import { msText } from './report.ts';
import { faultsOf, type Seen } from './soak_history.ts';
import { reportSoak, Tally, Usage } from './soak_report.ts';
import { EVENT_MS, expect, type Trial } from './store_checks.ts';

const KEY = 'soak';
const { clients, pauseMs, holdMs, lockSeconds, recoveryMs } = soakLimits;

/** Writes, reads, watches and locks at a steady pace, and checks what the clients have seen. */
export class Soak {
  readonly #trial: Trial;
  readonly #history: Seen[] = [];
  readonly #faults: string[] = [];
  readonly #calls = { writes: new Tally(), reads: new Tally(), locks: new Tally() };
  readonly #terms = new Set<number>();
  /** With the time at which each got the lock. */
  readonly #holders = new Map<Lock, number>();
  #fencingToken = 0;
  #begun = 0;
  /** The latest versions that a read and the watch have seen. */
  #read = 0;
  #watched = 0;

  constructor(trial: Trial) {
    this.#trial = trial;
  }

  async run(durationMs: number): Promise<void> {
    const { report, etcd, keys, signal } = this.#trial;
    expect((await keys.get('first').kv())?.version ?? 0, 1, 'the count of the first put');
    const usage = new Usage(etcd);
    await usage.read();
    await using watcher = await keys.watch().key(KEY).create({ timeoutMs: EVENT_MS });
    const watching = this.#watch(watcher);
    report.line('ok', `the soak runs for ${msText(durationMs)}: deploy now, or stop the leader`);
    const startMs = performance.now();
    const timeout = new AbortController();
    setTimeout(() => timeout.abort(), durationMs).unref();
    const over = AbortSignal.any([signal, timeout.signal]);
    const loops = [() => this.#put(), () => this.#get(), () => this.#hold()].flatMap((step) =>
      Array.from({ length: clients }, async () => {
        // Random pauses make the calls overlap in every way.
        for (; !over.aborted; await sleep(2 * pauseMs * Math.random())) await step();
      }),
    );
    await Promise.all([...loops, usage.follow(over)]);
    const tookMs = performance.now() - startMs;
    const isSettled = await this.#settle();
    watcher.cancel();
    await watching;
    await usage.read();
    reportSoak(report, {
      durationMs: tookMs,
      calls: this.#calls,
      events: this.#history.filter(({ kind }) => kind === 'event').length,
      terms: [...this.#terms].sort((a, b) => a - b),
      faults: [...this.#faults, ...(isSettled ? faultsOf(this.#history) : [])],
      usage: usage.total,
    });
  }

  /** The cluster must serve again. @returns whether the history is complete enough to judge */
  async #settle(): Promise<boolean> {
    const { signal } = this.#trial;
    const eventually = async (isDone: () => boolean | Promise<boolean>) => {
      for (const endMs = performance.now() + recoveryMs; !(await isDone()); await sleep(pauseMs)) {
        if (signal.aborted || performance.now() > endMs) return false;
      }
      return true;
    };
    const serves = await eventually(
      async () => (await this.#put()) && (await this.#get()) && this.#hold(),
    );
    if (serves && ((await eventually(() => this.#watched >= this.#read)) || !signal.aborted)) {
      return true;
    }
    const cause = signal.aborted ? 'it was interrupted' : 'the cluster does not serve at its end';
    this.#faults.push(`the soak is unchecked, because ${cause}`);
    return false;
  }

  async #put(): Promise<boolean> {
    const value = `write ${++this.#begun}`;
    const result = await this.#calls.writes.count(this.#trial.keys.put(KEY, value));
    const outcome = result instanceof EtcdError ? result.outcome : 'acknowledged';
    this.#history.push({ kind: 'write', value, outcome });
    return outcome === 'acknowledged';
  }

  async #get(): Promise<boolean> {
    const { etcd, prefix } = this.#trial;
    const after = this.#history.length;
    const request = { key: utf8(prefix + KEY) };
    const result = await this.#calls.reads.count(etcd.call('/v3/kv/range', request));
    if (result instanceof EtcdError) return false;
    const { value = utf8(''), version = 0 } = result.kvs[0] ?? {};
    this.#history.push({ kind: 'read', after, value: textOf(value), version });
    this.#read = Math.max(this.#read, version);
    if (result.header?.raftTerm) this.#terms.add(result.header.raftTerm);
    return true;
  }

  async #watch(watcher: Watcher): Promise<void> {
    try {
      for await (const { kv } of watcher) {
        this.#history.push({ kind: 'event', value: kv.string(), version: kv.version });
        this.#watched = kv.version;
      }
    } catch (error) {
      this.#faults.push(
        `the watch has ended: ${error instanceof EtcdError ? reasonOf(error) : error}`,
      );
      this.#watched = Infinity;
    }
  }

  async #hold(): Promise<boolean> {
    const { keys, leases } = this.#trial;
    // The wait outlasts a holder whose release was lost.
    const limits = { timeoutMs: 2_000 * lockSeconds };
    const lock = await this.#calls.locks.count(
      keys.lock('soak-lock').ttl(lockSeconds).acquire(limits),
    );
    if (lock instanceof EtcdError) return false;
    // A holder that knows of its loss is none. After this machine has slept, it cannot know yet.
    const holds = ([{ signal }, sinceMs]: [Lock, number]) =>
      !signal.aborted && Date.now() - sinceMs < 2 * holdMs;
    if (!lock.signal.aborted) {
      const tokens = `the fencing tokens ${this.#fencingToken} and ${lock.fencingToken}`;
      if ([...this.#holders].some(holds)) this.#faults.push(`two holders of a lock: ${tokens}`);
      else if (lock.fencingToken <= this.#fencingToken)
        this.#faults.push(`holders out of order: ${tokens}`);
      this.#fencingToken = lock.fencingToken;
    }
    this.#holders.set(lock, Date.now());
    await sleep(holdMs);
    this.#holders.delete(lock);
    await lock.release().catch(() => leases.push(lock.lease));
    return true;
  }
}
