import { limits } from '../../../shared/config.ts';
import { utf8 } from '../../../shared/lib/bytes.ts';
import type { Message } from '../../raft/message.ts';
import type { Ready } from '../../raft/ready.ts';
import type { MemberDisk } from '../node_environment.ts';

/**
 * Whether the output relies on something that no row of this turn proves: that this instance is
 * still the member, or still the leader. An acknowledgement and a follower's read request confirm a
 * leader's reads, the end of the log confirms a quorum read, and a read index serves our own. A
 * replaced instance does not know what its successor has promised, so the member must check its
 * storage before it sends any of these.
 *
 * Messages that follow rows of the same turn need no check, because the write is one.
 */
export function assertsState({
  persist,
  messages,
  messagesAfterAppend,
  readStates,
}: Ready): boolean {
  if (readStates.length > 0 || messages.some(isAssertion)) return true;
  return persist === null && messagesAfterAppend.some(isAssertion);
}

interface FenceEnvironment {
  readonly disk: Pick<MemberDisk, 'saveValue' | 'checkCurrentInstance'>;
  nowMs(): number;
  wallClockMs(): number;
}

/** Checks that no other instance of the member has replaced this one. */
export class Fence {
  readonly #intervalMs: number;
  readonly #environment: FenceEnvironment;
  #touchedMs = Number.NEGATIVE_INFINITY;
  #wroteMs: number;

  /**
   * Must be created at the start of the instance, when it is the current one.
   * @param intervalMs a member that sends anything checks at least this often
   */
  constructor(intervalMs: number, environment: FenceEnvironment) {
    this.#intervalMs = intervalMs;
    this.#environment = environment;
    this.#wroteMs = environment.nowMs();
  }

  /** A replaced instance ends here, or when the write fails, which drops the messages after it. */
  check(ready: Ready, nowMs: number, requests?: { readonly readsAreChecks: boolean }): void {
    if (!this.needsCheck(ready, nowMs)) return;
    const { disk } = this.#environment;
    // Neither a client nor a peer relies on the check of a watch, so it is not worth a row.
    const isQuiet =
      ready.messagesAfterAppend.length === 0 &&
      ready.messages.every(({ type }) => type === 'quorumRead');
    if ((isQuiet && requests?.readsAreChecks) || !this.needsWrite(nowMs))
      disk.checkCurrentInstance();
    // SQLite commits nothing for a row that gets the bytes that it has.
    else disk.saveValue('fence', utf8(`${this.#environment.wallClockMs()}`));
  }

  /**
   * Heartbeats need a check now and then too, because they keep other members from electing a
   * leader. Otherwise a leader that was replaced while no client wrote would continue to lead,
   * while the proposals of its followers would reach its successor.
   */
  needsCheck(ready: Ready, nowMs: number): boolean {
    const { persist, messages } = ready;
    const isLate = messages.length > 0 && nowMs >= this.#touchedMs + this.#intervalMs;
    const isDue = assertsState(ready) || (isLate && persist === null);
    if (isDue || persist !== null) this.#touchedMs = nowMs;
    if (persist !== null) this.#wroteMs = nowMs;
    return isDue;
  }

  /**
   * Whether the check must be a write. The platform promises to end a replaced instance that uses
   * its storage, but in its published source only a commit leaves the machine. So a member that
   * sends messages commits now and then, and a replaced one cannot go on for longer.
   */
  needsWrite(nowMs: number): boolean {
    if (nowMs < this.#wroteMs + limits.fenceWriteMs) return false;
    this.#wroteMs = nowMs;
    return true;
  }
}

function isAssertion({ type }: Message): boolean {
  return (
    type === 'appendReply' || type === 'readReply' || type === 'read' || type === 'quorumReadReply'
  );
}
