import type { DescMethod, Message, MessageShape } from '@bufbuild/protobuf';
import { Code } from '../../src/shared/api/errors/client_errors.ts';
import { type Event, Event_EventType, type KeyValue } from '../../src/shared/api/gen/kv_pb.ts';
import { Lock } from '../../src/shared/api/gen/lock_pb.ts';
import { KV, Lease, type PutRequest } from '../../src/shared/api/gen/rpc_pb.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { concatBytes, mapKey, utf8 } from '../../src/shared/lib/bytes.ts';
import { LockChecker } from '../sim/checkers/locks.ts';
import { WatchChecker, WatchedRange } from '../sim/checkers/watches.ts';
import { Coverage } from '../sim/coverage.ts';
import { type ActualAnswer, differenceOf } from '../sim/model/answer.ts';
import { differenceOfWatched } from '../sim/model/events.ts';
import { holds } from '../sim/violation.ts';
import { CallError } from './doors/door.ts';
import { type Call, type History, revisionOf } from './history.ts';
import { LOCK, PRESENT, TIMED } from './keys.ts';
import type { Replay, Request } from './replay.ts';

const { put, deleteRange, txn, range, compact } = KV.method;
const { leaseGrant, leaseKeepAlive, leaseRevoke } = Lease.method;
const { lock, unlock } = Lock.method;

/** A call of a known method. */
interface CallOf<M extends DescMethod> extends Call {
  readonly request: MessageShape<M['input']>;
  readonly result: MessageShape<M['output']> | CallError;
}

/**
 * Checks a history against the model, and leaves the model at its last revision.
 *
 * No search is needed. The watches show the events of each revision, and the first put of each
 * write has a key and a value that no other write has. So each revision names its request. The
 * model applies these requests in order, and must give the same events and responses.
 * @throws Violation
 */
export function checkHistory(history: History, replay: Replay): void {
  holds(history.complete >= history.floor, 'W3', () => {
    return `no watch has received revision ${history.complete + 1} of ${history.floor}`;
  });
  const checker = new HistoryChecker(history, replay);
  checker.checkErrors();
  checker.checkWrites();
  checker.checkReads();
  checker.checkMissingLeases();
  checker.checkLocks();
  checker.checkWatches();
}

class HistoryChecker {
  readonly #history: History;
  readonly #replay: Replay;
  readonly #world = { coverage: new Coverage() };
  readonly #byFirstPut = new Map<string, Call>();
  readonly #appliedAt = new Map<Call, number>();

