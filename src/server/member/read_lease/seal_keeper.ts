import { create } from '@bufbuild/protobuf';
import { type Command, SealOpenSchema, SealSchema } from '../../../shared/api/gen/command_pb.ts';
import { SealPhase } from '../../../shared/api/gen/read_lease_pb.ts';
import { readLeaseLimits, readLeaseWaitMs } from '../../../shared/config/reads/read_lease.ts';
import { limits, requestTimeoutMs } from '../../../shared/config.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import { NO_SEAL, type SealRecord } from '../../state/seal.ts';
import type { MemberEnvironment } from '../environment.ts';
import type { Part } from '../part.ts';
import type { Node } from '../raft_node/node.ts';
import { type KeptStatus, type KeptWrite, KeptWrites } from './kept_writes.ts';
import { waitAtLeast } from './lease_wait.ts';

/**
 * Moves the seal (state/seal.ts) through its phases, and keeps the writes that it refuses.
 *
 * Every member that has applied `CLOSING` waits for the read leases, so a new leader need not start
 * again. A new instance waits the whole time. The leader then opens the seal, and so does a member
 * that keeps a write. Any member seals again when a client asks it for a read lease, so prefixes
 * without such readers stay open.
 */
export class SealKeeper implements Part {
  readonly tasks = {
    sealOpening: {
      nextMs: (isExact: boolean) => this.#nextMs(isExact),
      run: () => this.#advance(),
    },
  };
  readonly #environment: MemberEnvironment;
  readonly #node: Node;
  readonly #kept: KeptWrites;
  /** The generations whose wait this instance has begun, and has ended. */
  #begun = 0;
  #ended = 0;
  /** When the seal last opened, or a key under a prefix last changed. */
  #writtenMs = Number.NEGATIVE_INFINITY;
  #isProposing = false;
  #isPolling = false;

  constructor(environment: MemberEnvironment, node: Node) {
    this.#environment = environment;
    this.#node = node;
    this.#kept = new KeptWrites(environment.config.memory.pendingProposalBytesMax);
  }

  get status(): KeptStatus {
    return this.#kept.status;
  }

  get #isClosing(): boolean {
    return this.#record.phase === SealPhase.CLOSING;
  }

  /** A client wants a read lease on keys under a prefix, here or at a replica. */
  leaseWanted(): void {
    const { phase, prefixes } = this.#record;
    if (phase !== SealPhase.OPEN || prefixes.length === 0) return;
    if (this.#environment.nowMs() - this.#writtenMs < readLeaseLimits.quietMs) return;
    if (!this.#node.machine.supports('readLeases')) return;
    this.#propose({ case: 'seal', value: create(SealSchema) });
  }

  keep(write: KeptWrite): void {
    this.#kept.add(write, this.#environment.nowMs());
    if (this.#isClosing) this.#poll();
    else this.#advance();
  }

  applied({ command, changes, hasEarlierChanges, error }: ApplyResult): void {
    const { seal } = this.#node.machine;
    if (seal.record === NO_SEAL && this.#kept.count === 0) return;
    const opens = command.request.case === 'sealOpen';
    if (opens || hasEarlierChanges || changes.some(({ version }) => seal.covers(version.key))) {
      this.#writtenMs = this.#environment.nowMs();
    }
    if (opens) this.#advance();
    else if (error && this.#isClosing) this.#beginWait();
  }

  #advance(): void {
    this.#kept.settle(this.#environment.nowMs(), !this.#isClosing);
    if (!this.#isClosing) return;
    this.#beginWait();
    const { generation } = this.#record;
    const isWanted = this.#node.soft.role === 'leader' || this.#kept.count > 0;
    if (!isWanted || this.#ended !== generation) return;
    const value = create(SealOpenSchema, { generation: BigInt(generation) });
    this.#propose({ case: 'sealOpen', value });
  }

  /** The wait goes on while the cluster sleeps. */
  suspend(): void {
    if (this.#isClosing) this.#beginWait();
  }

  /** The wait has a timer of its own. This time is for a member that is evicted. */
  #nextMs(isExact: boolean): number | null {
    if (!this.#isClosing) return null;
    if (!isExact) return 0;
    return this.#environment.wallClockMs() + readLeaseWaitMs(this.#record.durationMs);
  }

  get #record(): SealRecord {
    return this.#node.machine.seal.record;
  }

  #beginWait(): void {
    const { generation, durationMs } = this.#record;
    if (this.#begun === generation) return;
    this.#begun = generation;
    waitAtLeast(this.#environment, readLeaseWaitMs(durationMs), () => {
      this.#ended = Math.max(this.#ended, generation);
      this.#node.guard(() => this.#advance());
    });
  }

  /** The cluster may sleep, and have no ticks. */
  #poll(): void {
    if (this.#isPolling || this.#kept.count === 0) return;
    this.#isPolling = true;
    this.#environment.setTimer(() => {
      this.#isPolling = false;
      const hasStopped = this.#node.guard(() => this.#advance()) === null;
      // A node that has stopped fails the writes.
      if (hasStopped) this.#kept.settle(this.#environment.nowMs(), true);
      this.#poll();
    }, limits.lineReviewMs);
  }

  /** After a failure, the next tick or leased read proposes again. */
  #propose(request: Command['request']): void {
    if (this.#isProposing) return;
    this.#isProposing = true;
    this.#node.propose(
      request,
      requestTimeoutMs(this.#environment.config.electionTimeoutMs),
      () => {
        this.#isProposing = false;
      },
    );
  }
}
