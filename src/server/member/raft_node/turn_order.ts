import { assert } from '../../../shared/lib/assert.ts';
import type { Raft } from '../../raft/raft.ts';
import type { Ready } from '../../raft/ready.ts';

/**
 * Checks the order of a turn before its first message leaves: no message that bypasses the gate may
 * claim a row that is not durable yet, and the member applies its entries without a gap.
 * @throws InvariantError with the code of the invariant (docs/internals/invariants.md)
 */
export function checkTurn(
  { messages, persist, committedEntries }: Ready,
  appliedIndex: number,
  raft: Pick<Raft, 'durableIndex'>,
): void {
  for (const message of messages) {
    const isVote = message.type === 'voteReply' && message.granted && !message.pre;
    assert(!isVote, 'L9: a vote bypasses the gate');
    // A later leader or a snapshot may have replaced the log since, in the same step.
    const isSameLog = !persist?.hardState && !persist?.snapshot;
    const isAck = message.type === 'appendReply' && message.accepted && isSameLog;
    assert(
      !isAck || message.index <= raft.durableIndex,
      'L9: an acknowledgement bypasses the gate',
    );
  }
  const [first] = committedEntries;
  if (first === undefined) return;
  const baseIndex = persist?.snapshot?.meta.index ?? appliedIndex;
  assert(first.index === baseIndex + 1, 'S2: the entries do not continue the state');
}
