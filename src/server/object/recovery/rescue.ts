import { sha256 } from '@noble/hashes/sha2.js';
import type { SnapshotReply } from '../../../shared/api/backup/restore_step.ts';
import type { SnapshotInfo } from '../../../shared/api/backup/snapshot_file.ts';
import { ETCD_VERSION } from '../../../shared/config/etcd_version.ts';
import { restartLimits } from '../../../shared/config/restart.ts';
import { limits } from '../../../shared/config.ts';
import { EMPTY_BYTES, equalBytes } from '../../../shared/lib/bytes.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import type { EtcdServer } from '../../member/etcd_server.ts';
import { openSnapshotFile, SnapshotFile } from '../../member/maintenance/snapshot_rpc.ts';
import { recordedClusterId } from '../../member/membership/readmission.ts';
import type { MemberConfig } from '../../settings/member_config.ts';
import { META_KEY } from '../../state/meta.ts';
import type { OpenSnapshot, StateMachine } from '../../state/state_machine.ts';
import type { SqlDisk } from '../../storage/sql_disk.ts';
import { finishEntry, LogReplay } from './log_replay.ts';

type Hash = ReturnType<typeof sha256.create>;

const ENDED = 'the snapshot has ended: ask again';
const TORN =
  'the member cannot finish an entry that it has begun: deploy a release that can, or restore a backup';

/** What a rescue needs of the object around the member. */
export interface RescueEnvironment {
  readonly disk: SqlDisk;
  readonly config: Pick<MemberConfig, 'name' | 'electionTimeoutMs'>;
  saver(): string;
  /** Null while the member does not take part in its cluster. */
  server(): EtcdServer | null;
  setTimer(callback: () => void, ms: number): void;
  nextSlice(callback: () => void): void;
}

/** A snapshot file that is being read. */
interface Source {
  readonly file: SnapshotFile;
  /** Whether the rows that the file reads are still there. */
  isIntact(): boolean;
  close(): void;
}

/**
 * The operator's snapshot, which needs no quorum and no running member. If a leader confirms a read
 * index, it is an ordinary snapshot. Otherwise it has the effect of the member's whole log: the
 * leader may have acknowledged entries whose commit this member has not heard of.
 */
export async function rescueSnapshot(env: RescueEnvironment): Promise<SnapshotReply> {
  const hash = sha256.create();
  try {
    const server = await confirmedServer(env);
    const source = server === null ? await wholeLog(env, hash) : appliedState(server, hash);
    return { body: streamOf(source, hash, env) };
  } catch (error) {
    return { problem: messageOf(error) };
  }
}

/** The server once it has applied all acknowledged writes, or null if no leader confirms that. */
function confirmedServer(env: RescueEnvironment): Promise<EtcdServer | null> {
  const server = env.server();
  const waitMs = restartLimits.leaderWaitElections * env.config.electionTimeoutMs;
  return new Promise((resolve) => {
    if (server === null) resolve(null);
    else server.node.barrier(waitMs, (error) => resolve(error === null ? server : null));
  });
}

function appliedState({ environment, node }: EtcdServer, hash: Hash): Source {
  const { machine, snapshot, file } = openSnapshotFile(environment, node, hash);
  const isIntact = () => node.machine === machine && !snapshot.isCanceled();
  return { file, isIntact, close: () => snapshot.close() };
}

async function wholeLog(env: RescueEnvironment, hash: Hash): Promise<Source> {
  const { disk } = env;
  await finishInPlace(env);
  const node = env.server()?.node;
  await node?.whenWhole(node.status.raft.commit).catch(() => {});
  const { lastIndex, commit, hardState } = disk.load();
  // The pin holds compaction back.
  const [before, unpin, replay] = [metaRow(disk), node?.machine.pin(), new LogReplay(disk)];
  const isIntact = () => equalBytes(metaRow(disk), before);
  const close = () => {
    unpin?.();
    replay.close();
  };
  try {
    const replaying = replay.upTo(lastIndex);
    let step = replaying.next();
    for (; !step.done; step = replaying.next()) {
      await new Promise<void>((resolve) => env.nextSlice(resolve));
      // The leader of a later term may have replaced entries.
      if (!isIntact() || disk.load().hardState.term !== hardState.term) throw new Error(ENDED);
    }
    const machine = step.value;
    if (machine.isTorn) throw new Error(TORN);
    // A restored member has keys before it has a log.
    if (lastIndex === 0 && machine.revision <= 1) throw new Error('the member has no data');
    const snapshot = machine.openSnapshot();
    const committed = Math.max(commit, node?.machine.appliedIndex ?? 0);
    const info = infoOf(env, machine, snapshot, committed, lastIndex);
    return { file: new SnapshotFile(snapshot, info, hash), isIntact, close };
  } catch (error) {
    close();
    throw error;
  }
}

/** Every change of the state's rows also writes this one. */
function metaRow({ state }: SqlDisk): Uint8Array {
  return state.get('meta', META_KEY) ?? EMPTY_BYTES;
}

/** Finishes a begun entry for a member that does not run. One that starts meanwhile takes over. */
async function finishInPlace(env: RescueEnvironment): Promise<void> {
  const slices = finishEntry(env.disk);
  while (env.server() === null && !slices.next().done) {
    const before = metaRow(env.disk);
    await new Promise<void>((resolve) => env.nextSlice(resolve));
    if (env.server() === null && !equalBytes(metaRow(env.disk), before)) throw new Error(ENDED);
  }
}

function infoOf(
  { disk, config, saver }: RescueEnvironment,
  machine: StateMachine,
  { index, term }: OpenSnapshot,
  committedIndex: number,
  lastIndex: number,
): SnapshotInfo {
  const { revision } = machine;
  const cluster = recordedClusterId(disk.meta) ?? '';
  const writtenMs = machine.revisionInfo(revision)?.timeMs ?? null;
  const uncommitted = Math.max(0, index - committedIndex);
  const unapplied = index < lastIndex && { unapplied: lastIndex - index };
  const unconfirmed = { member: config.name, uncommitted, writtenMs, ...unapplied };
  return { version: ETCD_VERSION, cluster, saver: saver(), revision, index, term, unconfirmed };
}

/** Reads the file as fast as its receiver. The hash at the end shows that it is complete. */
function streamOf(source: Source, hash: Hash, env: RescueEnvironment): ReadableStream<Uint8Array> {
  let pieces = 0;
  let isOver = false;
  const end = (): void => {
    if (!isOver) source.close();
    isOver = true;
  };
  // The platform often does not report that a receiver has gone, and compaction waits meanwhile.
  const watch = (piecesBefore: number): void =>
    env.setTimer(() => {
      if (pieces === piecesBefore) end();
      if (!isOver) watch(pieces);
    }, limits.snapshotStallMs);
  watch(0);
  return new ReadableStream({
    pull: async (controller) => {
      try {
        if (isOver || !source.isIntact()) throw new Error(ENDED);
        pieces++;
        const piece = source.file.next();
        if (piece?.needsPause) await new Promise<void>((resolve) => env.nextSlice(resolve));
        if (piece !== null) return controller.enqueue(piece.blob.slice());
        controller.enqueue(hash.digest());
        controller.close();
      } catch (error) {
        controller.error(error);
      }
      end();
    },
    cancel: end,
  });
}
