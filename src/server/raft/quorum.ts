import type { ConfState, MemberId } from './message.ts';

/** The state of an election. 'pending': the missing votes decide. */
export type VoteResult = 'won' | 'lost' | 'pending';

/** The two halves of a configuration; `votersOutgoing` is empty outside a joint phase. */
export type Voters = Pick<ConfState, 'voters' | 'votersOutgoing'>;

/** The size of a majority of this many voters. */
export function majoritySize(voters: number): number {
  return Math.floor(voters / 2) + 1;
}

/**
 * The largest value that a majority has reached, given the value of each voter: the commit rule
 * over match indexes, and also the latest confirmed round or the last contact with a majority. An
 * empty half has reached everything, so it does not lower the minimum of a joint configuration.
 */
export function majorityIndex(
  voters: readonly MemberId[],
  reached: (id: MemberId) => number,
): number {
  if (voters.length <= 3) return fewReached(voters, reached);
  const sorted = voters.map(reached).sort((a, b) => a - b);
  return sorted[voters.length - majoritySize(voters.length)] as number;
}

/** The same for up to three voters, without a sort: every step needs this several times. */
function fewReached(
  [first, second, third]: readonly MemberId[],
  reached: (id: MemberId) => number,
): number {
  if (first === undefined) return Number.POSITIVE_INFINITY;
  if (second === undefined) return reached(first);
  const [a, b] = [reached(first), reached(second)];
  if (third === undefined) return Math.min(a, b);
  return Math.max(Math.min(a, b), Math.min(Math.max(a, b), reached(third)));
}

/**
 * The same for a configuration that may be joint: both halves must have reached it (thesis §4.3).
 */
export function quorumIndex(config: Voters, reached: (id: MemberId) => number): number {
  return Math.min(
    majorityIndex(config.voters, reached),
    majorityIndex(config.votersOutgoing, reached),
  );
}

/** The election in one half; `vote` returns undefined while a voter has not responded. */
export function majorityVote(
  voters: readonly MemberId[],
  vote: (id: MemberId) => boolean | undefined,
): VoteResult {
  if (voters.length === 0) return 'won';
  const majority = majoritySize(voters.length);
  let granted = 0;
  let missing = 0;
  for (const id of voters) {
    const answer = vote(id);
    if (answer === undefined) missing++;
    else if (answer) granted++;
  }
  if (granted >= majority) return 'won';
  return granted + missing >= majority ? 'pending' : 'lost';
}

/** The election in a configuration that may be joint: losing one half loses it. */
export function quorumVote(
  config: Voters,
  vote: (id: MemberId) => boolean | undefined,
): VoteResult {
  const incoming = majorityVote(config.voters, vote);
  const outgoing = majorityVote(config.votersOutgoing, vote);
  if (incoming === 'lost' || outgoing === 'lost') return 'lost';
  return incoming === 'won' && outgoing === 'won' ? 'won' : 'pending';
}
