import { Raft } from '../../raft/raft.ts';
import { writeInitialState } from '../../state/member_commands.ts';
import type { StateMachine } from '../../state/state_machine.ts';
import type { LoadedLog, MemberDisk } from '../../storage/member_disk.ts';
import { idToUint64 } from '../identity.ts';
import type { NodeEnvironment } from '../node_environment.ts';
import { confStateOf } from './conf_state.ts';
import { type NodeOptions, raftOptions } from './node_options.ts';

/**
 * The log of a new cluster begins after an entry that no member holds. A member that starts with an
 * empty log, such as one that joins later, is therefore behind every log and gets a snapshot, which
 * contains the founders. If it could replay the log from the start instead, it would miss them and
 * count wrong quorums.
 */
export const BEGINNING = { index: 1, term: 0 } as const;

type InitialState = Pick<NodeOptions, 'initialMembers' | 'initialAuth' | 'initialLevel'>;

/**
 * Loads the rows of a member when an instance starts, and first writes the initial ones of a
 * founder. The epoch is that of the new instance: see epoch.ts.
 */
export function loadLog(
  disk: MemberDisk,
  { initialMembers: founders, initialAuth = null, initialLevel }: InitialState,
): LoadedLog {
  let loaded = disk.load();
  if (loaded.snapshot.index === 0 && founders.length > 0) {
    disk.bootstrap({ ...BEGINNING, confState: confStateOf(founders) });
    writeInitialState(
      disk.state,
      BEGINNING,
      founders,
      initialAuth,
      initialLevel?.(loaded.epoch + 1),
    );
    loaded = disk.load();
  }
  return { ...loaded, epoch: loaded.epoch + 1 };
}

/** Creates the core from the rows of the log. The state machine has the members and their index. */
export function createRaft(
  options: NodeOptions,
  environment: Pick<NodeEnvironment, 'disk' | 'nowMs'>,
  loaded: LoadedLog,
  machine: () => StateMachine,
): Raft {
  const { appliedIndex, membership, isTorn } = machine();
  const confState = confStateOf(membership.all);
  const { confIndex } = membership;
  const removed = membership.isRemoved(idToUint64(options.memberId));
  // The member began to apply the entry, so it is committed.
  const commit = Math.max(loaded.commit, appliedIndex + Number(isTorn));
  const initial = { ...loaded, commit, applied: appliedIndex, confState, confIndex, removed };
  return new Raft(raftOptions(options, machine), initial, environment.disk, environment.nowMs());
}
