import type { MemberEnvironment } from '../environment.ts';
import { HeldRequests, holdMs } from './held_requests.ts';
import type { Node } from './node.ts';
import { NO_ROOM } from './snapshot_receiver.ts';

const NO_LEADER =
  'the member has restarted and finds no leader, without which it cannot tell ' +
  'which of its last writes are committed: start a majority of the members';
const JOINING = 'the member joins, and waits for a leader to send it the state';
const BEHIND = 'the member has restarted and is catching up with the leader';

/**
 * Decides when a new instance of a member may serve clients. An earlier instance may have shown
 * them the effect of every entry of its log, but the rows do not always tell which of the last
 * entries are committed. The new instance must not serve an earlier state, so it waits
 *
 *  - until the leader has confirmed a read index and the member has applied everything up to it.
 *    This also covers changes of users while the member was down;
 *  - or, without a leader, until the whole log as of the start is known to be committed, and is
 *    applied. A cluster that sleeps needs no leader first: each member recorded its commit index
 *    before it fell asleep (idle_record.ts).
 *
 * It does not wait for a long entry of that log, once it knows that no instance has finished it.
 */
export class Readiness {
  readonly #environment: MemberEnvironment;
  readonly #node: Node;
  /** The last entry that an earlier instance may have shown to clients; 0 if there was none. */
  readonly #shownIndex: number;
  #isReady = false;
  #cancelWait = () => {};
  #whenReady: (() => void)[] = [];
  readonly #held = new HeldRequests();

  /** Must be created before the node starts. */
  constructor(environment: MemberEnvironment, node: Node) {
    this.#environment = environment;
    this.#node = node;
    this.#shownIndex = node.status.raft.lastIndex;
    // A cluster that never sleeps always has heartbeats of its leader.
    if (environment.config.quiesceAfterMs > 0 && this.#isLogCommitted) this.#readyWhenApplied();
    else this.#askLeader();
  }

  get isReady(): boolean {
    return this.#isReady;
  }

  /** Calls back once the member may serve clients. */
  whenReady(done: () => void): void {
    if (this.#isReady) done();
    else this.#whenReady.push(done);
  }

  /**
   * Holds a request until the member is ready, and then calls back with null. Calls back with the
   * reason when the member takes too long or holds too many requests.
   * The gateway then tries another member, and keeps the deadline.
   * @param bytes the size of the request
   */
  hold(done: (reason: string | null) => void, bytes = 0, isUrgent = false): void {
    if (this.#isReady) return done(null);
    const released = () => done(this.#isReady ? null : this.#reason);
    this.#held.hold(released, this.#environment.nowMs(), bytes, isUrgent);
  }

  get #reason(): string {
    if (this.#node.lacksRoom) return NO_ROOM;
    if (this.#shownIndex === 0) return JOINING;
    return this.#node.status.raft.leader === null ? NO_LEADER : BEHIND;
  }

  /** False for a member that joins: its log is empty, and so is its state. */
  get #isLogCommitted(): boolean {
    return this.#shownIndex > 0 && this.#node.status.raft.commit >= this.#shownIndex;
  }

  #askLeader(): void {
    this.#node.barrier(Number.POSITIVE_INFINITY, this.#caughtUp, false, this.#mayPass);
    this.#waitForLeader();
  }

  #waitForLeader(): void {
    const { config } = this.#environment;
    const check = () => {
      const hasLeader = this.#node.status.raft.leader !== null;
      if (!hasLeader && this.#isLogCommitted) return this.#readyWhenApplied();
      this.#held.release();
      // A cluster sleeps without a member that has no room, which a timer would keep billed.
      if (!(this.#node.lacksRoom && this.#node.isQuiescent)) this.#waitForLeader();
    };
    this.#cancelWait = this.#environment.setTimer(() => {
      // A member that was removed meanwhile must not keep its object awake.
      if (this.#node.guard(check) === null) this.#held.release();
    }, holdMs(config));
  }

  #readyWhenApplied(): void {
    this.#node.whenApplied(this.#shownIndex, this.#caughtUp, this.#mayPass);
  }

  /** Clients' requests must run between the turns of the node, not in the middle of one. */
  readonly #caughtUp = (error: unknown): void => {
    if (error === null) this.#environment.soon(() => this.#ready());
  };

  readonly #mayPass = (): boolean => {
    const { isUnfinishedForSure, appliedIndex } = this.#node.machine;
    return isUnfinishedForSure && appliedIndex < this.#shownIndex;
  };

  #ready(): void {
    if (this.#isReady) return;
    this.#isReady = true;
    this.#cancelWait();
    for (const done of this.#whenReady.splice(0)) done();
    this.#held.release();
  }
}
