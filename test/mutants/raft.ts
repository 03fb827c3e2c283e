import type { Mutant } from './mutant.ts';

/** Bugs in the consensus core. */
export const RAFT_MUTANTS: readonly Mutant[] = [
  {
    name: 'commit-earlier-term-by-counting',
    origin: 'Raft thesis, figure 3.7: a majority does not make an entry of an earlier term safe',
    effect: 'the leader commits an entry of an earlier term by counting replicas',
    edits: [
      {
        file: 'src/server/raft/replication.ts',
        find: 'if (log.term(index) !== state.term) return false;',
        replace: 'if (log.term(index) !== state.term && !MUTATED) return false;',
      },
    ],
  },
  {
    name: 'leader-counts-unpersisted',
    origin: 'etcd #14370: a single member acknowledged before its own disk had the entry',
    effect: 'the leader counts its own log as durable at once',
    edits: [
      {
        file: 'src/server/raft/replication.ts',
        find: 'quorumMatchIndex(state, log.durableIndex)',
        replace: 'quorumMatchIndex(state, MUTATED ? log.lastIndex : log.durableIndex)',
      },
    ],
  },
  {
    name: 'ack-before-persist',
    origin: "etcd-io/raft's rule for msgsAfterAppend, broken by several ports",
    effect: 'a follower acknowledges an append before its rows are durable',
    edits: [
      {
        file: 'src/server/raft/handle_append.ts',
        find: 'if (isDurable) ',
        replace: 'if (isDurable || MUTATED) ',
      },
    ],
  },
  {
    name: 'vote-before-persist',
    origin: 'Raft thesis §3.8: term and vote are durable before a member answers',
    effect: 'members request and grant votes before term and vote are durable',
    edits: [
      {
        file: 'src/server/raft/election.ts',
        find: 'else if (isHardStateDurable(state)) becomeLeader(state);',
        replace: 'else if (isHardStateDurable(state) || MUTATED) becomeLeader(state);',
      },
      {
        file: 'src/server/raft/election.ts',
        find: '  state.ready.sendAfterAppend(message);',
        replace: '  state.ready[MUTATED ? "send" : "sendAfterAppend"](message);',
      },
      {
        file: 'src/server/raft/roles.ts',
        find: 'isHardStateDurable(state),',
        replace: 'isHardStateDurable(state) || MUTATED,',
      },
    ],
  },
  {
    name: 'vote-twice-in-term',
    origin: 'Raft thesis §3.4: one vote a term, first come, first served',
    effect: 'a voter grants its vote to every candidate of its term',
    edits: [
      {
        file: 'src/server/raft/election.ts',
        find: '  if (state.vote === null) return state.leader === null;',
        replace:
          '  if (MUTATED) return true;\n  if (state.vote === null) return state.leader === null;',
      },
      {
        file: 'src/server/raft/roles.ts',
        find: 'state.vote === null || state.vote === candidate,',
        replace: 'state.vote === null || state.vote === candidate || MUTATED,',
      },
    ],
  },
  {
    name: 'pre-vote-counts-as-vote',
    origin: 'Raft thesis §9.6: a late pre-vote must not win the election itself',
    effect: 'a candidate counts pre-votes that arrive after it has started the election',
    edits: [
      {
        file: 'src/server/raft/election.ts',
        find: "const polling = message.pre ? 'preCandidate' : 'candidate';",
        replace:
          "const isMixed = MUTATED && message.pre && state.role === 'candidate';\n" +
          "  const polling = message.pre && !isMixed ? 'preCandidate' : 'candidate';",
      },
      {
        file: 'src/server/raft/election.ts',
        find: 'const expectedTerm = message.pre && message.granted ?',
        replace: 'const expectedTerm = message.pre && message.granted && !isMixed ?',
      },
    ],
  },
  {
    name: 'pre-vote-changes-term',
    origin: 'Raft thesis §9.6: a pre-vote request must not end a term',
    effect: 'a member adopts the term of a pre-vote request',
    edits: [
      {
        file: 'src/server/raft/step.ts',
        find: 'if (message.pre) return true;',
        replace: 'if (message.pre && !MUTATED) return true;',
      },
    ],
  },
  {
    name: 'vote-ignores-log',
    origin: 'Raft thesis §3.6.1, the election restriction',
    effect: 'a voter grants its vote to candidates whose log is behind its own',
    edits: [
      {
        file: 'src/server/raft/election.ts',
        find: 'return state.log.isUpToDate(',
        replace: 'return MUTATED || state.log.isUpToDate(',
      },
    ],
  },
  {
    name: 'read-without-round',
    origin: 'Jepsen on etcd 0.4 (2014): a deposed leader answered reads',
    effect: 'a leader answers reads without asking a quorum',
    edits: [
      {
        file: 'src/server/raft/read_index.ts',
        find: '  if (state.pendingReads.length === 0) return;\n  answerConfirmed(state);',
        replace:
          '  if (state.pendingReads.length === 0) return;\n' +
          '  if (MUTATED) return answerReads(state, () => true);\n  answerConfirmed(state);',
      },
    ],
  },
  {
    name: 'read-before-own-term-commit',
    origin: 'etcd #7331, TiKV #9239: the commit index of a new leader may be old',
    effect: 'a leader answers reads before it has committed an entry of its term',
    edits: [
      {
        file: 'src/server/raft/read_index.ts',
        find: '  if (!hasCommittedInTerm(state)) return;\n  for (',
        replace: '  if (!hasCommittedInTerm(state) && !MUTATED) return;\n  for (',
      },
      {
        file: 'src/server/raft/read_index.ts',
        find: 'if (state.pendingReads.length === 0 || !hasCommittedInTerm(state)) return;',
        replace:
          'if (state.pendingReads.length === 0 || !(hasCommittedInTerm(state) || MUTATED)) return;',
      },
    ],
  },
  {
    name: 'read-confirmed-by-old-round',
    origin: 'etcd #20418: late heartbeat responses confirmed a later read',
    effect: 'responses to any earlier round of heartbeats confirm a read',
    edits: [
      {
        file: 'src/server/raft/read_index.ts',
        find: 'read.round = state.round;',
        replace: 'read.round = MUTATED ? 0 : state.round;',
      },
    ],
  },
  {
    name: 'epoch-ignored',
    origin: 'Durable Objects, known issues: a replaced instance may go on running for a while',
    effect: 'a member takes messages of instances that were replaced',
    edits: [
      {
        file: 'src/server/raft/step.ts',
        find: '  const { from, epoch } = message;',
        replace: '  if (MUTATED) return true;\n  const { from, epoch } = message;',
      },
    ],
  },
  {
    name: 'append-skips-conflict-check',
    origin: 'Raft thesis §3.5, the consistency check of AppendEntries',
    effect: 'a follower takes any append that leaves no gap, and keeps the entries that it has',
    edits: [
      {
        file: 'src/server/raft/handle_append.ts',
        find: '!log.matches(prevIndex, message.prevTerm)',
        replace:
          '!(MUTATED ? prevIndex <= log.lastIndex : log.matches(prevIndex, message.prevTerm))',
      },
      {
        file: 'src/server/raft/handle_append.ts',
        find: 'if (!log.matches(index, term)) break;',
        replace: 'if (!(MUTATED ? index <= log.lastIndex : log.matches(index, term))) break;',
      },
    ],
  },
  {
    name: 'persisted-aba',
    origin: "etcd-io/raft's scenario async_storage_writes_append_aba_race",
    effect: 'durability of replaced entries counts for the entries that replaced them',
    edits: [
      {
        file: 'src/server/raft/log.ts',
        find: '    for (const batch of this.#outstanding) batch.last = Math.min(batch.last, index - 1);',
        replace:
          '    if (!MUTATED) for (const batch of this.#outstanding)\n' +
          '      batch.last = Math.min(batch.last, index - 1);',
      },
    ],
  },
  {
    name: 'truncate-committed',
    origin: 'Raft thesis §3.5: a follower removes entries only "if conflicting"',
    effect: 'a follower truncates its log on every append',
    edits: [
      {
        file: 'src/server/raft/handle_append.ts',
        find: '  if (fresh[0] !== undefined) {',
        replace:
          '  if (MUTATED && prevIndex < log.lastIndex) {\n' +
          '    log.truncateFrom(prevIndex + 1);\n    log.append(entries);\n' +
          '  } else if (fresh[0] !== undefined) {',
      },
    ],
  },
  {
    name: 'install-stale-snapshot',
    origin: "etcd-io/raft's restore(): a snapshot behind the commit index is only acknowledged",
    effect: 'a follower installs a snapshot that is behind its commit index',
    edits: [
      {
        file: 'src/server/raft/snapshots.ts',
        find: 'if (meta.index <= log.commit) {',
        replace: 'if (meta.index <= log.commit && !MUTATED) {',
      },
      {
        file: 'src/server/raft/snapshots.ts',
        find: 'if (log.matches(meta.index, meta.term)) {',
        replace: 'if (meta.index > log.commit && log.matches(meta.index, meta.term)) {',
      },
      {
        file: 'src/server/raft/log.ts',
        find: 'meta.index > this.#commit,',
        replace: 'meta.index > this.#commit || MUTATED,',
      },
    ],
  },
  {
    name: 'step-down-missing',
    origin: 'Raft thesis §3.3: a higher term ends every older role',
    effect: 'a leader ignores higher terms in acknowledgements',
    edits: [
      {
        file: 'src/server/raft/step.ts',
        find: "    case 'append':\n    case 'commit':\n    case 'snapshot':\n      becomeFollower(",
        replace:
          "    case 'appendReply':\n      if (state.role !== 'leader' || !MUTATED) break;\n" +
          '      // Without the rule of terms it would pass for a response to the present round.\n' +
          '      handleAppendReply(state, { ...message, round: state.round });\n' +
          '      return false;\n' +
          "    case 'append':\n    case 'commit':\n    case 'snapshot':\n      becomeFollower(",
      },
    ],
  },
  {
    name: 'commit-beyond-match',
    origin: 'Raft thesis, figure 3.1, AppendEntries step 5: min(leaderCommit, last new entry)',
    effect: 'a follower commits entries that the leader has not compared',
    edits: [
      {
        file: 'src/server/raft/handle_append.ts',
        find: 'Math.min(message.commit, lastNew)',
        replace: 'Math.min(message.commit, MUTATED ? state.log.lastIndex : lastNew)',
      },
    ],
  },
  {
    name: 'conf-change-while-pending',
    origin: 'Raft thesis §4.1: one change of one member at a time',
    effect: 'a leader proposes a change while another one is not applied',
    edits: [
      {
        file: 'src/server/raft/conf_change.ts',
        find: 'if (state.pendingConfIndex > state.log.applying) return false;',
        replace: 'if (state.pendingConfIndex > state.log.applying && !MUTATED) return false;',
      },
      {
        file: 'src/server/raft/conf_change.ts',
        find: 'state.pendingConfIndex <= state.log.applying,',
        replace: 'state.pendingConfIndex <= state.log.applying || MUTATED,',
      },
    ],
  },
  {
    name: 'conf-change-before-own-term-commit',
    origin: "Ongaro's correction of 2015: majorities of two leaders' changes may not meet",
    effect: 'a new leader proposes a change before it has committed an entry of its term',
    edits: [
      {
        file: 'src/server/raft/conf_change.ts',
        find: 'if (!hasCommittedInTerm(state)) return false;',
        replace: 'if (!hasCommittedInTerm(state) && !MUTATED) return false;',
      },
    ],
  },
  {
    name: 'removed-leader-counts-itself',
    origin: 'Raft thesis §4.2.2: a leader that was removed is no part of any majority',
    effect: 'a leader that was removed counts its own copy',
    edits: [
      {
        file: 'src/server/raft/replication.ts',
        find: 'quorumIndex(state.config, ',
        replace:
          'quorumIndex(MUTATED && state.removed\n' +
          '    ? { ...state.config, voters: [...state.config.voters, state.id] } : state.config, ',
      },
    ],
  },
  {
    name: 'learner-counts-as-voter',
    origin: 'Raft thesis §4.2.1: a learner has no vote, nor counts for a commit',
    effect: 'the leader counts entries on learners as well',
    edits: [
      {
        file: 'src/server/raft/replication.ts',
        find: 'function quorumMatchIndex(state: RaftState, own: number): number {',
        replace:
          'function quorumMatchIndex(state: RaftState, own: number): number {\n' +
          '  if (MUTATED) {\n' +
          '    const voters = [...state.config.voters, ...state.config.learners];\n' +
          '    return quorumIndex({ ...state.config, voters }, (id) =>\n' +
          '      id === state.id ? own : (state.progress.get(id)?.match ?? 0));\n  }',
      },
    ],
  },
];
