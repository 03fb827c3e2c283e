/** Leadership transfer (thesis §3.10). */

import { isVoter } from './configuration.ts';
import type { MemberId } from './message.ts';
import type { Progress } from './progress.ts';
import { isLeader, isPromotable, messageHeader, type RaftState } from './state.ts';

/** The leader starts the transfer; other members forward the request to it. */
export function transferLeadership(state: RaftState, to: MemberId): void {
  if (isLeader(state)) {
    startTransfer(state, to);
    return;
  }
  if (state.leader === null) return;
  const base = messageHeader(state, state.leader);
  state.ready.send({ ...base, type: 'transfer', transferee: to });
}

/** Only a voter can win the election that follows. A newer request replaces an older one. */
export function startTransfer(state: RaftState, to: MemberId): void {
  const isPossible = isLeader(state) && isVoter(state.config, to);
  if (!isPossible || to === state.id || state.transfer?.to === to) return;
  const deadlineMs = state.nowMs + state.options.electionTimeoutMs;
  state.transfer = { to, deadlineMs, timeoutNowSent: false };
}

/**
 * A leader that was removed or demoted goes on without counting itself, until the best placed voter
 * takes over. If it left at once, members that do not know of the commit yet would still need its
 * vote and could be stuck (thesis §4.2.2).
 */
export function transferIfRemoved(state: RaftState): void {
  if (isPromotable(state) || state.transfer !== null) return;
  let best: { readonly id: MemberId; readonly progress: Progress } | null = null;
  for (const [id, progress] of state.progress) {
    if (!isVoter(state.config, id)) continue;
    if (best === null || isBetterPlaced(progress, best.progress)) best = { id, progress };
  }
  if (best !== null) startTransfer(state, best.id);
}

/**
 * Tells the target to start an election once it has the whole log, again with each heartbeat,
 * because the message may be lost. After an election timeout the leader accepts proposals again: it
 * may still lead, and if it does not, its proposals are harmless.
 */
export function advanceTransfer(state: RaftState): void {
  const { transfer } = state;
  if (transfer === null) return;
  if (state.nowMs >= transfer.deadlineMs) {
    state.transfer = null;
    return;
  }
  const caughtUp = state.progress.get(transfer.to)?.match === state.log.lastIndex;
  if (transfer.timeoutNowSent || !caughtUp) return;
  transfer.timeoutNowSent = true;
  state.ready.send({ ...messageHeader(state, transfer.to), type: 'timeoutNow' });
}

function isBetterPlaced(a: Progress, b: Progress): boolean {
  return a.match > b.match || (a.match === b.match && a.lastContactMs > b.lastContactMs);
}
