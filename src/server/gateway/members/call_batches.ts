import {
  type BatchedCall,
  type BatchResult,
  type CallReply,
  contextAfter,
  IF_ROOM_PREFIX,
  type MemberRpc,
  REPEAT_PREFIX,
  withoutPrefix,
} from '../../../shared/api/call.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { isUnknownMethod } from '../../../shared/api/errors/outcome.ts';
import { methodOf } from '../../../shared/api/methods.ts';
import { ANY_REQUEST, repetitionOf } from '../../../shared/api/second_attempt.ts';
import { batchLimits } from '../../../shared/config/batches.ts';
import { silenceLimits } from '../../../shared/config/calls/silence.ts';
import { within } from '../../../shared/lib/timers.ts';
import { SubrequestsSpent } from '../invocation/subrequests.ts';
import type { BodyTraits } from './body_traits.ts';

/** Chooses a member, and asks it. @throws EtcdError if there is no reply */
export type Send = (
  ask: (member: MemberRpc, elapsedMs: number) => Promise<CallReply>,
  whenSilent?: Silent,
) => Promise<CallReply>;

/** Of a write with an idempotency key: see `silent` in api/silence.ts. */
type Silent = (() => boolean) | undefined;

/** Sends a write again under its idempotency key. Null: the reply proves nothing. */
export type Repeat = () => Promise<CallReply | null>;

/** The member has not served the call, because only so many calls like it fit in a batch. */
interface Returned {
  readonly callsMax: number;
}

/** Undefined: the call has had no effect, and the caller must send it alone. */
type Result = BatchResult | Returned | undefined;

/** How a call takes part in a batch. */
export interface Share {
  /** How much of the batch it fills. */
  readonly part: number;
  /** The member must check that the reply has room for its values. */
  readonly needsRoom: boolean;
  /** It would go alone if its request had enough connections. */
  readonly savesConnection?: boolean;
  /** A transaction without writes can be sent again, like a read. */
  readonly onlyReads?: boolean;
  /**
   * It has polled for a connection, and so has woken apart from the other calls that have this
   * number. They are probably of its own request.
   */
  readonly pollers?: number;
}

interface Waiting {
  readonly call: BatchedCall;
  readonly whenSilent: Silent;
  readonly needsRoom: boolean;
  resolve(result: Result): void;
  reject(error: unknown): void;
}

interface Batch {
  readonly waiting: Waiting[];
  readonly isShared: boolean;
  readonly expected: number;
  readonly openedMs: number;
  /** The sum of its calls' shares. It is full at 1. */
  filled: number;
  isSent: boolean;
  /** Rises while its sender waits for the reply. */
  beats: number;
}

/** The calls of different requests on one route, since its last pause. */
interface Load {
  /** Calls in batches that have no reply yet. */
  open: number;
  /** As many were open when the last batch was sent, so the next one can grow as large. */
  expected: number;
  calledMs: number;
}

/** Stands for the reply of a member of an earlier release, which has served none of the calls. */
const UNSUPPORTED: CallReply = { status: 501, body: '', leader: null, retry: false };

/** Calls that a request begins together reach this point within so many microtasks. */
const MICROTASKS = 8;

/** Reads of both kinds and writes, for each member that a client may name. */
const ROUTES_MAX = 32;

/**
 * Small gets and writes always share a batch. Others may be slow or large, and share one only if
 * they might otherwise wait for a connection.
 * @param isBusy its request may be short of connections
 * @param callsMax from {@link Returned}
 * @returns null if the call goes alone
 */
export function shareOfBatch(
  [path, body]: BatchedCall,
  traits: BodyTraits | undefined,
  isBusy: boolean,
  callsMax: number = batchLimits.callsMax,
): Share | null {
  const { bodyCharsMax, sumCharsMax, valueCallsMax } = batchLimits;
  const { asksForValues = false, hasRange = false, writes = true } = traits ?? {};
  const method = methodOf(withoutPrefix(path, REPEAT_PREFIX));
  const isSmall = body.length <= bodyCharsMax && !asksForValues;
  const savesConnection = !(isSmall && methodOf(path)?.batch);
  const mayShare = isBusy && (method?.batch || method?.keyedAs || method?.urgent);
  if (savesConnection && !mayShare) return null;
  const calls = asksForValues && hasRange ? valueCallsMax : callsMax;
  const part = Math.max(1 / calls, body.length / sumCharsMax);
  const needsRoom = asksForValues && part < 1 / valueCallsMax;
  return { part, needsRoom, savesConnection, onlyReads: method?.keyedAs === 'txn' && !writes };
}

export function callAfter([path, body, context]: BatchedCall, elapsedMs: number): BatchedCall {
  return [path, body, contextAfter(context, elapsedMs)];
}

