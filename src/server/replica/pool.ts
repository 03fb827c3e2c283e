import {
  askPool,
  type PoolHint,
  type PoolReply,
  type PoolRequest,
  type PoolRpc,
  type ReplicaLoad,
  type ReplicaReport,
  type Strain,
} from '../../shared/api/replica_pool.ts';
import { poolLimits } from '../../shared/config/reads/replica_pool.ts';
import { inBackground } from '../../shared/lib/background.ts';
import type { ReplicaUsage } from '../../shared/metrics/usage.ts';
import { CallRate } from './call_rate.ts';
import { type Capacity, type Census, hintOf, type PoolSize, resize } from './pool_size.ts';

/** One replica, as its pool sees it. None of this starts a replica that sleeps. */
export interface PoolEnvironment extends Capacity {
  readonly number: number;
  wallClockMs(): number;
  /** The result of a call; null if it fails, or takes longer. */
  within<T>(ms: number, call: Promise<T>): Promise<T | null>;
  hasData(): boolean;
  sockets(): number;
  /** What the platform bills for it, and its state. */
  usage(): ReplicaUsage;
  /** Only the first replica has this row. The platform holds responses until it is durable. */
  readSize(): PoolSize;
  writeSize(size: PoolSize): void;
  replica(number: number): PoolRpc;
}

const ONLY_FIRST: PoolHint = { count: 1, spare: 0 };

/**
 * One replica's part in the pool of its location. The first replica takes a census of the load, and
 * decides how many replicas take requests. The others ask it. Requests drive both, so a pool
 * without clients has no timer.
 */
export class Pool {
  readonly #env: PoolEnvironment;
  readonly #calls = new CallRate();
  #hint: PoolHint;
  #hintMs = Number.NEGATIVE_INFINITY;
  #renewal: Promise<void> | null = null;
  /** Streams that are admitted and not open yet. */
  #opening = 0;
  #wipes = 0;

  constructor(env: PoolEnvironment) {
    this.#env = env;
    this.#hint = { count: Math.min(env.readSize().count, env.countMax), spare: 0 };
  }

  get hint(): PoolHint {
    return this.#hint;
  }

  /**
   * Serves a request, unless this replica is not among those that take requests, or has no room for
   * another stream. It serves any number of calls: too many only make the pool grow.
   * @returns null if it refuses
   */
  async serve<T>(kind: 'call' | 'stream', work: () => Promise<T>): Promise<T | null> {
    const nowMs = this.#env.wallClockMs();
    if (kind === 'call') this.#calls.count(nowMs);
    if (this.#refuses(kind)) {
      await this.#renew(this.#isFull ? 'full' : 'busy', this.#env.number);
      if (this.#refuses(kind)) return null;
    } else {
      const isBusy = this.#calls.perSecond(nowMs) >= poolLimits.callsPerSecond;
      inBackground(this.#renew(isBusy ? 'busy' : 'none', this.#env.number));
    }
    if (kind === 'call') return work();
    this.#opening++;
    try {
      return await work();
    } finally {
      this.#opening--;
    }
  }

  /** @param wipe deletes the data of this replica */
  async handle(
    request: Exclude<PoolRequest, { kind: 'identify' }>,
    wipe: () => Promise<void>,
  ): Promise<PoolReply> {
    switch (request.kind) {
      case 'hint':
        await this.#renew(request.strain, request.from);
        return this.#hint;
      case 'load':
        return this.#load;
      case 'report':
        return this.#report();
      case 'wipe':
        // Its own data includes the list of the others.
        await this.wipeOthers(wipe);
        return null;
    }
  }

  /** Whether another replica needs this one, which feeds it. */
  async feedsOthers(): Promise<boolean> {
    const [, ...others] = await this.#census();
    return others.some((load) => load?.hasData !== false);
  }

  /**
   * Wipes the replicas that this one feeds. None may load again until `afterwards` has ended.
   * @throws Error if one of them does not confirm it
   */
  async wipeOthers(afterwards?: () => Promise<void>): Promise<void> {
    this.#wipes++;
    this.#hint = ONLY_FIRST;
    try {
      const wipes = this.#others.map((n) => askPool(this.#env.replica(n), { kind: 'wipe' }));
      await Promise.all(wipes);
      await afterwards?.();
    } finally {
      this.#wipes--;
      this.#hintMs = Number.NEGATIVE_INFINITY;
    }
  }

  #refuses(kind: 'call' | 'stream'): boolean {
    return this.#env.number >= this.#hint.count || (kind === 'stream' && this.#isFull);
  }

  get #isFull(): boolean {
    return this.#env.sockets() + this.#opening >= this.#env.socketsMax;
  }

  get #load(): ReplicaLoad {
    const env = this.#env;
    const callsPerSecond = this.#calls.perSecond(env.wallClockMs());
    return { callsPerSecond, sockets: env.sockets() + this.#opening, hasData: env.hasData() };
  }

  /** The numbers of the replicas that this one feeds. */
  get #others(): number[] {
    const extent = this.#env.readSize().extent;
    return Array.from({ length: extent - 1 }, (_, i) => i + 1);
  }

  /** Renews a hint that is old or sends sockets to a full replica. @returns null if it is good */
  #renew(strain: Strain, at: number): Promise<void> | null {
    const { busyCensusMs, censusMs } = poolLimits;
    const ageMs = Math.abs(this.#env.wallClockMs() - this.#hintMs);
    const isWrong = strain === 'full' && this.#hint.spare === at;
    if (!isWrong && ageMs < (strain === 'none' ? censusMs : busyCensusMs)) return null;
    this.#renewal ??= this.#newHint(strain).then((hint) => {
      this.#renewal = null;
      if (this.#wipes > 0) return;
      this.#hint = hint;
      this.#hintMs = this.#env.wallClockMs();
    });
    return this.#renewal;
  }

  async #newHint(strain: Strain): Promise<PoolHint> {
    const env = this.#env;
    if (env.number > 0) {
      // The first replica may wait as long for a third one.
      const request = { kind: 'hint', from: env.number, strain } as const;
      const hint = await this.#ask(0, request, 2 * poolLimits.replyMs);
      return hint ?? { ...this.#hint, spare: null };
    }
    const census = await this.#census();
    // A replica without data has nothing to feed others with, and must write no row.
    if (this.#wipes > 0 || !env.hasData()) return ONLY_FIRST;
    const before = env.readSize();
    const size = resize(before, census, env, env.wallClockMs());
    if (JSON.stringify(size) !== JSON.stringify(before)) env.writeSize(size);
    return hintOf(size, census, env);
  }

  async #census(): Promise<Census> {
    const others = await Promise.all(this.#others.map((n) => this.#ask(n, { kind: 'load' })));
    return [this.#load, ...others];
  }

  async #report(): Promise<readonly ReplicaReport[]> {
    const env = this.#env;
    if (!env.hasData()) return [];
    const others = this.#others.map(
      async (number) => (await this.#ask(number, { kind: 'report' })) ?? [{ number, usage: null }],
    );
    const own = { number: env.number, usage: JSON.stringify(env.usage()) };
    return [own, ...(await Promise.all(others)).flat()];
  }

  /** @returns null if the replica does not respond */
  #ask<R extends PoolRequest>(number: number, request: R, ms: number = poolLimits.replyMs) {
    return this.#env.within(ms, askPool(this.#env.replica(number), request));
  }
}
