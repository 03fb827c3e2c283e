import { encodeCommand } from '../../../shared/api/command.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { limits } from '../../../shared/config.ts';
import { encodeConfChange } from '../../raft/conf_change_codec.ts';
import type { MemberChange } from '../../raft/configuration.ts';
import type { MemberId } from '../../raft/message.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import type { MembershipChange } from '../../state/member_commands.ts';
import type { StateMachine } from '../../state/state_machine.ts';
import { idFromUint64 } from '../identity.ts';
import type { ProposalOutcome } from './proposals.ts';

/** A change that a client waits for, until it is applied. */
interface Pending {
  readonly request: MembershipChange;
  readonly deadlineMs: number;
  readonly done: (outcome: ProposalOutcome) => void;
  /** The entry's data, and (in `term`) the term in which the core received it. */
  readonly data: Uint8Array;
  readonly sequence: number;
  term: number;
}

/**
 * Membership changes that clients wait for. Unlike other writes, only a leader proposes them, each
 * at most once and one at a time. The state that validates a change is then still the same when the
 * change is applied. This keeps two views equal: the core's configuration, which accepts every
 * change that fits, and the members in the state machine, which gives the reason for a rejection.
 */
export class PendingConfChanges {
  readonly #memberId: MemberId;
  readonly #epoch: number;
  #queue: Pending[] = [];
  /** Passed to the core, and possibly in the log. */
  #handed: Pending[] = [];
  #lastSequence = 0;
  /** The last term in which {@link take} was called. */
  #term = 0;

  constructor(memberId: MemberId, epoch: number) {
    this.#memberId = memberId;
    this.#epoch = epoch;
  }

  get pendingCount(): number {
    return this.#queue.length + this.#handed.length;
  }

  /** Whether to pass a change to the core: none of this term is in flight. */
  get due(): boolean {
    return this.#queue.length > 0 && !this.#isUnderWay(this.#term);
  }

  get deadlineMs(): number | null {
    if (this.pendingCount === 0) return null;
    return Math.min(...[...this.#queue, ...this.#handed].map(({ deadlineMs }) => deadlineMs));
  }

  add(
    request: MembershipChange,
    timeMs: number,
    deadlineMs: number,
    done: (outcome: ProposalOutcome) => void,
  ): void {
    if (this.pendingCount >= limits.pendingConfChangesMax) {
      return done({ error: EtcdError.of('tooManyConfChanges') });
    }
    const sequence = ++this.#lastSequence;
    const context = encodeCommand({
      memberId: this.#memberId,
      epoch: BigInt(this.#epoch),
      sequence: BigInt(sequence),
      timeMs: BigInt(timeMs),
      // The caller's permission was checked before: whether the core and the state machine accept
      // the entry must not depend on the permissions at the time when it is applied.
      internal: true,
      request,
    });
    const changes = [changeOf(request)];
    const data = encodeConfChange({ transition: 'auto', changes }, context);
    this.#queue.push({ request, deadlineMs, done, data, sequence, term: 0 });
  }

  /**
   * The next change for the core of a leader in that term, or null if one is in flight. The core
   * must be stepped with it before anything else is applied.
   */
  take(machine: StateMachine, term: number): Uint8Array | null {
    this.#term = term;
    if (this.#isUnderWay(term)) return null;
    for (;;) {
      const next = this.#queue.shift();
      if (next === undefined) return null;
      const error = machine.membershipError(next.request);
      if (error === null) {
        next.term = term;
        this.#handed.push(next);
        return next.data;
      }
      next.done({ error });
    }
  }

  /** The core has dropped the change: it is the next one to be proposed. */
  putBack(data: Uint8Array): boolean {
    const pending = this.#handed.find((handed) => handed.data === data);
    if (pending === undefined) return false;
    this.#handed = this.#handed.filter((handed) => handed !== pending);
    this.#queue.unshift(pending);
    return true;
  }

  /** A change of this instance has been applied. */
  applied(result: ApplyResult): void {
    const { sequence } = result.origin;
    const pending = this.#handed.find((handed) => handed.sequence === sequence);
    if (pending === undefined) return;
    this.#handed = this.#handed.filter((handed) => handed !== pending);
    pending.done({ result });
  }

  /** Fails queued changes: only the new leader can propose them. Those in flight may be applied. */
  leadershipLost(): void {
    const queue = this.#queue;
    this.#queue = [];
    for (const { done } of queue) done({ error: EtcdError.of('leaderChanged') });
  }

  /** A snapshot has replaced entries, so whether changes in flight were applied is unknown. */
  installed(): void {
    const handed = this.#handed;
    this.#handed = [];
    for (const { done } of handed) done({ error: EtcdError.of('timeoutDueToConnectionLost') });
  }

  expire(nowMs: number, error: () => EtcdError): void {
    if (this.pendingCount === 0) return;
    const late = [...this.#queue, ...this.#handed].filter(({ deadlineMs }) => deadlineMs <= nowMs);
    if (late.length === 0) return;
    this.#queue = this.#queue.filter((pending) => !late.includes(pending));
    this.#handed = this.#handed.filter((pending) => !late.includes(pending));
    for (const { done } of late) done({ error: error() });
  }

  failAll(error: EtcdError): void {
    const all = [...this.#queue, ...this.#handed];
    this.#queue = [];
    this.#handed = [];
    for (const { done } of all) done({ error });
  }

  #isUnderWay(term: number): boolean {
    return this.#handed.some((pending) => pending.term === term);
  }
}

/** The change for the core. Promoting a learner adds a voter. */
function changeOf({ case: name, value }: MembershipChange): MemberChange {
  const id = idFromUint64(value.memberId);
  if (name === 'memberRemove') return { type: 'remove', id };
  const learns = name === 'memberAdd' && value.isLearner;
  return { type: learns ? 'addLearner' : 'addVoter', id };
}
