import { EtcdError } from '../../../shared/api/errors/error.ts';
import { requestTimeoutMs } from '../../../shared/config.ts';
import type { MemberId } from '../../raft/message.ts';
import type { MemberEnvironment } from '../environment.ts';
import type { Node } from '../raft_node/node.ts';
import { transferTarget } from './reconfig_check.ts';

/** Transfers the leadership to a chosen member, and resolves the calls that wait for it. */
export class LeadershipTransfer {
  readonly #environment: MemberEnvironment;
  readonly #node: Node;
  #waiters: (() => void)[] = [];

  constructor(environment: MemberEnvironment, node: Node) {
    this.#environment = environment;
    this.#node = node;
  }

  /** Returns when the target leads. Fails after the request timeout. @throws EtcdError */
  async to(target: MemberId): Promise<void> {
    const environment = this.#environment;
    const { config, identity } = environment;
    if (target === identity.memberId) return;
    const deadlineMs = environment.nowMs() + requestTimeoutMs(config.electionTimeoutMs);
    const { term } = this.#node.soft;
    this.#node.transferLeadership(target);
    while (this.#node.soft.leader !== target) {
      // Another member was elected, so this transfer can no longer succeed.
      const { soft } = this.#node;
      if (soft.term > term && soft.leader !== null) throw EtcdError.of('leaderChanged');
      if (environment.nowMs() >= deadlineMs) throw EtcdError.of('timeout');
      await this.#change();
    }
  }

  /**
   * Hands over to the best placed voter, so that the others need not wait for an election timeout
   * when this member stops. Returns when another member leads, or after that timeout.
   */
  async beforeStop(): Promise<void> {
    const environment = this.#environment;
    const node = this.#node;
    const { electionTimeoutMs, heartbeatIntervalMs } = environment.config;
    const deadlineMs = environment.nowMs() + electionTimeoutMs;
    // The instance before this one may have led the sleeping cluster, and the others still follow
    // it. A read makes this one lead again.
    const mayHaveLed = node.isQuiescent && node.status.raft.leader === null;
    if (mayHaveLed) await new Promise((resolve) => node.barrier(electionTimeoutMs, resolve));
    let target: MemberId | null = null;
    while (environment.nowMs() < deadlineMs) {
      const { raft } = node.status;
      if (raft.role === 'leader') {
        // The target may have stopped too. Otherwise it stays: two candidates could split the vote.
        const heardMs: number = raft.progress.get(target ?? '')?.lastContactMs ?? -Infinity;
        if (environment.nowMs() - heardMs > 2 * heartbeatIntervalMs) target = transferTarget(raft);
        if (target === null) return;
        node.transferLeadership(target);
      } else if (target === null || raft.leader !== null) return;
      await this.#change();
    }
  }

  /** Wakes the waiting calls after a change of role, leader or term. */
  softStateChanged(): void {
    const waiters = this.#waiters;
    this.#waiters = [];
    for (const wake of waiters) wake();
  }

  /** Resolves at the next change of role, leader or term, or after a heartbeat interval. */
  #change(): Promise<void> {
    const environment = this.#environment;
    return new Promise((resolve) => {
      this.#waiters.push(resolve);
      environment.setTimer(resolve, environment.config.heartbeatIntervalMs);
    });
  }
}