  constructor(history: History, replay: Replay) {
    this.#history = history;
    this.#replay = replay;
    for (const call of this.#callsOf(put)) this.#byFirstPut.set(identityOf(call.request), call);
    for (const call of this.#callsOf(txn)) {
      for (const [first] of [call.request.success, call.request.failure]) {
        if (first?.request.case !== 'requestPut') continue;
        this.#byFirstPut.set(identityOf(first.request.value), call);
      }
    }
  }

  /** Y2: the workload sends valid requests only, so only faults may fail them. */
  checkErrors(): void {
    const anywhere: number[] = [Code.unavailable, Code.deadlineExceeded, Code.canceled];
    const expected = new Map<DescMethod, number[]>([
      [put, [Code.notFound]],
      [compact, [Code.outOfRange]],
      [leaseGrant, [Code.failedPrecondition]],
      [leaseRevoke, [Code.notFound]],
      [lock, [Code.unknown, Code.notFound, Code.failedPrecondition]],
      [unlock, [Code.unknown]],
    ]);
    for (const call of this.#history.calls) {
      const { method, result } = call;
      if (!(result instanceof CallError) || result.isMemberGone) continue;
      // The client has repeated a write whose result was too large for the record of its key.
      if (result.message.endsWith('is lost: it was too large to keep')) continue;
      const codes = [...anywhere, Code.resourceExhausted, ...(expected.get(method) ?? [])];
      holds(codes.includes(result.code), 'Y2', () => `${describe(call)} was valid`);
    }
  }

  checkWrites(): void {
    const writes = [put, deleteRange, txn].flatMap((method) => this.#callsOf<DescMethod>(method));
    const acknowledged = writes.filter(({ result }) => !(result instanceof CallError));
    for (let at = this.#replay.revision; at <= this.#history.complete; at++) {
      if (at > this.#replay.revision) this.#applyRevision(at);
      // What remains of the writes with this revision in their header has changed nothing.
      for (const call of acknowledged) {
        if (this.#appliedAt.has(call) || revisionOf(call.result as Message) !== at) continue;
        holds(at >= call.floor, 'R1', () => `${describe(call)} began after ${call.floor} was seen`);
        this.#apply(call, at);
        holds(this.#replay.revision === at, 'S2', () => `${describe(call)} had no effect`);
      }
    }
    for (const call of acknowledged) {
      holds(this.#appliedAt.has(call), 'S2', () => `${describe(call)} is not in the history`);
    }
  }

  checkReads(): void {
    for (const call of this.#callsOf(range)) {
      const { request, result, floor } = call;
      if (result instanceof CallError) continue;
      const revision = Math.max(revisionOf(result), call.isLeased ? floor : 0);
      holds(request.serializable || revision >= floor, 'R1', () => {
        return `${describe(call)} began after ${floor} was seen`;
      });
      const moment = { revision, compactRevision: -1, treeIndex: 0 };
      const difference = differenceOf(this.#replay.model.range(request, moment), result);
      holds(difference === null, 'R7', () => `${describe(call)}: ${difference}`);
    }
  }

  /** A3: a member reports a lease as missing only if it may have ended. */
  checkMissingLeases(): void {
    const check = (call: Call, id: bigint) =>
      holds(call.endedMs >= this.#promisedUntilMs(id), 'A3', () => {
        return `${describe(call)} does not find lease ${id}, whose TTL has not passed`;
      });
    for (const call of this.#callsOf(put)) {
      const { result, request } = call;
      if (result instanceof CallError && result.code === Code.notFound) check(call, request.lease);
    }
    for (const call of this.#callsOf(leaseKeepAlive)) {
      if (!(call.result instanceof CallError) && call.result.TTL <= 0n)
        check(call, call.request.ID);
    }
  }

  checkLocks(): void {
    const { model, tokens } = this.#replay;
    const momentAt = (revision: number) => ({ ...model.moment, revision });
    const checker = new LockChecker(this.#world, { model, momentAt });
    for (const { request, result, floor } of this.#callsOf(lock)) {
      if (result instanceof CallError) continue;
      const prefix = concatBytes([request.name, utf8('/')]);
      const grant = { prefix, key: result.key, lease: request.lease, revision: revisionOf(result) };
      checker.granted(grant, { floor, atUs: 0 });
      const token = model.store.get(mapKey(result.key), grant.revision)?.createRevision;
      if (token === undefined) continue;
      holds(token > tokens.beforeRestore, 'Y7', () => {
        return `the fencing token falls from ${tokens.beforeRestore} to ${token} across a restore`;
      });
      tokens.highest = Math.max(tokens.highest, token);
    }
  }

  checkWatches(): void {
    const { store, moment: last } = this.#replay.model;
    const moment = { ...last };
    const checker = new WatchChecker(this.#world, { model: { store, moment } }, { answers() {} });
    for (const { name, request, responses } of this.#history.watches) {
      const watched = new WatchedRange(name, request);
      for (const { response, compactRevision } of responses) {
        moment.compactRevision = compactRevision;
        if (response.canceled) checker.compacted(watched, Number(response.compactRevision));
        else if (response.events.length > 0) checker.events(watched, response);
        else checker.progress(watched, revisionOf(response));
        checker.settle();
      }
    }
  }

  #applyRevision(revision: number): void {
    const events = must(this.#history.revisions.get(revision), 'the history is complete');
    const { type, kv } = must(events[0], 'a revision has an event');
    const first = must(kv, 'an event has a key');
    const key = mapKey(first.key);
    const { store } = this.#replay.model;
    const lease = store.get(key, store.revision)?.lease ?? 0n;
    if (type === Event_EventType.PUT && key.startsWith(LOCK)) this.#applyWaiter(first);
    else if (type === Event_EventType.PUT && (key === PRESENT || key.startsWith(TIMED))) {
      this.#replay.apply({ case: 'put', value: { key: first.key, lease: first.lease } });
    } else if (type === Event_EventType.PUT) {
      this.#applyChange(this.#byFirstPut.get(identityOf(first)), revision, key);
    } else if (key.startsWith(TIMED)) this.#applyExpiry(events);
    else if (lease === 0n) this.#applyChange(this.#findDeletion(events, revision), revision, key);
    else if (events.length === 1 && key.startsWith(LOCK)) this.#applyRelease(first, revision);
    else this.#applyLeaseEnd(lease, revision);
    const bare = events.map((event) => ({ ...event, prevKv: undefined }));
    const horizon = { prevKv: false, compactRevision: -1 };
    const difference = differenceOfWatched(store.changesOf(revision), bare, horizon);
    holds(difference === null, 'S5', () => `revision ${revision}: ${difference}`);
  }

  #applyChange(call: Call | undefined, revision: number, key: string): void {
    holds(call !== undefined, 'S2', () => `no request explains ${key} at revision ${revision}`);
    const { result, floor } = call;
    const other =
      this.#appliedAt.get(call) ?? (isFailed(call) ? revision : revisionOf(result as Message));
    holds(
      other === revision,
      'S2',
      () => `${describe(call)} is applied at ${other} and ${revision}`,
    );
    holds(!isNotDone(call), 'Y1', () => `${describe(call)} is applied at ${revision}`);
    holds(revision > floor, 'R1', () => `${describe(call)} began after ${floor} was seen`);
    this.#apply(call, revision);
  }

  #apply(call: Call, revision: number): void {
    this.#appliedAt.set(call, revision);
    const kind = call.method === put ? 'put' : call.method === txn ? 'txn' : 'deleteRange';
    const answer = this.#replay.apply({ case: kind, value: call.request } as Request);
    const difference = isFailed(call) ? null : differenceOf(answer, call.result as ActualAnswer);
    holds(difference === null, 'S5', () => `${describe(call)}: ${difference}`);
  }

  /** A deletion has no value that names it. Of two that fit, either explains the revision. */
  #findDeletion(events: readonly Event[], revision: number): Call | undefined {
    const keys = events.map(({ kv }) => mapKey(kv?.key ?? new Uint8Array(0))).join();
    const { store } = this.#replay.model;
    const rank = ({ result }: CallOf<typeof deleteRange>): number => {
      if (result instanceof CallError) return result.isNotDone ? 2 : 1;
      return result.deleted > 0n && revisionOf(result) === revision ? 0 : 3;
    };
    return this.#callsOf(deleteRange)
      .filter((call) => rank(call) < 3 && call.floor < revision && !this.#appliedAt.has(call))
      .filter(({ request }) => {
        const found = store.range(request.key, request.rangeEnd, store.revision);
        return found.map(({ key }) => key).join() === keys;
      })
      .sort((a, b) => rank(a) - rank(b))[0];
  }

  /** The client of these keys checks the time. */
  #applyExpiry(events: readonly Event[]): void {
    const success = events.map(({ kv }) => {
      const key = must(kv, 'an event has a key').key;
      holds(
        mapKey(key).startsWith(TIMED),
        'Y13',
        () => `${mapKey(key)} expires without a deadline`,
      );
      return { request: { case: 'requestDeleteRange', value: { key } } } as const;
    });
    this.#replay.apply({ case: 'txn', value: { success } });
  }

  #applyWaiter({ key, value, lease }: KeyValue): void {
    const isRequested = this.#callsOf(lock).some(({ request }) => request.lease === lease);
    holds(isRequested, 'A6', () => `no client has requested ${mapKey(key)}`);
    this.#replay.apply({ case: 'put', value: { key, value, lease } });
  }

  /** A waiter may lose its place at any time, but an owner keeps its lock until it unlocks. */
  #applyRelease({ key }: KeyValue, revision: number): void {
    const name = mapKey(key);
    const isOwned = this.#callsOf(lock).some(({ result }) => {
      return (
        !(result instanceof CallError) &&
        mapKey(result.key) === name &&
        revisionOf(result) < revision
      );
    });
    const isUnlocked = this.#callsOf(unlock).some(({ request }) => mapKey(request.key) === name);
    holds(!isOwned || isUnlocked, 'A6', () => `${name} loses its lock at revision ${revision}`);
    this.#replay.apply({ case: 'deleteRange', value: { key } });
  }

  #applyLeaseEnd(id: bigint, revision: number): void {
    const earlyMs = this.#promisedUntilMs(id) - this.#history.seenAtMs(revision);
    holds(
      earlyMs <= 0,
      'A1',
      () => `lease ${id} ends ${Math.ceil(earlyMs)} ms early, at ${revision}`,
    );
    this.#replay.apply({ case: 'leaseRevoke', value: { ID: id } });
  }

