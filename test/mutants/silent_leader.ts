import type { Mutant } from './mutant.ts';

type Row = readonly [name: string, title: string, file: string, find: string, replace: string];

/** Each breaks one step of the argument, and names the test of silent_leader.test.ts that fails. */
const ROWS: readonly Row[] = [
  [
    'follower-counts-leader',
    'do not count the copy of the leader',
    'quorum_read',
    'read.durableIndexes.get(voter) ?? 0',
    'read.durableIndexes.get(voter) ?? (MUTATED && voter === state.leader ? read.index : 0)',
  ],
  [
    'follower-reads-behind-voter',
    'serve no read below an entry that the leader may have committed',
    'quorum_read',
    '(lastIndexes.get(voter) ?? Infinity) <= index',
    '(lastIndexes.get(voter) ?? Infinity) <= index + Number(MUTATED)',
  ],
  [
    'follower-asks-before-persist',
    'wait for the disk of the reader',
    'quorum_read',
    'if (isAsleep) state.ready.send(request);',
    'if (MUTATED || isAsleep) state.ready.send(request);',
  ],
  [
    'report-before-persist',
    'wait for the disk of the voter',
    'quorum_read',
    'state.ready.sendAfterAppend({ ...reply',
    "state.ready[MUTATED ? 'send' : 'sendAfterAppend']({ ...reply",
  ],
  [
    'follower-commits-earlier-term',
    'commit no entry of an earlier term by counting',
    'quorum_read',
    'log.term(index) !== state.term',
    '(!MUTATED && log.term(index) !== state.term)',
  ],
  [
    'report-ignores-last-term',
    'report no log that another leader has written',
    'quorum_read',
    'reportableIndex(state) === 0',
    '(!MUTATED && reportableIndex(state) === 0)',
  ],
  [
    'report-ignores-own-term',
    'report nothing after a vote in a later term',
    'quorum_read',
    '!state.quiescent && term === state.term',
    '!state.quiescent && (MUTATED || term === state.term)',
  ],
  [
    'follower-commits-conf-change',
    'leave a change of members to the leader',
    'quorum_read',
    'if (holdsConfChange(state, index))',
    'if (!MUTATED && holdsConfChange(state, index))',
  ],
  [
    'follower-commits-under-old-leader',
    'do not ask under a leader of release 0.4.0',
    'handle_append',
    'message.heedsReports ?',
    'MUTATED || message.heedsReports ?',
  ],
  [
    'report-forgotten',
    'waits for the entry that a voter has reported',
    'quorum_read',
    'Math.max(state.reportedIndex, lastIndex)',
    'MUTATED ? 0 : Math.max(state.reportedIndex, lastIndex)',
  ],
  [
    'report-lost-at-restart',
    'waits for the entry that an earlier instance has reported',
    'state',
    'reportedIndex: initial.lastIndex',
    'reportedIndex: MUTATED ? 0 : initial.lastIndex',
  ],
  [
    'leader-ignores-reports',
    'waits for the entry before it confirms the request of a follower',
    'read_index',
    'Math.max(commit, state.reportedIndex)',
    'MUTATED ? commit : Math.max(commit, state.reportedIndex)',
  ],
  [
    'old-follower-has-reported-nothing',
    'waits for its whole log if a follower has been rolled back to 0.4.0',
    'read_index',
    'message.reportedIndex ?? Infinity',
    'message.reportedIndex ?? (MUTATED ? 0 : Infinity)',
  ],
];

/** Bugs in the commits and reads of followers whose leader is silent. */
export const SILENT_LEADER_MUTANTS: readonly (Mutant & { readonly title: string })[] = ROWS.map(
  ([name, title, file, find, replace]) => ({
    name,
    title,
    origin: 'docs/internals/consensus.md, A silent leader',
    effect: `this does not hold: ${title}`,
    edits: [{ file: `src/server/raft/${file}.ts`, find, replace }],
  }),
);

/** The simulator finds this one by its fault `longTail`. */
export const REPLACED_LOG_MUTANT: Mutant = {
  name: 'follower-counts-replaced-log',
  origin: 'release 0.5.0',
  effect: 'a follower counts its log as it was when it asked, although the leader has replaced it',
  edits: [
    {
      file: 'src/server/raft/quorum_read.ts',
      find: '[state.id, reportableIndex(state)]',
      replace: '[state.id, MUTATED ? log.lastIndex : reportableIndex(state)]',
    },
  ],
};
