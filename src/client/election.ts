import type * as api from '../shared/api/gen/messages.ts';
import { contend, unlessBlocked } from './contest.ts';
import { EtcdNoLeaderError, isIntercepted, isResumable } from './error.ts';
import { bytesOf, type KeySpace, type Value } from './key_space.ts';
import { KeyValue } from './kv/key_value.ts';
import { type Comparison, comparison } from './kv/txn.ts';
import type { Lease } from './lease.ts';
import { type Limits, nowMs, sleep } from './limits.ts';
import type { CallOptions } from './options.ts';
import { Calls } from './transport/calls.ts';

/** A named election. At most one candidate leads at a time. */
export class Election {
  readonly #calls: Calls;
  readonly #space: KeySpace;
  readonly #name: Uint8Array;
  readonly #ttlSeconds: number;

  constructor(calls: Calls, space: KeySpace, name: string, ttlSeconds: number) {
    this.#calls = calls;
    this.#space = space;
    this.#name = space.full(name);
    this.#ttlSeconds = ttlSeconds;
  }

  /** Campaigns until elected, or until the limits of the options. @throws EtcdError */
  async campaign(value: Value, options: CallOptions = {}): Promise<Campaign> {
    const own = bytesOf(value);
    const enter = async (lease: Lease, limits: Limits): Promise<Campaign> => {
      const request = { name: this.#name, lease: await lease.grant(limits), value: own };
      const waiting = this.#calls.wait('/v3/election/campaign', request, limits);
      const { leader } = await unlessBlocked(this.#calls, request, limits, waiting);
      if (leader === undefined) throw new EtcdNoLeaderError();
      return new Campaign(this.#calls, leader, lease);
    };
    const limits = this.#calls.limits(options, 0);
    return contend(this.#calls, this.#space, this.#ttlSeconds, limits, enter);
  }

  /** The leader's key and value. @throws EtcdNoLeaderError if there is no leader */
  async leader(options: CallOptions = {}): Promise<KeyValue> {
    const { kv } = await this.#calls.unary('/v3/election/leader', { name: this.#name }, options);
    if (kv === undefined) throw new EtcdNoLeaderError();
    return new KeyValue(kv, this.#space);
  }

  /** The leader, and each change of the leader or of its value. Resumes after failures. */
  async *observe(options: CallOptions = {}): AsyncGenerator<KeyValue, void, void> {
    const limits = this.#calls.limits(options, 0);
    let told = '';
    for (let tries = 1; ; tries++) {
      try {
        const request = { name: this.#name };
        for await (const { kv } of this.#calls.stream('/v3/election/observe', request, limits)) {
          tries = 1;
          // A new observation repeats the current leader. Revisions cannot detect that, because
          // they do not rise from leader to leader: a candidate may have joined the queue before
          // the previous leader's last proclamation.
          const version = `${kv?.lease} ${kv?.modRevision}`;
          if (kv === undefined || version === told) continue;
          told = version;
          yield new KeyValue(kv, this.#space);
        }
      } catch (error) {
        const hasWorked = tries > 1 && this.#calls.clusterId !== 0n;
        const mayPass = isResumable(error) || (hasWorked && isIntercepted(error));
        if (!mayPass || nowMs() >= limits.deadlineMs) throw error;
      }
      const leftMs = limits.deadlineMs - nowMs();
      await sleep(Math.min(Calls.pauseMs(tries), leftMs), limits.signal, this.#calls.closed);
    }
  }
}

/** The leadership of an elected candidate. */
export class Campaign {
  readonly #calls: Calls;
  readonly #leader: api.LeaderKey;
  readonly #lease: Lease;

  constructor(calls: Calls, leader: api.LeaderKey, lease: Lease) {
    this.#calls = calls;
    this.#leader = leader;
    this.#lease = lease;
  }

  /** The leader's key. It exists as long as the candidate leads. */
  get key(): Uint8Array {
    return this.#leader.key;
  }

  /** A number that rises from leader to leader. */
  get fencingToken(): number {
    return this.#leader.rev;
  }

  /** Fires when the leadership is lost, or may be. */
  get signal(): AbortSignal {
    return this.#lease.signal;
  }

  /**
   * The comparison that this candidate still leads, for transactions that only the leader may make.
   */
  get leading(): Comparison {
    return comparison(this.key, 'Create', '==', this.fencingToken);
  }

  /** Changes the leader's value. @throws EtcdError */
  async proclaim(value: Value, options: CallOptions = {}): Promise<void> {
    const request = { leader: this.#leader, value: bytesOf(value) };
    await this.#calls.unary('/v3/election/proclaim', request, options);
  }

  /** Gives up the leadership. Resigning twice is no error. @throws EtcdError */
  async resign(options: CallOptions = {}): Promise<void> {
    await this.#lease.revoke(options);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.resign();
  }
}
