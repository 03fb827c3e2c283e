import {
  Code,
  EtcdClusterReplacedError,
  EtcdError,
  EtcdLeaseInvalidError,
  EtcdWatchCanceledError,
  EtcdWatchCompactedError,
  isIntercepted,
  isResumable,
} from './error.ts';
import { type Bytes, bytesOf, type KeySpace, type Value } from './key_space.ts';
import { Lease } from './lease.ts';
import { HangUp, onAbort, sleep, sleepBy, within } from './limits.ts';
import type { CallOptions } from './options.ts';
import type { Calls } from './transport/calls.ts';
import { streamingCall } from './transport/long_calls.ts';
import { backoffMs } from './transport/repeated_call.ts';
import { WatchBuilder } from './watch.ts';

/** A browser runs the timers of a hidden page only once a minute. */
const TTL_SECONDS = 120;

const PINGS_PER_TTL = 4;

/** The pause after a cluster had no room for the watch of the key. Each attempt wakes it. */
const NO_ROOM_PAUSE_MS = 30_000;

/** Only a page has these events. A Worker warns of listeners that a request adds. */
const page = ('onpagehide' in globalThis ? globalThis : {}) as Partial<EventTarget>;

/** How a client is present. */
export interface PresenceOptions extends CallOptions {
  /**
   * The key goes this many seconds after the last sign of a client whose connection is lost without
   * notice: 120 if not set, and at least 4. The cost of an idle cluster rises as it falls.
   */
  readonly ttl?: number;
}

/**
 * A key that exists while this client is connected. It goes at once when the client closes or the
 * user leaves the page. It returns with the user, and after a reconnection or a deletion.
 */
export class Presence {
  /** Fires when the key will not return: after `leave`, `close`, or the loss of the permission. */
  readonly signal: AbortSignal;
  readonly #calls: Calls;
  readonly #space: KeySpace;
  readonly #key: Uint8Array;
  readonly #ttlSeconds: number;
  readonly #over: HangUp;
  #value: Uint8Array;
  /** The lease of the current connection. Each has its own, so an old one takes no key along. */
  #leaseId: bigint | null = null;
  /** The last put. They are in order, so that the key has the last value. */
  #written: Promise<unknown> = Promise.resolve();
  /** Ends the current connection's attempt to be present. */
  #round: HangUp | null = null;
  /** Pending while the page is in the browser's back/forward cache. */
  #shown: Promise<unknown> = Promise.resolve();

  private constructor(calls: Calls, space: KeySpace, key: Bytes, value: Value, ttl: number) {
    if (!(ttl > 0)) throw new TypeError(`ttl is ${ttl}: it must be a positive number of seconds`);
    this.#calls = calls;
    this.#space = space;
    this.#key = bytesOf(key);
    this.#value = bytesOf(value);
    this.#ttlSeconds = Math.ceil(ttl);
    this.#over = new HangUp(Infinity, calls.closed);
    this.signal = this.#over.signal;
    page.addEventListener?.('pagehide', () => this.#suspend(), { signal: this.signal });
  }

  /** See `presence` of the client. */
  static async join(
    calls: Calls,
    space: KeySpace,
    key: Bytes,
    value: Value,
    { ttl = TTL_SECONDS, ...options }: PresenceOptions,
  ): Promise<Presence> {
    const limits = calls.limits(options);
    const presence = new Presence(calls, space, key, value, ttl);
    try {
      const joined = new Promise<void>((resolve, reject) => presence.#run(resolve).catch(reject));
      await calls.before(within(joined, limits));
      return presence;
    } catch (error) {
      presence.#over.abort(error);
      throw error;
    }
  }

  /** Changes the value. Without a connection, the key gets it when it returns. @throws EtcdError */
  async update(value: Value): Promise<void> {
    this.signal.throwIfAborted();
    await this.#put(bytesOf(value)).catch((error: unknown) => {
      if (!(error instanceof EtcdLeaseInvalidError)) throw error;
    });
  }

  /** Deletes the key, unless another client has written it since. @throws EtcdError */
  async leave(options?: CallOptions): Promise<void> {
    const id = this.#leaseId;
    this.#over.abort(new EtcdLeaseInvalidError('the client has left'));
    await this.#revoke(id, options);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.leave();
  }

  async #revoke(id: bigint | null, options?: CallOptions): Promise<void> {
    if (id !== null) await new Lease(this.#calls, this.#space, 0, {}, id).revoke(options);
  }

