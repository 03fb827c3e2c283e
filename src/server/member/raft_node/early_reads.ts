import { limits } from '../../../shared/config.ts';
import { inBackground } from '../../../shared/lib/background.ts';
import { BinaryReader, BinaryWriter } from '../../../shared/lib/binary.ts';
import type { MemberId } from '../../raft/message.ts';
import { callPeer } from '../../transport/call_peer.ts';
import type { MemberEnvironment } from '../environment.ts';
import { idFromUint64 } from '../identity.ts';
import type { Node } from './node.ts';
import type { MayPass } from './pending_reads.ts';
import { UnappliedEntries } from './unapplied_entries.ts';

/** The call by which a member asks for a peer's `shownIndex`. Earlier releases refuse it. */
export const SHOWN_INDEX_PATH = 'edgetcd.Member/ShownIndex';

/**
 * Decides which reads and keepalives the member serves during a long entry, from the state before
 * it. docs/internals/storage.md has the argument.
 */
export class EarlyReads {
  readonly #environment: MemberEnvironment;
  readonly #node: Node;
  readonly #unapplied: UnappliedEntries;
  /** Counts the rounds of calls to the peers. */
  #round = 0;
  /** The last round in which no member of the state at that index was ahead of it. */
  #answered = { round: 0, appliedIndex: 0 };
  #nextRoundMs = 0;
  #cancelHold = () => {};

  constructor(environment: MemberEnvironment, node: Node) {
    this.#environment = environment;
    this.#node = node;
    this.#unapplied = new UnappliedEntries(environment, node);
  }

  /**
   * For a read that arrives now. It may pass if no member has shown a later state to any client.
   * @param isUnaffected whether the state before the long entry can serve it
   */
  read(isUnaffected: () => boolean): MayPass {
    const arrivalRound = this.#round;
    // The round runs beside that of the read index, because each step waits for a slice.
    if (this.#node.machine.isMidEntry && isUnaffected()) this.#askPeers();
    return (readIndex) => {
      if (this.#isBehind || !isUnaffected()) return false;
      if (!this.#unapplied.scanTo(readIndex) || this.#unapplied.hasConfChange) return false;
      if (!this.#isAnsweredAfter(arrivalRound)) this.#askPeers();
      return this.#isAnsweredAfter(arrivalRound);
    };
  }

  /** A keepalive reports no keys, so it needs only its lease to stay as it is. */
  keepAlive(ids: readonly bigint[]): MayPass {
    return (readIndex) => this.#unapplied.scanTo(readIndex) && ids.every((id) => this.#stays(id));
  }

  /** Whether the keepalive of this lease will probably wait for the long entry. */
  holdsUp(id: bigint): boolean {
    this.#unapplied.scanTo(Number.POSITIVE_INFINITY);
    return !this.#stays(id);
  }

  /** The leader's calls also tell its followers how far it is. */
  sliceApplied(): void {
    const { soft, machine } = this.#node;
    if (soft.role === 'leader' && machine.isUnfinishedForSure) this.#askPeers();
  }

  /**
   * Serves a peer's call. A follower stays behind its leader in a long entry, because the reads at
   * the leader would wait from the moment at which the follower has finished it.
   */
  answerPeer(peer: MemberId, request: Uint8Array): Uint8Array {
    const node = this.#node;
    const { isUnfinishedForSure, appliedIndex, unfinishedChanges } = node.machine;
    if (peer === node.soft.leader && isUnfinishedForSure) {
      const progress = new BinaryReader(request);
      const isAhead = progress.varint() === appliedIndex && progress.varint() <= unfinishedChanges;
      this.#cancelHold();
      node.holdSlices(isAhead);
      const release = () => node.holdSlices(false);
      if (isAhead) this.#cancelHold = this.#environment.setTimer(release, limits.followerHoldMs);
    }
    return new BinaryWriter().varint(node.shownIndex).finish();
  }

  #stays(id: bigint): boolean {
    return !this.#unapplied.affectsLease(id) && this.#node.machine.lease(id) !== null;
  }

  get #isBehind(): boolean {
    const { shownIndex, machine } = this.#node;
    return shownIndex > machine.appliedIndex;
  }

  #isAnsweredAfter(arrivalRound: number): boolean {
    const { round, appliedIndex } = this.#answered;
    return round > arrivalRound && appliedIndex === this.#node.machine.appliedIndex;
  }

  #askPeers(): void {
    const environment = this.#environment;
    if (this.#isBehind || environment.nowMs() < this.#nextRoundMs) return;
    const { machine } = this.#node;
    const asked = { round: ++this.#round, appliedIndex: machine.appliedIndex };
    const peers = machine
      .members()
      .map(({ id }) => idFromUint64(id))
      .filter((id) => id !== environment.identity.memberId);
    if (peers.length === 0) {
      this.#answered = asked;
      return;
    }
    this.#nextRoundMs = Number.POSITIVE_INFINITY;
    const progress = new BinaryWriter()
      .varint(asked.appliedIndex)
      .varint(machine.unfinishedChanges)
      .finish();
    const calls = peers.map(async (id) => {
      const reply = await callPeer(environment.links, id, SHOWN_INDEX_PATH, progress);
      return new BinaryReader(reply).varint();
    });
    const ended = (shownIndexes: readonly number[]): void => {
      const mayPass = Math.max(...shownIndexes) <= asked.appliedIndex;
      this.#nextRoundMs = mayPass
        ? 0
        : environment.nowMs() + environment.config.heartbeatIntervalMs;
      if (!mayPass) return;
      this.#answered = asked;
      this.#node.tick();
    };
    inBackground(Promise.all(calls).then(ended, () => ended([Number.POSITIVE_INFINITY])));
  }
}
