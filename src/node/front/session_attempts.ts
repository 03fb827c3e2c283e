import { isError } from '../../shared/api/errors/classify.ts';
import { CLIENT_ERRORS } from '../../shared/api/errors/client_errors.ts';
import { EtcdError } from '../../shared/api/errors/error.ts';
import { outcomeOfError } from '../../shared/api/errors/outcome.ts';
import type { Freshness } from '../../shared/api/freshness.ts';
import type { LockRequest } from '../../shared/api/gen/lock_pb.ts';
import type { TxnRequest } from '../../shared/api/gen/rpc_pb.ts';
import { type IdempotencyKey, revisionBefore } from '../../shared/api/idempotency.ts';
import type { Method } from '../../shared/api/methods.ts';
import { descriptorOf } from '../../shared/api/protobuf/descriptors.ts';
import { decodeBinary } from '../../shared/api/protobuf/protobuf.ts';
import {
  endsCall,
  type Repetition,
  repetitionOf,
  timeLeftMs,
  waiterKey,
} from '../../shared/api/second_attempt.ts';
import { methodNumber, type SessionPath } from '../../shared/api/session/methods.ts';
import { Action } from '../../shared/api/session/request.ts';
import type { Answer } from '../../shared/api/session/response.ts';
import type { Hedges } from '../../shared/api/silence.ts';
import { hasOperation } from '../../shared/api/txn_operations.ts';
import { EMPTY_BYTES } from '../../shared/lib/bytes.ts';
import type { Operation, SessionClient } from './session_client.ts';

const WRITES = ['requestPut', 'requestDeleteRange', 'requestIncrement'] as const;

/** The fields of an operation in a session, apart from its requests. */
export interface OperationHead {
  readonly method: Method;
  readonly timeoutMs: number;
  readonly action: number;
  readonly idempotency?: IdempotencyKey | undefined;
  readonly freshness?: Freshness | undefined;
}

/** The other members of an operation. */
export interface Others {
  readonly hedges: Hedges;
  /** Whether a member without a leader counts as silent. */
  readonly needsLeader: boolean;
  /** Whether {@link connect} would reach another member than that of this silent session. */
  exist(silent: SessionClient): boolean;
  connect(): SessionClient;
}

interface Attempt {
  readonly session: SessionClient;
  id: number;
  /** Null while the attempt owes no response. */
  ended: ((isServed: boolean) => void) | null;
}

/**
 * An operation in a session, by the rule of api/silence.ts. If the member is silent, the requests
 * without a response also go to another one. The first to respond gets all further requests.
 */
export class SessionAttempts {
  readonly #head: OperationHead;
  readonly #to: Operation;
  readonly #others: Others | null;
  readonly #startMs = performance.now();
  #attempts: Attempt[] = [];
  #unanswered: Uint8Array[] = [];
  #isFinished = false;
  /** An attempt has failed that may have had an effect. */
  #mayBeDone = false;
  /** Set when a second attempt begins, because it may take decoding the request. */
  #repetition: Repetition | null = null;

  /** @param others null if there is no other member */
  constructor(head: OperationHead, to: Operation, others: Others | null) {
    const { kind, urgent } = head.method;
    const needsKey = head.method.waits && others !== null;
    this.#head = needsKey
      ? { ...head, idempotency: waiterKey(head.idempotency, () => crypto.randomUUID()) }
      : head;
    this.#to = to;
    // The only stream with a response to each request is that of keepalives.
    this.#others = kind === 'unary' || urgent ? others : null;
  }

