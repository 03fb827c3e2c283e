import type { Caller } from '../../../shared/api/auth/caller.ts';
import { type CommandRequest, encodeCommandOf, levelMarkOf } from '../../../shared/api/command.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { abandonment, Line, type Waiter } from '../../../shared/api/waiting/line.ts';
import { timeoutsToCarry } from '../../../shared/config/peer_link.ts';
import { limits } from '../../../shared/config.ts';
import { assert } from '../../../shared/lib/assert.ts';
import type { MemberId } from '../../raft/message.ts';
import type { ApplyResult } from '../../state/apply_result.ts';

export type ProposalOutcome<Result = ApplyResult> =
  | { readonly result: Result; readonly error?: undefined }
  | { readonly error: EtcdError; readonly result?: undefined };

/** The parts of a command without its sequence number. */
export interface CommandParts {
  readonly memberId: MemberId;
  readonly epoch: number;
  readonly timeMs: number;
  readonly onlyInTerm: number;
  readonly caller: Caller;
  readonly request: CommandRequest;
}

/** Returns an encoder that adds the sequence number, which may change later. */
export function commandEncoder(command: CommandParts): (sequence: number) => Uint8Array {
  const { memberId, request } = command;
  const { username, subject, authRevision, internal } = command.caller;
  const epoch = BigInt(command.epoch);
  const timeMs = BigInt(command.timeMs);
  const onlyInTerm = BigInt(command.onlyInTerm) || levelMarkOf(request);
  const { idempotency } = request;
  const head = {
    memberId,
    epoch,
    timeMs,
    onlyInTerm,
    username,
    subject,
    authRevision,
    internal,
    idempotency,
  };
  return (sequence) => encodeCommandOf({ ...head, sequence: BigInt(sequence) }, request);
}

/** For operators. */
export interface ProposalStatus {
  readonly pendingProposals: number;
  /** Ended with an error before this member applied them. Those that it refuses do not count. */
  readonly failedProposals: number;
}

/** A write of this member's client, until it is applied or has failed. */
interface Pending extends Waiter {
  /** Encodes the command with its sequence number. */
  readonly encode: (sequence: number) => Uint8Array;
  readonly bytes: number;
  readonly done: (outcome: ProposalOutcome) => void;
  deadlineMs: number;
  sequence: number;
}

/**
 * The writes of this member's clients, in order. A command may be passed to the core, and so to a
 * leader, more than once: after a change of leader or a failed connection, all commands that have
 * not been applied are proposed again in the same order. The state machine applies each
 * (member, epoch, sequence) at most once and never out of order, so a repetition is harmless.
 *
 * Only some megabytes are pending. More would not be committed sooner, but would delay heartbeats
 * and time out with an unknown outcome. Further writes wait in a line, within their caller's time.
 * The member's own timeout begins when they leave it.
 */
export class Proposals {
  /** In order of sequence: new commands get the largest number, and maps keep insertion order. */
  readonly #pending = new Map<number, Pending>();
  /** The commands to propose next. */
  #queue: Pending[] = [];
  /** The batch that was proposed last, in order. */
  #taken: readonly Pending[] = [];
  /** Whether a command was applied or queued since {@link resendStalled} last checked. */
  #moved = false;
  #movedMs = 0;
  /** The commit index in the leader's notice about the last batch; null if there is none. */
  #noticedIndex: number | null = null;
  /** This member has applied that index, and no command with it. */
  #areDropped = false;
  #lastSequence = 0;
  #pendingBytes = 0;
  #failedCount = 0;
  #nextDeadlineMs: number | null = null;
  /** The time of the last arrival or turn. */
  #nowMs = 0;
  readonly #line: Line<Pending>;
  readonly #ownTimeoutMs: number;

  /** @param bytesMax of all commands that are pending or in the line */
  constructor(bytesMax: number, ownTimeoutMs: number) {
    const countMax = limits.pendingProposalsMax;
    this.#line = new Line({ countMax, bytesMax, refusal: 'tooManyWrites', order: 'arrival' });
    this.#ownTimeoutMs = ownTimeoutMs;
  }

  get pendingCount(): number {
    return this.#pending.size + this.#line.length;
  }

  get pendingBytes(): number {
    return this.#pendingBytes + this.#line.bytes;
  }

