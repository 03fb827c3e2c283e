import type { ConfState, Entry, MemberId } from '../../../src/server/raft/message.ts';
import type { Role } from '../../../src/server/raft/ready.ts';
import type { ApplyResult } from '../../../src/server/state/apply_result.ts';
import type { StateMachine } from '../../../src/server/state/state_machine.ts';

/** The state of one instance after the last step, by which the checkers detect changes. */
export interface View {
  readonly epoch: number;
  term: number;
  role: Role;
  commit: number;
  applied: number;
  machine: StateMachine;
  /** Commands applied in the current step. */
  results: ApplyResult[];
  /** The index of a snapshot installed in the current step. */
  installed: number | null;
  /** Entries in its log that it has not reported as committed. */
  readonly uncommitted: Map<number, Entry>;
  /** By peer, the time of the last message (simulated time). */
  readonly heardUs: Map<MemberId, number>;
  /** The acknowledged match index of each peer in this leadership. */
  readonly match: Map<MemberId, number>;
  leaderSinceUs: number;
  /** Whether it was a quiescent leader after the previous step. */
  quiescent: boolean;
  /** Its configuration after the previous step. */
  confState: ConfState;
}
