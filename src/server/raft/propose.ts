/** Proposals: the leader appends them, other members forward them to the leader. */

import { appendConfChange, mayProposeConfChange } from './conf_change.ts';
import { decodeConfChange } from './conf_change_codec.ts';
import type { Proposal } from './input.ts';
import { EntryKind, type ProposeRequest } from './message.ts';
import { appendEntry } from './replication.ts';
import { hasLostLeadership, isLeader, messageHeader, type RaftState } from './state.ts';

/** Proposals of this member's clients. From the first one that cannot be taken, all are dropped. */
export function propose(state: RaftState, proposals: readonly Proposal[]): void {
  if (isLeader(state)) {
    const taken = appendProposals(state, proposals);
    for (const { data } of proposals.slice(taken)) state.ready.drop(data);
    return;
  }
  const forwarded: Uint8Array[] = [];
  for (const { kind, data } of proposals) {
    if (kind === EntryKind.normal && state.leader !== null) forwarded.push(data);
    else state.ready.drop(data);
  }
  if (state.leader === null || forwarded.length === 0) return;
  const base = messageHeader(state, state.leader);
  state.ready.send({ ...base, type: 'propose', proposals: forwarded });
}

/**
 * Proposals forwarded by another member. It retries by its own rules, so it gets no rejection, only
 * a notice once the accepted ones are committed.
 */
export function handleProposeRequest(state: RaftState, message: ProposeRequest): void {
  if (!isLeader(state)) return;
  const proposals = message.proposals.map((data) => ({ kind: EntryKind.normal, data }));
  const taken = appendProposals(state, proposals);
  const progress = state.progress.get(message.from);
  if (progress === undefined) return;
  // If none was accepted, the notice is due at once.
  progress.forwardedIndex = taken > 0 ? state.log.lastIndex : 0;
  progress.awaitsCommitNotice = true;
}

/** Whether the sender has forwarded to an earlier instance, whose office this one regains. */
export function isForEarlierInstance(state: RaftState, { term }: ProposeRequest): boolean {
  return (
    term === state.ledTerm && (isRegaining(state) || (isLeader(state) && state.term === term + 1))
  );
}

/** The held proposals join the batch that opens the term. A lost election drops them. */
export function advanceHeldProposals(state: RaftState): void {
  if (state.heldProposals.length === 0 || isRegaining(state)) return;
  for (const message of state.heldProposals.splice(0)) handleProposeRequest(state, message);
}

function isRegaining(state: RaftState): boolean {
  const { role, term, ledTerm } = state;
  return hasLostLeadership(state) || (role === 'candidate' && term === ledTerm + 1);
}

/** Appends proposals in order until one does not fit, so that none overtakes a rejected one. */
function appendProposals(state: RaftState, proposals: readonly Proposal[]): number {
  let taken = 0;
  let bytes = 0;
  for (const proposal of proposals) {
    const total = state.uncommittedBytes + bytes + proposal.data.length;
    if (!hasRoom(state, total, bytes) || !appendProposal(state, proposal)) break;
    bytes += proposal.data.length;
    taken++;
  }
  if (taken > 0) {
    state.uncommitted.push({ lastIndex: state.log.lastIndex, bytes });
    state.uncommittedBytes += bytes;
  }
  return taken;
}

/** A single proposal above the whole budget is accepted when nothing else is uncommitted. */
function hasRoom(state: RaftState, total: number, bytes: number): boolean {
  if (state.transfer !== null) return false; // Leadership is being transferred (thesis §3.10).
  return total <= state.options.uncommittedBytesMax || state.uncommittedBytes + bytes === 0;
}

function appendProposal(state: RaftState, { kind, data }: Proposal): boolean {
  if (kind === EntryKind.normal) {
    appendEntry(state, kind, data);
    return true;
  }
  if (!mayProposeConfChange(state, decodeConfChange(data))) return false;
  appendConfChange(state, data);
  return true;
}