  get status(): ProposalStatus {
    return { pendingProposals: this.pendingCount, failedProposals: this.#failedCount };
  }

  /** Whether commands were proposed and are not applied yet. */
  get outstanding(): boolean {
    return this.#pending.size > this.#queue.length;
  }

  /** The number of commands to propose next. */
  get queuedCount(): number {
    return this.#queue.length;
  }

  /** When {@link expire} next has something to do; may be early. */
  get deadlineMs(): number | null {
    return this.#pending.size === 0 ? null : this.#nextDeadlineMs;
  }

  /** @param bytes the approximate size of the encoded command */
  add(
    encode: (sequence: number) => Uint8Array,
    bytes: number,
    arrivedMs: number,
    timeoutMs: number,
    done: (outcome: ProposalOutcome) => void,
    isUrgent = false,
  ): void {
    const write: Pending = {
      caller: { timeoutMs },
      arrivedMs,
      bytes,
      isUrgent,
      reject: (error) => done({ error }),
      encode,
      done,
      deadlineMs: arrivedMs + timeoutMs,
      sequence: 0,
    };
    this.#nowMs = arrivedMs;
    if (this.#line.add(write, this.#pending.size, this.#pendingBytes)) this.#admit();
  }

  /** The next commands, encoded: at least one, then as many as fit the limits. */
  take(countMax: number, bytesMax: number): Uint8Array[] {
    let count = 0;
    for (let bytes = 0; count < Math.min(countMax, this.queuedCount); count++) {
      bytes += this.#queue[count]?.bytes ?? 0;
      if (count > 0 && bytes > bytesMax) break;
    }
    const batch = this.#queue.splice(0, count);
    if (count > 0) this.noticed(null);
    this.#taken = batch.filter(({ sequence }) => this.#pending.has(sequence));
    return this.#taken.map(({ encode, sequence }) => encode(sequence));
  }

  /** The core has dropped the last `count` commands of the batch: they are the next to propose. */
  putBack(count: number): void {
    assert(count <= this.#taken.length, 'more is given back than was taken');
    const dropped = this.#taken.slice(this.#taken.length - count);
    if (count > 0) this.#queue = [...dropped, ...this.#queue];
    this.#taken = [];
  }

  /**
   * Proposes everything again when no command has been applied for this long. A leader that has no
   * room, or has abandoned a transfer of its leadership, drops forwarded proposals silently.
   *
   * Large commands may still be crossing a slow link, or the leader may be busy with them, and
   * their copies would delay all that follow. They get more time, unless they were dropped.
   */
  resendStalled(nowMs: number, stallTimeoutMs: number): void {
    const timeoutMs =
      stallTimeoutMs * (1 + (this.#areDropped ? 0 : timeoutsToCarry(this.#pendingBytes)));
    if (this.#moved || this.#pending.size === 0 || this.queuedCount > 0) {
      this.#moved = false;
      this.#movedMs = nowMs;
    } else if (nowMs - this.#movedMs >= timeoutMs) {
      this.#movedMs = nowMs;
      this.resend();
    }
  }

  /**
   * Proposes everything again that has not been applied, after the leader or connection changed.
   */
  resend(): void {
    this.#queue = [...this.#pending.values()];
  }

  /** The leader has committed up to here what it has accepted of the forwarded commands. */
  noticed(index: number | null): void {
    this.#noticedIndex = index;
    this.#areDropped = false;
  }

  /** This member has applied the entries up to here. */
  reached(appliedIndex: number): void {
    this.#areDropped = this.#noticedIndex !== null && appliedIndex >= this.#noticedIndex;
  }

  /** A command of this instance has been applied. */
  applied(result: ApplyResult): void {
    this.#moved = true;
    this.noticed(null);
    const { sequence } = result.origin;
    const skipped: Pending[] = [];
    for (const pending of this.#pending.values()) {
      if (pending.sequence > sequence) break;
      this.#pending.delete(pending.sequence);
      if (pending.sequence !== sequence) {
        skipped.push(pending);
        continue;
      }
      this.#pendingBytes -= pending.bytes;
      pending.done({ result });
    }
    // The state machine takes sequence numbers in rising order only, so it can never apply a
    // smaller one that it has not seen. A leader dropped that command (overload, a transfer of
    // leadership), and it gets a new number.
    if (skipped.length > 0) this.#renumber(skipped);
    this.#admit();
  }

  /**
   * A snapshot has replaced the state. The results of the commands up to `sequence` are unknown;
   * the later ones have not been applied.
   */
  installed(sequence: number): void {
    for (const pending of this.#pending.values()) {
      if (pending.sequence > sequence) break;
      this.#finish(pending, EtcdError.of('timeoutDueToConnectionLost'));
    }
    this.#admit();
  }

  expire(nowMs: number, error: () => EtcdError): void {
    this.#nowMs = nowMs;
    if (this.#line.length > 0) this.#line.review(nowMs);
    if (this.#nextDeadlineMs === null || nowMs < this.#nextDeadlineMs) return;
    let next: number | null = null;
    let isStuck = false;
    for (const pending of this.#pending.values()) {
      const { deadlineMs } = pending;
      if (deadlineMs > nowMs) next = Math.min(next ?? Infinity, deadlineMs);
      else this.#finish(pending, error());
      isStuck ||= deadlineMs <= nowMs && abandonment(pending, nowMs) === null;
    }
    this.#nextDeadlineMs = next;
    // After the member's own timeout, the next writes would only end with an unknown outcome too.
    if (isStuck) this.#refuseLine(EtcdError.of('lateWrite'));
    this.#admit();
  }

  /**
   * Fails everything, because the member stops. Commands that were proposed may still be applied.
   */
  failAll(error: EtcdError): void {
    this.#refuseLine(error);
    for (const pending of this.#pending.values()) this.#finish(pending, error);
    this.#queue = [];
  }

  #admit(): void {
    while (this.#pendingBytes < limits.inflightProposalBytesMax) {
      const write = this.#line.take();
      if (write === undefined) return;
      write.deadlineMs = Math.min(write.deadlineMs, this.#nowMs + this.#ownTimeoutMs);
      this.#nextDeadlineMs = Math.min(this.deadlineMs ?? Infinity, write.deadlineMs);
      this.#pendingBytes += write.bytes;
      this.#enqueue(write);
    }
  }

  #refuseLine(error: EtcdError): void {
    for (const write of this.#line.takeAll()) write.reject(error);
  }

  #enqueue(pending: Pending): void {
    pending.sequence = ++this.#lastSequence;
    this.#pending.set(pending.sequence, pending);
    this.#queue.push(pending);
    this.#moved = true;
  }

  #renumber(skipped: readonly Pending[]): void {
    const stale = new Set(skipped);
    this.#queue = this.#queue.filter((pending) => !stale.has(pending));
    for (const pending of skipped) {
      assert(!this.#pending.has(pending.sequence), 'a command is pending under two numbers');
      this.#enqueue(pending);
    }
  }

  #finish(pending: Pending, error: EtcdError): void {
    this.#failedCount++;
    this.#pending.delete(pending.sequence);
    this.#pendingBytes -= pending.bytes;
    pending.done({ error });
  }
}
