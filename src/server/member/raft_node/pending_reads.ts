import { EtcdError } from '../../../shared/api/errors/error.ts';
import { limits } from '../../../shared/config.ts';

/** Whether a confirmed read may be served now, before a long entry: see early_reads.ts. */
export type MayPass = (readIndex: number) => boolean;

/** The callback of a read that only finds out whether a quorum responds, and serves no client. */
export function onlyChecks(): void {}

const areChecks = (waiters: readonly Waiter[]) => waiters.every(({ done }) => done === onlyChecks);

interface Waiter {
  readonly mayPass?: MayPass | undefined;
  readonly deadlineMs: number;
  readonly done: (error: EtcdError | null) => void;
}

/** For operators. */
export interface ReadStatus {
  readonly pendingReads: number;
  /** How many times reads have timed out; reads that time out together count once. */
  readonly slowReads: number;
  /** Read index requests that the core could not confirm. */
  readonly failedReads: number;
}

/**
 * Linearizable reads of this member's clients. All reads that arrive during a read index request to
 * the core share the next one, so a thousand reads cost as much as one. If the response takes long,
 * because the leader is far away, the next request does not wait for it. A confirmed read then
 * waits until the local state machine has applied that index.
 */
export class PendingReads {
  #waiting: Waiter[] = [];
  /** The reads of each request in flight, by its id. */
  readonly #inFlight = new Map<number, { readonly requestedMs: number; waiters: Waiter[] }>();
  #startedMs = 0;
  #confirmed: { readonly index: number; readonly waiters: readonly Waiter[] }[] = [];
  #lastId = 0;
  #count = 0;
  #slow = 0;
  #failed = 0;
  #nextDeadlineMs: number | null = null;

  get pendingCount(): number {
    return this.#count;
  }

  get status(): ReadStatus {
    return { pendingReads: this.#count, slowReads: this.#slow, failedReads: this.#failed };
  }

  /** The number of reads that the next request will confirm. */
  get waitingCount(): number {
    return this.#waiting.length;
  }

  /** Whether reads are in flight, and all of them have {@link onlyChecks}. */
  get areChecks(): boolean {
    const requests = [...this.#inFlight.values()];
    return requests.length > 0 && requests.every(({ waiters }) => areChecks(waiters));
  }

  get deadlineMs(): number | null {
    return this.#count === 0 ? null : this.#nextDeadlineMs;
  }

  /** When a new read index request is due; null if no read waits for one. */
  get dueMs(): number | null {
    if (this.#waiting.length === 0) return null;
    if (this.#inFlight.size >= limits.peerRequestsInFlightMax) return Infinity;
    return this.#inFlight.size === 0 ? 0 : this.#startedMs + limits.readGatherMs;
  }

  add(deadlineMs: number, done: (error: EtcdError | null) => void, mayPass?: MayPass): void {
    if (this.#count >= limits.pendingReadsMax) {
      done(EtcdError.of('tooManyReads'));
      return;
    }
    this.#count++;
    if (this.#count === 1 || deadlineMs < (this.#nextDeadlineMs ?? Infinity)) {
      this.#nextDeadlineMs = deadlineMs;
    }
    this.#waiting.push({ deadlineMs, done, mayPass });
  }

  /** Waits for an index that is already known, so it needs no leader. */
  addAt(index: number, done: (error: EtcdError | null) => void, mayPass?: MayPass): void {
    this.#count++;
    this.#confirmed.push({ index, waiters: [{ deadlineMs: Infinity, done, mayPass }] });
  }

  /** Starts a read index request. Returns its id, or null when none is due. */
  startReadIndex(nowMs: number): number | null {
    if (nowMs < (this.dueMs ?? Infinity)) return null;
    this.#inFlight.set(++this.#lastId, { requestedMs: nowMs, waiters: this.#waiting });
    this.#waiting = [];
    this.#startedMs = nowMs;
    return this.#lastId;
  }

  /**
   * The core has confirmed the request: its reads must see everything up to `index`.
   * @returns when the request was started; null if it is unknown, or a check, which proves nothing
   */
  confirmed(id: number, index: number): number | null {
    const request = this.#inFlight.get(id);
    if (request === undefined) return null;
    this.#confirmed.push({ index, waiters: request.waiters });
    this.#inFlight.delete(id);
    return areChecks(request.waiters) ? null : request.requestedMs;
  }

  /** The core could not confirm the request. Its reads join the next one. */
  failed(id: number): void {
    const waiters = this.#inFlight.get(id)?.waiters;
    if (waiters === undefined) return;
    this.#failed++;
    this.#waiting = waiters.concat(this.#waiting);
    this.#inFlight.delete(id);
  }

  /** Completes the reads whose index has been applied. */
  applied(appliedIndex: number): void {
    if (this.#confirmed.length === 0) return;
    const ready = this.#confirmed.filter(({ index }) => index <= appliedIndex);
    if (ready.length === 0) return;
    this.#confirmed = this.#confirmed.filter(({ index }) => index > appliedIndex);
    for (const { waiters } of ready) this.#answer(waiters, null);
  }

  /** Completes the confirmed reads that need not wait for the long entry. */
  pass(): void {
    const passing: Waiter[] = [];
    this.#confirmed = this.#confirmed.flatMap(({ index, waiters: all }) => {
      const waiters: Waiter[] = [];
      for (const waiter of all) (waiter.mayPass?.(index) ? passing : waiters).push(waiter);
      return waiters.length > 0 ? [{ index, waiters }] : [];
    });
    this.#answer(passing, null);
  }

  expire(nowMs: number, error: () => EtcdError): void {
    if (this.#nextDeadlineMs === null || nowMs < this.#nextDeadlineMs) return;
    this.#nextDeadlineMs = null;
    const late: Waiter[] = [];
    const keep = (waiter: Waiter): boolean => {
      if (waiter.deadlineMs <= nowMs) return late.push(waiter) < 0;
      this.#nextDeadlineMs = Math.min(this.#nextDeadlineMs ?? Infinity, waiter.deadlineMs);
      return true;
    };
    this.#waiting = this.#waiting.filter(keep);
    for (const request of this.#inFlight.values()) request.waiters = request.waiters.filter(keep);
    this.#confirmed = this.#confirmed.map(({ index, waiters }) => ({
      index,
      waiters: waiters.filter(keep),
    }));
    if (late.length > 0) this.#slow++;
    this.#answer(late, error());
  }

  failAll(error: EtcdError): void {
    const started = [...this.#inFlight.values(), ...this.#confirmed];
    const all = [this.#waiting, ...started.map(({ waiters }) => waiters)];
    this.#waiting = [];
    this.#inFlight.clear();
    this.#confirmed = [];
    for (const waiters of all) this.#answer(waiters, error);
  }

  #answer(waiters: readonly Waiter[], error: EtcdError | null): void {
    this.#count -= waiters.length;
    for (const { done } of waiters) done(error);
  }
}
