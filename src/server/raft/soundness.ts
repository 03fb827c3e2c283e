/**
 * Rules that every message of a correct member satisfies. A message that breaks one comes from a
 * defect or from damaged rows, and must not stop the member that receives it.
 */
import { decodeConfChange } from './conf_change_codec.ts';
import { validateConfState } from './configuration.ts';
import { type AppendRequest, type Entry, EntryKind, type Message } from './message.ts';

/** More elections than any cluster holds, and more starts than a member has in a century. */
const TERM_LEAP_MAX = 2 ** 32;
const EPOCH_MAX = 2 ** 32;

/** @param term the term of the receiver */
export function isSound(message: Message, term: number): boolean {
  if (message.term > term + TERM_LEAP_MAX || message.epoch > EPOCH_MAX) return false;
  if (message.type === 'append') return isSoundAppend(message);
  if (message.type !== 'snapshot') return true;
  const { index, term: snapshotTerm, confState } = message.snapshot;
  return index > 0 && snapshotTerm <= message.term && validateConfState(confState) === null;
}

/** Whether indexes are contiguous and terms never decrease (L2). */
function isSoundAppend({ prevIndex, prevTerm, entries, term }: AppendRequest): boolean {
  let index = prevIndex;
  let last = prevTerm;
  for (const entry of entries) {
    if (entry.index !== ++index || entry.term < last || !isReadable(entry)) return false;
    last = entry.term;
  }
  return last <= term;
}

function isReadable({ kind, data }: Entry): boolean {
  if (kind !== EntryKind.confChange) return true;
  try {
    decodeConfChange(data);
    return true;
  } catch {
    return false;
  }
}
