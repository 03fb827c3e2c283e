import { platformClock } from '../clock.ts';
import { deadlineExceeded, isResumableOrLate, isUnsupported } from '../error.ts';
import { HangUp, nowMs, type sleep, waitFor, within } from '../limits.ts';
import type { Try } from '../write_once.ts';
import type { Endpoint, Endpoints } from './endpoints.ts';
import { Transfers } from './transfers.ts';

/**
 * How many attempts may stay open at an endpoint that shows no sign of life. A request of a Worker
 * has six connections, and two dead endpoints must leave some for the third.
 */
const KEPT_MAX = 2;

/** A call looks so often for the end of another's trial, because that request may have ended. */
const CHECK_MS = 50;

/**
 * The attempts of a call that may run twice. The client cannot tell a slow response from a lost
 * one. So an attempt that has used up its share of the time lets the next one begin, but stays
 * open, and may still answer the call. A call keeps one such attempt at each endpoint.
 */
export class SlowAttempts<T> {
  /** The first response to any attempt, or the error of a slow one that a retry would not mend. */
  #answer: Promise<T> | null = null;
  #answered: (answer: Promise<T>) => void = () => {};
  readonly #send: Try<T>;
  readonly #deadlineMs: number;
  readonly #kept = new Map<Endpoint, Promise<T>>();
  /** These end with the call. Any other attempt must still show whether its endpoint is dead. */
  readonly #hangUps = new Set<HangUp>();
  /** The attempts that still have their share. */
  readonly #current = new Map<Endpoint, Promise<T>>();
  readonly #endpoints: Endpoints;
  readonly #transfers = new Transfers<T>();
  /** Those at which the call has given up an attempt to free a connection. */
  readonly #left = new Set<Endpoint>();
  /** This call tries the other endpoints on behalf of all that share the link. */
  #hasTrial = false;
  /** An attempt has left the link to the response that is ahead. The call skips further ones. */
  awaitsFirst = false;
  #isOver = false;

  /** @param deadlineMs of the whole call */
  constructor(send: Try<T>, deadlineMs: number, endpoints: Endpoints) {
    this.#send = send;
    this.#deadlineMs = deadlineMs;
    this.#endpoints = endpoints;
    // The link may have changed since the last trial.
    if (nowMs() >= endpoints.link.trialUntilMs) endpoints.link.isShared = false;
  }