  begin(session: SessionClient, request: Uint8Array): void {
    this.#others?.hedges.count();
    if (this.#others) this.#unanswered = [request];
    this.#start(this.#add(session), request, this.#head);
  }

  more(request: Uint8Array): void {
    this.#others?.hedges.count();
    if (this.#others) this.#unanswered.push(request);
    for (const attempt of this.#attempts) {
      attempt.session.more(attempt.id, request);
      this.#watch(attempt);
    }
  }

  finish(): void {
    this.#isFinished = true;
    for (const { session, id } of this.#attempts) session.more(id, EMPTY_BYTES, Action.finish);
  }

  cancel(except?: Attempt): void {
    for (const attempt of this.#attempts) {
      if (attempt === except) continue;
      attempt.ended?.(false);
      if (attempt.id > 0) attempt.session.cancel(attempt.id);
    }
    this.#attempts = except ? [except] : [];
  }

  #add(session: SessionClient): Attempt {
    const attempt = { session, id: 0, ended: null };
    this.#attempts.push(attempt);
    return attempt;
  }

  #start(attempt: Attempt, request: Uint8Array, head: OperationHead): void {
    const { method, timeoutMs, action, idempotency, freshness } = head;
    const to: Operation = {
      answered: (answer) => this.#answered(attempt, answer),
      lost: (sent, why) => {
        this.#mayBeDone ||= sent;
        this.#lost(attempt, this.#mayBeDone, why);
      },
    };
    // Only methods of the gateway are registered, and all of them have a number in sessions.
    const number = methodNumber(method.path as SessionPath);
    attempt.id = attempt.session.begin(
      number,
      request,
      timeoutMs,
      to,
      action,
      idempotency,
      freshness,
    );
    this.#watch(attempt);
  }

  #watch(attempt: Attempt): void {
    const others = this.#others;
    if (others === null || attempt.ended !== null || this.#unanswered.length === 0) return;
    const { method } = this.#head;
    const { session } = attempt;
    attempt.ended = session.watch(method, others.needsLeader && !method.waits, () => {
      if (attempt !== this.#attempts.at(-1)) return true;
      this.#repetition ??= this.#repetitionOfRequest();
      if (this.#repetition === null) return true;
      if (!others.exist(session) || !others.hedges.take()) return false;
      void this.#repeat(this.#add(others.connect()));
      return true;
    });
  }

  async #repeat(attempt: Attempt): Promise<void> {
    let key = this.#head.idempotency;
    if (key && this.#repetition === 'waiter') key = { ...key, since: 1 };
    if (key?.since === 0 && this.#repetition === 'keyed') {
      const ask = async (agoMs: number) =>
        Number((await attempt.session.status(agoMs))?.earlierRevision ?? 0);
      const since = await revisionBefore(() => performance.now() - this.#startMs, ask);
      key = { ...key, since: since || 1 };
    }
    const [first, ...rest] = this.#unanswered;
    if (first === undefined || !this.#attempts.includes(attempt)) return;
    if (attempt.session.over) return this.#lost(attempt, true, 'the session has ended');
    const timeoutMs = timeLeftMs(this.#head.timeoutMs, performance.now() - this.#startMs);
    this.#start(attempt, first, { ...this.#head, timeoutMs, idempotency: key });
    for (const request of rest) attempt.session.more(attempt.id, request);
    if (this.#isFinished) attempt.session.more(attempt.id, EMPTY_BYTES, Action.finish);
  }

  #answered(attempt: Attempt, answer: Answer): void {
    const { failure } = answer;
    const isFirst = attempt === this.#attempts[0];
    const isServed = failure === null || outcomeOfError(failure) === 'none';
    const counts = this.#repetition === null || endsCall(this.#repetition, failure);
    if (!counts && !this.#ends(attempt, isServed)) {
      this.#mayBeDone ||= !isServed;
      // A member refuses etcd's keepalives during the election that a stalled leader causes. Their
      // stream has no deadline, so its client would never open another. A refusal adds no load.
      if (isFirst || this.#head.method.kind === 'unary') return;
      if (failure && isError(failure, CLIENT_ERRORS.noLeader)) this.#others?.hedges.won();
      this.#watchEarlier();
      return;
    }
    attempt.ended?.(isServed);
    attempt.ended = null;
    if (!isFirst) this.#others?.hedges.won();
    if (this.#attempts.length > 1) this.cancel(attempt);
    this.#unanswered.shift();
    if (answer.more) this.#watch(attempt);
    // The error of one attempt must not deny the effect that another may have had.
    const isUnclear =
      failure !== null && !counts && this.#mayBeDone && this.#repetition !== 'harmless';
    const unclear = isUnclear && EtcdError.reported(failure.code, failure.message).afterEffect();
    this.#to.answered(unclear ? { ...answer, failure: unclear } : answer);
  }

  #lost(attempt: Attempt, mayBeDone: boolean, why: string): void {
    if (this.#ends(attempt, false)) this.#to.lost(mayBeDone, why);
    else this.#watchEarlier();
  }

  /** If the member of an earlier attempt is still silent, a further one may serve. */
  #watchEarlier(): void {
    const earlier = this.#attempts.at(-1) as Attempt;
    if (earlier.id === 0) return;
    earlier.ended?.(false);
    earlier.ended = null;
    this.#watch(earlier);
  }

  /** An attempt has failed. @returns whether it was the last */
  #ends(attempt: Attempt, isServed: boolean): boolean {
    attempt.ended?.(isServed);
    attempt.ended = null;
    this.#attempts = this.#attempts.filter((other) => other !== attempt);
    return this.#attempts.length === 0;
  }

  #repetitionOfRequest(): Repetition | null {
    const { method, idempotency } = this.#head;
    const decoded = () =>
      decodeBinary(descriptorOf(method.input), this.#unanswered[0] ?? EMPTY_BYTES);
    try {
      return repetitionOf(method, {
        hasKey: idempotency !== undefined,
        writes: () => WRITES.some((kind) => hasOperation(decoded() as TxnRequest, kind)),
        namesLease: () => (decoded() as LockRequest).lease !== 0n,
      });
    } catch {
      // The member refuses a request that cannot be decoded.
      return null;
    }
  }
}