  /** Until when a client may rely on a lease. It counts from the moment when it sent a request. */
  #promisedUntilMs(id: bigint): number {
    const revocations = this.#callsOf(leaseRevoke).filter((call) => !isNotDone(call));
    const revoked = revocations.filter(({ request }) => request.ID === id);
    const ends = [...this.#callsOf(leaseGrant), ...this.#callsOf(leaseKeepAlive)].map(
      ({ request, result, beganMs }) =>
        request.ID !== id || result instanceof CallError || result.TTL <= 0n
          ? 0
          : beganMs + 1_000 * Number(result.TTL) - CLOCK_GRAIN_MS,
    );
    return Math.min(Math.max(0, ...ends), ...revoked.map(({ beganMs }) => beganMs));
  }

  #callsOf<M extends DescMethod>(method: M): CallOf<M>[] {
    return this.#history.calls.filter((call) => call.method === method) as CallOf<M>[];
  }
}

/** A member's clock counts whole milliseconds. */
const CLOCK_GRAIN_MS = 2;

function identityOf({ key, value }: PutRequest | KeyValue): string {
  return `${mapKey(key)}=${mapKey(value)}`;
}

function isFailed({ result }: Call): boolean {
  return result instanceof CallError;
}

function isNotDone({ result }: Call): boolean {
  return result instanceof CallError && result.isNotDone;
}

function describe({ client, method, result, beganMs }: Call): string {
  const answer =
    result instanceof CallError
      ? `code ${result.code}, "${result.message}"`
      : `revision ${revisionOf(result)}`;
  return `the ${method.name} of ${client} at ${(beganMs / 1_000).toFixed(2)} s (${answer})`;
}