  /** The user has left the page. A browser that caches it keeps its sockets open. */
  #suspend(): void {
    this.#shown = new Promise((shown) =>
      page.addEventListener?.('pageshow', shown, { once: true }),
    );
    this.#revoke(this.#leaseId).catch(() => {});
    this.#round?.abort(new EtcdLeaseInvalidError());
  }

  async #run(joined: () => void): Promise<void> {
    let refusals = 0;
    let hasJoined = false;
    for (let tries = 1; ; tries++) {
      await within(this.#shown, { signal: this.signal, deadlineMs: Infinity });
      const round = new HangUp(Infinity, this.signal);
      this.#round = round;
      try {
        // The first socket may have failed just before the network returned.
        this.#leaseId = await (refusals < 2 ? this.#hold(round) : this.#renewItself(round));
        await this.#stay(round.signal, () => {
          [tries, refusals, hasJoined] = [0, 0, true];
          joined();
        });
      } catch (error) {
        if (error instanceof EtcdError && error.code === Code.unimplemented && refusals < 2) {
          // Without a pause, so that a proxy's page does not pass just before the ordinary lease.
          if (++refusals === 2) continue;
        } else if (hasJoined && isIntercepted(error)) {
          refusals = 0;
        } else if (!mayPass(error)) {
          this.#over.abort(error);
        }
      } finally {
        this.#leaseId = null;
        round.abort();
      }
      await sleep(backoffMs(tries + 1), this.signal);
    }
  }

  /** A lease that the member renews while the socket pings. The round ends with it. */
  async #hold(round: HangUp): Promise<bigint> {
    const { signal } = round;
    let ping = (): void => {};
    const onSocket = (given: () => void): void => {
      ping = given;
    };
    const request = { TTL: this.#ttlSeconds };
    const responses = streamingCall(this.#calls, '/v3/lease/hold', request, { signal, onSocket });
    const { value: granted } = await responses.next();
    if (!granted) throw new EtcdLeaseInvalidError();
    const keepPinging = async (): Promise<void> => {
      for (;;) {
        await sleepBy(this.#calls.clock, (1_000 * granted.TTL) / PINGS_PER_TTL, signal);
        ping();
      }
    };
    const ended = responses.next().then(() => new EtcdLeaseInvalidError());
    Promise.race([ended, keepPinging()]).then(
      (reason) => round.abort(reason),
      (error: unknown) => round.abort(error),
    );
    return granted.ID;
  }

  /** An ordinary lease, where the server or the network has no other. */
  #renewItself(round: HangUp): Promise<bigint> {
    const lease = new Lease(this.#calls, this.#space, this.#ttlSeconds);
    onAbort(lease.signal, (reason) => round.abort(reason));
    onAbort(round.signal, () => lease.release());
    return lease.grant({ signal: round.signal });
  }

  /**
   * Writes the key, and again whenever it is deleted: another page of the same user may take it
   * over and leave. @throws the reason for which the round has ended
   */
  async #stay(signal: AbortSignal, written: () => void): Promise<void> {
    const deletions = new WatchBuilder(this.#calls, this.#space).key(this.#key).only('delete');
    const write = async (): Promise<void> => {
      const revision = await within(this.#put(), { signal, deadlineMs: Infinity });
      deletions.startRevision(revision + 1).signal(signal);
    };
    await write();
    written();
    for (;;) {
      try {
        for await (const _ of deletions) await this.#put();
      } catch (error) {
        // The watch may have missed a deletion, but that is no reason to end the lease.
        if (error instanceof EtcdWatchCompactedError) {
          await write();
          continue;
        }
        if (!(error instanceof EtcdWatchCanceledError)) throw error;
        // A client that may only write the key cannot watch it.
        const isFull = error.code === Code.resourceExhausted;
        await sleepBy(this.#calls.clock, isFull ? NO_ROOM_PAUSE_MS : Infinity, signal);
      }
    }
  }

  /** @param value replaces the current one, unless the cluster refuses it @returns the revision */
  #put(value?: Uint8Array): Promise<number> {
    const put = async (): Promise<number> => {
      const [lease, before] = [this.#leaseId, this.#value];
      this.#value = value ?? before;
      if (lease === null) throw new EtcdLeaseInvalidError();
      const request = { key: this.#space.full(this.#key), value: this.#value, lease };
      // Its idempotency key keeps a late attempt from undoing the next put.
      const options = { signal: this.signal };
      try {
        const { header } = await this.#calls.unary('/v3/kv/put', request, options);
        return header?.revision ?? 0;
      } catch (error) {
        if (refusesValue(error)) this.#value = before;
        throw error;
      }
    };
    const written = this.#written.then(put, put);
    this.#written = written;
    return written;
  }
}

/** Whether the key can return after this error, with a new lease and a new watch. */
function mayPass(error: unknown): boolean {
  const passing = [EtcdLeaseInvalidError, EtcdClusterReplacedError];
  if (isResumable(error) || passing.some((kind) => error instanceof kind)) return true;
  const codes: readonly Code[] = [Code.deadlineExceeded, Code.resourceExhausted];
  return error instanceof EtcdError && (error.outcome === 'unknown' || codes.includes(error.code));
}

/** Whether the value is too large or has no room, so that the key could not return with it. */
function refusesValue(error: unknown): boolean {
  const codes: readonly Code[] = [Code.invalidArgument, Code.resourceExhausted];
  return error instanceof EtcdError && codes.includes(error.code);
}
