import type { MemoryBudget } from '../../shared/config/memory.ts';
import { limits } from '../../shared/config.ts';
import type { ProposalId } from './apply_result.ts';

/** What the member sets for its state machine. Results never depend on it. */
export interface StateMachineOptions {
  readonly memory: MemoryBudget;
  /** Whether a watcher needs the previous version of this key (see mapKey) when it changes. */
  readonly needsPrevKv: (name: string) => boolean;
  /** Whether a client waits for the response here. If not, a long command builds no large one. */
  readonly isAwaited?: (origin: ProposalId) => boolean;
}

/** Defaults for a state machine without a member. */
export const DEFAULT_OPTIONS: StateMachineOptions = {
  memory: limits,
  needsPrevKv: () => true,
};
