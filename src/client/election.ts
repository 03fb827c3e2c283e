import { isError } from '../shared/api/errors/classify.ts';
import { CLIENT_ERRORS } from '../shared/api/errors/client_errors.ts';
import type * as api from '../shared/api/gen/messages.ts';
import { contend, queueOf, unlessBlocked } from './contest.ts';
import {
  EtcdClusterReplacedError,
  EtcdNoLeaderError,
  EtcdWatchCompactedError,
  isIntercepted,
  isResumable,
} from './error.ts';
import { bytesOf, type KeySpace, type Value } from './key_space.ts';
import { KeyValue } from './kv/key_value.ts';
import { type Comparison, comparison } from './kv/txn.ts';
import type { Lease } from './lease.ts';
import { HangUp, type Limits, nowMs, sleep } from './limits.ts';
import type { CallOptions } from './options.ts';
import type { Calls } from './transport/calls.ts';
import { streamingCall, waitingCall } from './transport/long_calls.ts';
import { backoffMs } from './transport/repeated_call.ts';
import { Watcher } from './watch.ts';

/** How a client observes an election that may have no leader. */
export interface ObserveOptions extends CallOptions {
  /** Also yields null: at first if nobody leads, and whenever the last candidate has left. */
  readonly vacancies: boolean;
}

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

  /**
   * Campaigns until elected, or until the limits of the options. A candidate that loses its place
   * joins again. @throws EtcdError
   */
  async campaign(value: Value, options: CallOptions = {}): Promise<Campaign> {
    const own = bytesOf(value);
    const enter = async (lease: Lease, limits: Limits): Promise<Campaign> => {
      const name = this.#name;
      const request = { name, lease: await lease.grantFor(name, limits), value: own };
      const waiting = waitingCall(this.#calls, '/v3/election/campaign', request, limits);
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

  /** With `{ vacancies: true }`, it also yields null while nobody leads. */
  observe(options: ObserveOptions): AsyncGenerator<KeyValue | null, void, void>;
  /** The leader, and each change of the leader or of its value. Resumes after failures. */
  observe(options?: CallOptions): AsyncGenerator<KeyValue, void, void>;
  async *observe(
    options: Partial<ObserveOptions> = {},
  ): AsyncGenerator<KeyValue | null, void, void> {
    const limits = this.#calls.limits(options, 0);
    let told = '';
    for (let tries = 1; ; tries++) {
      try {
        const leaders = options.vacancies
          ? this.#watchQueue(limits)
          : streamingCall(this.#calls, '/v3/election/observe', { name: this.#name }, limits);
        for await (const { kv } of leaders) {
          tries = 1;
          // A new observation repeats the current leader. Revisions cannot detect that, because
          // they do not rise from leader to leader: a candidate may have joined the queue before
          // the previous leader's last proclamation.
          const version = `${kv?.lease} ${kv?.modRevision}`;
          if ((kv === undefined && !options.vacancies) || version === told) continue;
          told = version;
          yield kv ? new KeyValue(kv, this.#space) : null;
        }
      } catch (error) {
        const hasWorked = tries > 1 && this.#calls.clusterId !== 0n;
        const mayPass = isResumable(error) || (hasWorked && isIntercepted(error));
        if (!mayPass || nowMs() >= limits.deadlineMs) throw error;
      }
      const leftMs = limits.deadlineMs - nowMs();
      await sleep(Math.min(backoffMs(tries), leftMs), limits.signal, this.#calls.closed);
    }
  }

  /** etcd's own observation is silent when the queue empties. Returns if it must begin anew. */
  async *#watchQueue(limits: Limits): AsyncGenerator<{ kv: api.KeyValue | undefined }> {
    const queue = queueOf(this.#name);
    const read = () => this.#calls.unary('/v3/kv/range', { ...queue, limit: 1 }, limits);
    const { kvs, header } = await read();
    let [kv] = kvs;
    yield { kv };
    const over = new HangUp(limits.deadlineMs, limits.signal);
    const { key, rangeEnd } = queue;
    const create = {
      key,
      rangeEnd,
      startRevision: (header?.revision ?? 0) + 1,
      progressNotify: true,
    };
    try {
      const watcher = new Watcher(this.#calls, this.#space, create, over.signal);
      for await (const { events } of watcher.batches()) {
        const leader = kv && new KeyValue(kv, this.#space).key;
        if (!events.some((event) => event.key === (leader ?? event.key))) continue;
        [kv] = (await read()).kvs;
        yield { kv };
      }
    } catch (error) {
      if (error instanceof EtcdWatchCompactedError) return;
      if (!(error instanceof EtcdClusterReplacedError)) throw error;
    } finally {
      over.done();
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
    lease.holds(leader.key, leader.rev);
  }

  /** The leader's key. It exists as long as the candidate leads. */
  get key(): Uint8Array {
    return this.#leader.key;
  }

  /** A number that rises from leader to leader. */
  get fencingToken(): number {
    return this.#leader.rev;
  }

  /**
   * Fires when the leadership is lost, or may be. The client notices a deletion of the key or a
   * revocation at the next renewal, within a third of the time to live.
   */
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
    const limits = this.#calls.limits(options);
    try {
      await this.#calls.unary('/v3/election/proclaim', request, limits);
    } catch (error) {
      if (isError(error, CLIENT_ERRORS.electionNotLeader)) await this.#lease.checkHeld(limits);
      throw error;
    }
  }

  /** Gives up the leadership. Resigning twice is no error. @throws EtcdError */
  async resign(options: CallOptions = {}): Promise<void> {
    await this.#lease.revoke(options);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.resign();
  }
}
