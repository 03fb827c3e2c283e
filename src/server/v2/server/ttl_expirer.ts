import { create } from '@bufbuild/protobuf';
import { isCorrupt } from '../../../shared/api/corrupt_alarm.ts';
import { V2ExpireSchema } from '../../../shared/api/gen/command_pb.ts';
import { limits, requestTimeoutMs } from '../../../shared/config.ts';
import type { Part } from '../../member/part.ts';
import type { ProposalOutcome } from '../../member/raft_node/proposals.ts';
import type { RunningMember } from '../../member/running_member.ts';

/**
 * Expires nodes of the v2 tree. Only the leader uses its clock. It proposes a command with the
 * time, so every member expires the same nodes at the same place in the log.
 */
export class V2Expirer implements Part {
  readonly tasks = {
    v2Expiry: { nextMs: () => this.#nextMs, run: () => this.#expire() },
  };
  readonly #member: RunningMember;
  #proposing = false;

  constructor(member: RunningMember) {
    this.#member = member;
  }

  #expire(): void {
    if (this.#proposing || !this.#member.lessor.leading) return;
    const nextMs = this.#nextMs;
    if (nextMs === null) return;
    if (nextMs <= this.#member.environment.wallClockMs()) this.#propose();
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
      if (result !== undefined && !result.error) this.#expire();
    };
    node.propose({ case: 'v2Expire', value }, timeoutMs, done, lessor.term);
  }
}