/**
 * Gathers the concurrent calls to one cluster. A batch never waits for an earlier one, so it adds
 * no round trip. Under load it waits a few milliseconds for more calls, like a group commit.
 *
 * One of its requests sends a batch. The platform lets other requests wait for that, if they
 * get only plain data, have a timer of their own, and the sender lives on by `waitUntil`. Without
 * `waitUntil` a batch is open only for some microtasks, during which no other request can run.
 */
export class CallBatches {
  readonly #open = new Map<string, Batch>();
  readonly #loads = new Map<string, Load>();
  readonly #mayShare: boolean;
  #unsupportedUntilMs = 0;
  #burstCalls = 0;
  #calledMs = 0;

  /** @param mayShare false: a batch has the calls of only one request */
  constructor(mayShare = true) {
    this.#mayShare = mayShare;
  }

  /** Counts a call. @returns whether so many came just before it that it should not go alone */
  isInBurst(hasPeers: boolean): boolean {
    const nowMs = Date.now();
    if (nowMs - this.#calledMs > batchLimits.burstGapMs) this.#burstCalls = 0;
    this.#calledMs = nowMs;
    return ++this.#burstCalls > (hasPeers ? batchLimits.burstCalls : batchLimits.loneBurstCalls);
  }

  /**
   * @param route equal for all calls that `send` may deliver
   * @param isKeptAlive other requests may join, because the platform keeps this one alive
   * @param share from {@link shareOfBatch}
   */
  call(
    route: string,
    isKeptAlive: boolean,
    call: BatchedCall,
    send: Send,
    repeat?: Repeat,
    whenSilent?: Silent,
    share: Share = { part: 1 / batchLimits.callsMax, needsRoom: false },
  ): Promise<Result> {
    const { pollers } = share;
    const isShared = pollers !== undefined || (isKeptAlive && this.#mayShare);
    const key = isShared ? `shared ${pollers ?? ''} ${route}` : route;
    const nowMs = Date.now();
    const open = this.#open.get(key);
    // The platform has ended the request of an older batch. Its client may have repeated a write
    // since then, under an idempotency key that the cluster has forgotten.
    const known = open && nowMs - open.openedMs < batchLimits.checkMs ? open : null;
    const load = isShared && pollers === undefined ? this.#loadOf(key, nowMs) : null;
    const expected = load?.expected ?? 0;
    // Calls that come one after another would only wait for the timer.
    if (load?.open === 0 && expected === 1 && !known) {
      const sent = send(
        (member, elapsedMs) => member.call(...callAfter(call, elapsedMs)),
        whenSilent,
      );
      return counted(load, 1, sent);
    }
    const batch = known ?? {
      waiting: [],
      isShared,
      expected,
      openedMs: nowMs,
      filled: 0,
      isSent: false,
      beats: 0,
    };
    const flush = () => this.#flush(key, batch, send);
    let stopPolling: (() => void) | undefined;
    const result = new Promise<Result>((resolve, reject) => {
      const waiting = { call, whenSilent, needsRoom: share.needsRoom, resolve, reject };
      if (pollers !== undefined) stopPolling = poll(waiting);
      batch.waiting.push(waiting);
    });
    if (!known) this.#open.set(key, batch);
    batch.filled += share.part;
    if (batch.filled >= 1) this.#open.delete(key);
    if (!isShared) {
      void afterMicrotasks().then(flush);
      return result;
    }
    if (stopPolling) {
      if (!known) setTimeout(flush, silenceLimits.pollMs);
      return watched(result, batch, call, share, flush, repeat).finally(stopPolling);
    }
    const isBusy = batch.expected >= batchLimits.busyCalls;
    if (!known) setTimeout(flush, isBusy ? batchLimits.gatherMs : 0);
    if (isBusy && batch.waiting.length >= Math.min(batch.expected, batchLimits.callsMax)) flush();
    // Under load a later request may send the batch, so the first one needs a timer too.
    return known || isBusy ? watched(result, batch, call, share, flush, repeat) : result;
  }

  #loadOf(key: string, nowMs: number): Load {
    let load = this.#loads.get(key);
    if (load === undefined || nowMs - load.calledMs > batchLimits.pauseMs) {
      // A client chooses a part of the route.
      if (this.#loads.size >= ROUTES_MAX) this.#loads.clear();
      load = { open: 0, expected: 0, calledMs: nowMs };
      this.#loads.set(key, load);
    }
    load.calledMs = nowMs;
    return load;
  }

  /** @returns false if another request has sent the batch already */
  #flush(key: string, batch: Batch, send: Send): boolean {
    if (batch.isSent) return false;
    batch.isSent = true;
    if (this.#open.get(key) === batch) this.#open.delete(key);
    const { waiting } = batch;
    const beat = batch.isShared && setInterval(() => batch.beats++, batchLimits.beatMs);
    const sent = this.#results(batch, send).finally(() => beat && clearInterval(beat));
    counted(this.#loads.get(key), waiting.length, sent).then(
      (results) => {
        for (const [i, { resolve }] of waiting.entries()) resolve(results[i]);
      },
      (error) => {
        for (const { resolve, reject } of waiting) {
          // That limit is the sender's alone.
          if (error instanceof SubrequestsSpent) resolve(undefined);
          else reject(error);
        }
      },
    );
    return true;
  }

  async #results({ waiting, isShared }: Batch, send: Send): Promise<readonly Result[]> {
    if (waiting.length === 1 || Date.now() < this.#unsupportedUntilMs) return [];
    const batch = waiting.map(
      ({ call, needsRoom }): BatchedCall =>
        needsRoom ? [IF_ROOM_PREFIX + call[0], call[1], call[2]] : call,
    );
    const ask = async (member: MemberRpc, elapsedMs: number) => {
      try {
        return await member.batch(
          batch.map((call) => callAfter(call, elapsedMs)),
          isShared,
        );
      } catch (error) {
        if (isUnknownMethod(error)) return UNSUPPORTED;
        throw error;
      }
    };
    // A batch of reads goes to a second member as a whole. Of writes, each keyed one goes alone.
    const tellAll = () => waiting.filter(({ whenSilent }) => whenSilent?.() === false).length === 0;
    const reply = await send(ask, waiting.some((each) => each.whenSilent) ? tellAll : undefined);
    if (reply.retry) return batch.map(() => reply);
    if (!reply.results) this.#unsupportedUntilMs = Date.now() + batchLimits.unsupportedMs;
    return withReturned(waiting, reply.results ?? []);
  }
}

/**
 * Lets the call's own timer run its callbacks, because the sender may be another request after all.
 * @returns a function that stops the timer
 */
function poll(waiting: { -readonly [Name in keyof Waiting]: Waiting[Name] }): () => void {
  const { resolve, reject, whenSilent } = waiting;
  const due: (() => unknown)[] = [];
  waiting.resolve = (result) => due.push(() => resolve(result));
  waiting.reject = (error) => due.push(() => reject(error));
  let hasActed = false;
  const act = () => (hasActed ||= whenSilent?.() ?? true);
  // While it returns false, the sender asks again.
  waiting.whenSilent = whenSilent && (() => due.push(act) > 0 && hasActed);
  const timer = setInterval(() => {
    for (const callback of due.splice(0)) callback();
  }, silenceLimits.pollMs);
  return () => clearInterval(timer);
}

/** A member of an earlier release returns all calls that need room, as unknown methods. */
function withReturned(waiting: readonly Waiting[], results: readonly BatchResult[]): Result[] {
  const isUnserved = (result: BatchResult) =>
    result === null || ('status' in result && result.status === UNSUPPORTED.status);
  const fitting = results.filter((_, i) => waiting[i]?.needsRoom).findIndex(isUnserved);
  const returned = { callsMax: Math.max(fitting, batchLimits.valueCallsMax) };
  return results.map((result, i) =>
    waiting[i]?.needsRoom && isUnserved(result) ? returned : result,
  );
}

async function counted<T>(load: Load | undefined, calls: number, sent: Promise<T>): Promise<T> {
  if (load === undefined) return sent;
  load.open += calls;
  load.expected = load.open;
  try {
    return await sent;
  } finally {
    load.open -= calls;
  }
}

async function afterMicrotasks(): Promise<void> {
  for (let i = 0; i < MICROTASKS; i++) await null;
}

/**
 * Waits for another request, which the platform may end before or after it has sent the batch. Its
 * beats tell that from a busy member, which must not get the call again. They may only be late, so
 * the first result of a write stays welcome beside its repeat.
 */
async function watched(
  result: Promise<Result>,
  batch: Batch,
  [path, , { timeoutMs }]: BatchedCall,
  { onlyReads }: Share,
  flush: () => boolean,
  repeat: Repeat | undefined,
): Promise<Result> {
  const leftMs = Math.max(timeoutMs ?? Infinity, batchLimits.lateMs);
  // A short deadline must leave time to send the batch, and then the call alone.
  const checkMs = Math.min(batchLimits.checkMs, leftMs / 4);
  let first = result;
  const method = methodOf(path);
  const isRepeatable = onlyReads || (method && repetitionOf(method, ANY_REQUEST) === 'harmless');
  const endMs = isRepeatable ? leftMs : Math.min(leftMs, batchLimits.lostMs);
  for (let waitedMs = 0; waitedMs < endMs; waitedMs += checkMs) {
    // Beats before this point say nothing about the time that follows.
    const { beats } = batch;
    const settled = await within(checkMs, first);
    if (settled !== 'late') return settled;
    if (flush() || batch.beats > beats) continue;
    if (isRepeatable) return undefined;
    if (repeat && first === result)
      first = Promise.race([result, repeat().then((r) => r ?? result)]);
  }
  throw EtcdError.of(endMs === leftMs ? 'deadlineExceeded' : 'timeoutDueToConnectionLost');
}
