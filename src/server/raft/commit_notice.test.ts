import { describe, expect, test } from 'vitest';
import { accept, appendReply, B, C, D, ofType, Solo } from '../../../test/support/raft/solo.ts';
import { encodeConfChange } from './conf_change_codec.ts';
import { EntryKind } from './message.ts';

describe('the commit index', () => {
  test('goes at once to a peer whose clients watch', () => {
    const solo = Solo.leader({ options: { commitDelayMs: 10 } });
    solo.settle(B, C);
    const { term, commit } = solo.status;
    const watched = { from: C, term, hasWatchers: true };
    solo.receive(appendReply({ ...watched, index: commit }));
    solo.member.propose('a');
    solo.receive(appendReply({ from: B, term, index: commit + 1 }));
    // Its acknowledgement completes no quorum, but must not wait for the next step.
    expect(solo.member.raft.isSettled).toBe(false);
    const notices = solo.receive(appendReply({ ...watched, index: commit + 1 }));
    expect(notices).toMatchObject([{ to: C, type: 'append', commit: commit + 1 }]);
  });

  test('of a configuration change goes to all peers at once', () => {
    const solo = Solo.leader({ options: { commitDelayMs: 10 } });
    solo.settle(B, C);
    const change = { transition: 'auto', changes: [{ type: 'addLearner', id: D }] } as const;
    const proposal = { kind: EntryKind.confChange, data: encodeConfChange(change) };
    solo.member.step({ type: 'propose', proposals: [proposal] });
    const sent = solo.sent();
    const notices = solo.receive(...ofType('append', sent).map(accept));
    const { commit } = solo.status;
    expect(notices.filter(({ to }) => to !== D)).toMatchObject([
      { to: B, type: 'append', commit },
      { to: C, type: 'append', commit },
    ]);
  });

  test('of later entries does not delay that of a configuration change', () => {
    const solo = Solo.leader({ options: { commitDelayMs: 10 } });
    solo.settle(B, C);
    const { term, commit } = solo.status;
    const change = { transition: 'auto', changes: [{ type: 'addLearner', id: D }] } as const;
    const proposal = { kind: EntryKind.confChange, data: encodeConfChange(change) };
    solo.member.step({ type: 'propose', proposals: [proposal] });
    solo.member.propose('a');
    solo.receive(appendReply({ from: B, term, index: commit + 2 }));
    solo.receive(appendReply({ from: D, term, index: commit + 2 }));
    expect(solo.status.commit).toBe(commit + 2);
    expect(solo.member.raft.isSettled).toBe(false);
  });
});
