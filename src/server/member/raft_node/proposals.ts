import type { Caller } from '../../../shared/api/auth/caller.ts';
import { type CommandRequest, encodeCommandOf, levelMarkOf } from '../../../shared/api/command.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { timeoutsToCarry } from '../../../shared/config/peer_link.ts';
import { limits } from '../../../shared/config.ts';
import { assert } from '../../../shared/lib/assert.ts';
import type { MemberId } from '../../raft/message.ts';
import type { ApplyResult } from '../../state/apply_result.ts';

export type ProposalOutcome =
  | { readonly result: ApplyResult; readonly error?: undefined }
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
  /** Ended with an error before this member applied them. Those rejected at once do not count. */
  readonly failedProposals: number;
}

/** A write of this member's client, until it is applied or has failed. */
interface Pending {
  /** Encodes the command with its sequence number. */
  readonly encode: (sequence: number) => Uint8Array;
  readonly bytes: number;
  readonly deadlineMs: number;
  readonly done: (outcome: ProposalOutcome) => void;
  sequence: number;
  /** The core has got it since it was last queued. */
  isInFlight: boolean;
  /** The core has got it at some time, so it may be applied. */
  wasProposed: boolean;
  /** When it has waited too long for room among those in flight; null before it waits. */
  refuseMs: number | null;
}

/**
 * The writes of this member's clients, in order. A command may be passed to the core, and so to a
 * leader, more than once: after a change of leader or a failed connection, all commands that have
 * not been applied are proposed again in the same order. The state machine applies each
 * (member, epoch, sequence) at most once and never out of order, so a repetition is harmless.
 *
 * Only some megabytes are in flight. More would not be committed sooner, but would delay heartbeats
 * and time out with an unknown outcome. A write that waits here for too long is refused instead.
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
  #inFlightBytes = 0;
  #failedCount = 0;
  #nextDeadlineMs: number | null = null;
  readonly #bytesMax: number;

  /** @param bytesMax of all pending commands */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get pendingCount(): number {
    return this.#pending.size;
  }

  get pendingBytes(): number {
    return this.#pendingBytes;
  }

  get status(): ProposalStatus {
    return { pendingProposals: this.#pending.size, failedProposals: this.#failedCount };
  }

  /** Whether commands were proposed and are not applied yet. */
  get outstanding(): boolean {
    return this.#pending.size > this.#queue.length;
  }

  /** The number of commands that wait to be proposed; 0 while there is no room for them. */
  get queuedCount(): number {
    return this.#isFlightFull ? 0 : this.#queue.length;
  }

  get #isFlightFull(): boolean {
    return this.#inFlightBytes >= limits.inflightProposalBytesMax;
  }

  /** When {@link expire} next has something to do; may be early. */
  get deadlineMs(): number | null {
    return this.#pending.size === 0 ? null : this.#nextDeadlineMs;
  }

  /**
   * @param bytes the approximate size of the encoded command
   * @param isUrgent it finds a place in a full queue, and waits until its deadline
   */
  add(
    encode: (sequence: number) => Uint8Array,
    bytes: number,
    deadlineMs: number,
    done: (outcome: ProposalOutcome) => void,
    isUrgent = false,
  ): void {
    const places = isUrgent ? limits.urgentPlaces : 0;
    const isFull = this.#pendingBytes + bytes > this.#bytesMax + places * limits.urgentPlaceBytes;
    if (isFull || this.#pending.size >= limits.pendingProposalsMax + places) {
      done({ error: EtcdError.of('tooManyWrites') });
      return;
    }
    if (this.#pending.size === 0 || deadlineMs < (this.#nextDeadlineMs ?? Infinity)) {
      this.#nextDeadlineMs = deadlineMs;
    }
    this.#pendingBytes += bytes;
    this.#enqueue({
      encode,
      bytes,
      deadlineMs,
      done,
      sequence: 0,
      isInFlight: false,
      wasProposed: false,
      refuseMs: isUrgent ? Infinity : null,
    });
  }

  /** The next commands, encoded: at least one if there is room, then as many as fit the limits. */
  take(countMax: number, bytesMax: number): Uint8Array[] {
    let count = 0;
    const roomBytes = Math.min(bytesMax, limits.inflightProposalBytesMax - this.#inFlightBytes);
    for (let bytes = 0; count < Math.min(countMax, this.queuedCount); count++) {
      bytes += this.#queue[count]?.bytes ?? 0;
      if (count > 0 && bytes > roomBytes) break;
    }
    const batch = this.#queue.splice(0, count);
    if (count > 0) this.noticed(null);
    this.#taken = batch.filter(({ sequence }) => this.#pending.has(sequence));
    return this.#taken.map((pending) => {
      // The queue has a command twice if the core returned it after a change of leader.
      if (!pending.isInFlight) this.#inFlightBytes += pending.bytes;
      pending.isInFlight = true;
      pending.wasProposed = true;
      return pending.encode(pending.sequence);
    });
  }

  /** The core has dropped the last `count` commands of the batch: they are the next to propose. */
  putBack(count: number): void {
    assert(count <= this.#taken.length, 'more is given back than was taken');
    const dropped = this.#taken.slice(this.#taken.length - count);
    for (const pending of dropped) this.#landed(pending);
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
      stallTimeoutMs * (1 + (this.#areDropped ? 0 : timeoutsToCarry(this.#inFlightBytes)));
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
    for (const pending of this.#queue) this.#landed(pending);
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
      this.#landed(pending);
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
  }

  expire(nowMs: number, error: () => EtcdError): void {
    if (this.#isFlightFull) this.#refuseLate(nowMs);
    if (this.#nextDeadlineMs === null || nowMs < this.#nextDeadlineMs) return;
    let next: number | null = null;
    for (const pending of this.#pending.values()) {
      if (pending.deadlineMs <= nowMs) this.#finish(pending, error());
      else if (next === null || pending.deadlineMs < next) next = pending.deadlineMs;
    }
    this.#nextDeadlineMs = next;
  }

  /**
   * Fails everything, because the member stops. Commands that were proposed may still be applied.
   */
  failAll(error: EtcdError): void {
    for (const pending of this.#pending.values()) this.#finish(pending, error);
    this.#queue = [];
  }

  /** Refuses the writes that have waited for a third of their time: they need the rest. */
  #refuseLate(nowMs: number): void {
    const late = this.#queue.filter((pending) => {
      pending.refuseMs ??= nowMs + (pending.deadlineMs - nowMs) / 3;
      return !pending.wasProposed && nowMs >= pending.refuseMs;
    });
    if (late.length === 0) return;
    for (const pending of late) {
      if (this.#pending.has(pending.sequence)) this.#finish(pending, EtcdError.of('lateWrite'));
    }
    this.#queue = this.#queue.filter(({ sequence }) => this.#pending.has(sequence));
  }

  #landed(pending: Pending): void {
    if (pending.isInFlight) this.#inFlightBytes -= pending.bytes;
    pending.isInFlight = false;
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
    this.#landed(pending);
    this.#pending.delete(pending.sequence);
    this.#pendingBytes -= pending.bytes;
    pending.done({ error });
  }
}
