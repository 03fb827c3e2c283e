import { create } from '@bufbuild/protobuf';
import { isCorrupt } from '../../../shared/api/corrupt_alarm.ts';
import { V2ExpireSchema } from '../../../shared/api/gen/command_pb.ts';
import { limits, requestTimeoutMs } from '../../../shared/config.ts';
import type { TimedTask } from '../../member/environment.ts';
import type { ProposalOutcome } from '../../member/raft_node/proposals.ts';
import type { RunningMember } from '../../member/rpc/running_member.ts';

/**
 * Expires nodes of the v2 tree. Only the leader uses its clock. It proposes a command with the
 * time, so every member expires the same nodes at the same place in the log.
 */
export class V2Expirer implements TimedTask {
  readonly #member: RunningMember;
  #proposing = false;

  constructor(member: RunningMember) {
    this.#member = member;
  }

  get isPending(): boolean {
    return this.#nextMs !== null;
  }

  tick(): void {
    if (this.#proposing || !this.#member.lessor.leading) return;
    const nextMs = this.#nextMs;
    if (nextMs === null) return;
    if (nextMs <= this.#member.environment.wallClockMs()) this.#propose();
  }

  /** A follower wakes a little later, in case the leader is lost. */
  sleep(): number | null {
    const nextMs = this.#nextMs;
    if (nextMs === null || this.#member.lessor.leading) return nextMs;
    return nextMs + limits.followerWakeDelayMs;
  }

  /** When the next node expires; null if none can. */
  get #nextMs(): number | null {
    const { machine } = this.#member;
    return isCorrupt(machine) ? null : machine.v2.nextExpirationMs;
  }

  #propose(): void {
    const { node, lessor, environment } = this.#member;
    this.#proposing = true;
    const { tree } = node.machine.v2;
    const countMax = tree.countExpired(environment.wallClockMs(), limits.v2ExpiriesPerCommand);
    const value = create(V2ExpireSchema, { countMax });
    const timeoutMs = requestTimeoutMs(environment.config.electionTimeoutMs);
    const done = ({ result }: ProposalOutcome) => {
      this.#proposing = false;
      // More nodes may have expired than one command takes, so the next one follows at once. After
      // a failure it waits for the next tick, because the member may have stopped.
      if (result !== undefined && !result.error) this.tick();
    };
    node.propose({ case: 'v2Expire', value }, timeoutMs, done, lessor.term);
  }
}
