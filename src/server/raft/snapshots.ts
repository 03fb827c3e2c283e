/** Snapshots: the follower installs them, the leader moves and retries them (thesis chapter 5). */
import { limits } from '../../shared/config.ts';
import { assert } from '../../shared/lib/assert.ts';
import { ackAppend, followLeader } from './handle_append.ts';
import type { Input } from './input.ts';
import type { InstallSnapshot } from './message.ts';
import type { Progress } from './progress.ts';
import { broadcastHeartbeat } from './read_index.ts';
import { confStateAt } from './replication.ts';
import { isLeader, type RaftState, switchToConfig } from './state.ts';

/** Installs the leader's staged state, unless our log already reaches that far. */
export function handleInstallSnapshot(state: RaftState, message: InstallSnapshot): void {
  if (!followLeader(state, message.from)) return;
  const { log } = state;
  const { snapshot: meta, transferId } = message;
  if (meta.index <= log.commit) {
    // Installing it would take us back. Our entries are committed, so the leader has them too
    // (etcd-io/raft, snapshot_succeed_via_app_resp_behind).
    ackAppend(state, message.from, message.round, log.commit);
    return;
  }
  if (log.matches(meta.index, meta.term)) {
    // The log matches up to this entry (log matching), so committing it replaces the copy.
    log.commitTo(meta.index);
    ackAppend(state, message.from, message.round, meta.index);
    return;
  }
  log.reset(meta);
  switchToConfig(state, meta.confState);
  state.configHistory = [{ index: meta.index, confState: meta.confState }];
  state.ready.install(meta, transferId);
  ackAppend(state, message.from, message.round, meta.index);
}

/** The transfer of a snapshot to a peer has succeeded or failed. */
export function handleSnapshotStatus(
  state: RaftState,
  input: Extract<Input, { type: 'snapshotStatus' }>,
): void {
  const progress = state.progress.get(input.to);
  if (!isLeader(state) || progress?.state !== 'snapshot' || progress.proof !== null) return;
  if (input.refusedBytes !== undefined) {
    progress.refusal = { atMs: state.nowMs, stateBytes: input.refusedBytes };
    return;
  }
  if (!input.ok) {
    // The next heartbeat retries it: an immediate retry would probably fail for the same reason.
    progress.snapshotFailed = true;
    return;
  }
  const { index, term, transferId } = input;
  assert(index <= state.log.commit, 'a snapshot of uncommitted state');
  const confState = confStateAt(state, index);
  progress.staged = { index, term, transferId, stagedMs: state.nowMs, confState };
  // From now on the request to install also serves as the heartbeat, until the peer responds.
  broadcastHeartbeat(state);
}

/**
 * Before heartbeats: retries failed transfers, and gives up a staged snapshot that the peer has not
 * installed within an election timeout, because it restarted and lost the staged bytes.
 */
export function retrySnapshots(state: RaftState): void {
  for (const progress of state.progress.values()) {
    const { staged, snapshotFailed } = progress;
    const givenUp =
      staged !== null && state.nowMs >= staged.stagedMs + state.options.electionTimeoutMs;
    if (snapshotFailed || givenUp || isRefusalOld(state, progress)) progress.becomeProbe();
  }
}

/**
 * Before a sleep, which may be long: offers the state again to the peers that may have room for it
 * by now. @returns whether the leader must stay awake for that
 */
export function offerSnapshots(state: RaftState): boolean {
  const refusing = [...state.progress.values()].filter(({ refusal }) => refusal !== null);
  if (refusing.length === 0) return false;
  const bytes = state.options.stateBytes?.();
  if (bytes === null) return true;
  const due = refusing.filter(
    (each) => isRefusalOld(state, each) || (bytes ?? Infinity) < (each.refusal?.stateBytes ?? 0),
  );
  for (const progress of due) progress.becomeProbe();
  return due.length > 0;
}

function isRefusalOld({ nowMs }: RaftState, { refusal }: Progress): boolean {
  return refusal !== null && nowMs >= refusal.atMs + limits.snapshotRefusedMs;
}