  /** While a response arrives, a second request to an endpoint would only slow the first there. */
  readonly attempt: Try<T> = async (endpoint, context) => {
    // An attempt that has lost may still find its endpoint silent, and ask for a second one.
    if (this.#isOver || this.awaitsFirst) throw deadlineExceeded();
    const shareMs = context.deadlineMs - nowMs();
    const kept = this.#kept.get(endpoint);
    // Until a second response has been no faster, the fault may lie in this one connection.
    if (kept && this.#transfers.hasSecond && this.#transfers.silenceMs(kept) < shareMs / 2) {
      return within(kept, context, 'unknown');
    }
    const isArriving = nowMs() - this.#transfers.heardMs < shareMs;
    const attempt = (isArriving && this.#current.get(endpoint)) || this.#begin(endpoint, context);
    this.#current.set(endpoint, attempt);
    return attempt.finally(() => this.#current.delete(endpoint));
  };

  /**
   * Times out at the end of the share, even while its response arrives, because the next endpoint
   * may have a faster link. Once none had, the share begins anew with each part of a response.
   */
  readonly #begin: Try<T> = (endpoint, context) =>
    new Promise((resolve, reject) => {
      const hangUp = new HangUp(Infinity, context.signal);
      const shareMs = context.deadlineMs - nowMs();
      const { replies } = endpoint.responsiveness;
      const [transfers, { link, count }] = [this.#transfers, this.#endpoints];
      const hasTriedAll = this.#kept.has(endpoint);
      const isLast = () => hasTriedAll || transfers.rivals >= Math.max(1, count - 1);
      const stays = () => isLast() || !this.#beginsTrial(shareMs);
      const add = transfers.begin(shareMs, link);
      let ahead: Promise<T> | undefined;
      let isCurrent = true;
      const fail = (error: unknown): void => {
        if (isCurrent) this.awaitsFirst = endpoint.mayBeFaster = isCurrent = false;
        reject(error);
      };
      const onProgress = (bytes: number): void => {
        this.#hangUps.add(hangUp);
        endpoint.heard();
        if (this.#hasTrial) link.trialUntilMs = nowMs() + shareMs;
        ahead ??= add(sent, bytes);
        if (this.#isOver) this.#noteSpeed(endpoint);
        isCurrent &&= !this.#isOver;
        if (ahead || this.#isOver) hangUp.abort(deadlineExceeded());
      };
      const own = { ...context, deadlineMs: this.#deadlineMs, signal: hangUp.signal, onProgress };
      const sent: Promise<T> = this.#send(endpoint, own).catch((error) => {
        if (!ahead || !stays()) throw error;
        this.awaitsFirst = isCurrent;
        return ahead;
      });
      const check = (): void => {
        // The channel reports the end of the whole call, and knows whether it has sent the request.
        if (context.deadlineMs >= this.#deadlineMs - 1) return;
        const leftMs = transfers.stopsAtMs(shareMs) - nowMs();
        const isDelayed = nowMs() < transfers.drainedMs + shareMs;
        if (leftMs > 0 && !this.#isOver && (isDelayed || stays())) {
          cancel = platformClock.after(isLast() ? leftMs : CHECK_MS, check);
          return;
        }
        fail(deadlineExceeded());
        const isAlive = transfers.silenceMs(sent) < shareMs / 2 || endpoint.hasReplied(replies);
        if (!ahead && this.#mayKeep(endpoint, isAlive)) this.#keep(endpoint, hangUp, sent);
        else hangUp.abort();
      };
      let cancel = platformClock.after(shareMs, check);
      const ended = (): void => {
        cancel();
        hangUp.done();
        this.#hangUps.delete(hangUp);
        transfers.ended(sent);
      };
      sent.then(ended, ended);
      sent.then((response) => {
        if (!ahead) this.#noteSpeed(endpoint);
        resolve(response);
        this.#settle(sent);
      }, fail);
    });

  /** Makes a further attempt unless the call has its answer. An earlier one may still win. */
  race(attempt: () => Promise<T>): Promise<T> {
    if (this.#answer) return this.#answer;
    return new Promise((resolve, reject) => {
      this.#answered = resolve;
      attempt().then(resolve, reject);
    });
  }

  /** The pause before a further attempt. An answer to an earlier one ends it. */
  readonly pause: typeof sleep = (ms, ...signals) =>
    new Promise((resolve, reject) => {
      if (this.#answer) return resolve();
      const done = waitFor(nowMs() + ms, resolve, signals, reject);
      this.#answered = () => resolve(done());
    });

  /** The call is over. An open response would slow the next call, and keep a process running. */
  end(): void {
    this.#isOver = true;
    for (const hangUp of this.#hangUps) hangUp.abort();
  }

  /** Parallel trials would fill a shared link, so there a call awaits the end of another's. */
  #beginsTrial(shareMs: number): boolean {
    const { link } = this.#endpoints;
    this.#hasTrial ||= nowMs() >= link.trialUntilMs;
    if (this.#hasTrial) link.trialUntilMs = nowMs() + shareMs;
    return this.#hasTrial || !link.isShared;
  }

  /** The endpoint has responded, perhaps after the call has had its answer. */
  #noteSpeed(endpoint: Endpoint): void {
    const [transfers, { link }] = [this.#transfers, this.#endpoints];
    if (this.#answer) {
      if (endpoint.mayBeFaster) this.#endpoints.prefer(endpoint);
    } else if (this.#kept.has(endpoint)) {
      endpoint.responsiveness.expectSlowReads();
      if (transfers.hasSecond) link.abandonedMs = nowMs();
      if (!transfers.isCatchingUp && !transfers.hasFaster(link)) this.#endpoints.returnTo(endpoint);
    } else if (this.#kept.size > 0) link.isShared = false;
  }

  #settle(answer: Promise<T>): void {
    this.#answer ??= answer;
    this.#answered(answer);
  }

  #mayKeep(endpoint: Endpoint, isAlive: boolean): boolean {
    if (this.#isOver || this.#kept.has(endpoint)) return false;
    if (isAlive || endpoint.slowAttempts < KEPT_MAX) return true;
    // Once the call has tried them all, none is left for which it must save a connection.
    return this.#left.add(endpoint).size === this.#endpoints.count;
  }

  #keep(endpoint: Endpoint, hangUp: HangUp, sent: Promise<T>): void {
    this.#kept.set(endpoint, sent);
    this.#hangUps.add(hangUp);
    endpoint.slowAttempts++;
    void sent
      .catch((error) => {
        if (!isResumableOrLate(error) && !isUnsupported(Object(error))) this.#settle(sent);
      })
      .then(() => {
        this.#kept.delete(endpoint);
        endpoint.slowAttempts--;
      });
  }
}
