import { closeSync, createWriteStream, fstatSync, openSync, renameSync, rmSync } from 'node:fs';
import { pipeline } from 'node:stream/promises';
import { StartError } from '../../node/common/start_error.ts';
import type { RestoreStatus } from '../../shared/api/backup/restore_step.ts';
import { SNAPSHOT_HASH_BYTES } from '../../shared/api/backup/snapshot_file.ts';
import { backupLimits } from '../../shared/config/backup.ts';
import type { DeploymentClient } from './deployment_client.ts';
import { hasHash } from './snapshot_source.ts';

/** What a saved snapshot lacks. */
export interface Omissions {
  /** Why other members have not responded. */
  readonly problems: readonly string[];
  readonly omitsClusters: boolean;
}

/** Writes a snapshot to a file, which appears only when it is complete. @throws StartError */
export async function saveSnapshot(
  read: (signal: AbortSignal) => AsyncIterable<Uint8Array>,
  path: string,
): Promise<void> {
  const part = `${path}.part`;
  const { snapshotSilenceMs } = backupLimits;
  const silence = new AbortController();
  const late = new StartError(`the member has sent nothing for ${snapshotSilenceMs / 1_000} s`);
  const timer = setTimeout(() => silence.abort(late), snapshotSilenceMs);
  async function* chunks(): AsyncGenerator<Uint8Array> {
    for await (const chunk of read(silence.signal)) {
      timer.refresh();
      yield chunk;
    }
  }
  try {
    await pipeline(chunks(), createWriteStream(part, { mode: 0o600, flush: true }));
    const saved = openSync(part, 'r');
    // Both etcd's snapshots and ours end with a hash of the rest.
    const isWhole = hasHash(saved, fstatSync(saved).size - SNAPSHOT_HASH_BYTES);
    closeSync(saved);
    if (!isWhole) throw new StartError('the snapshot is damaged: save it again');
    renameSync(part, path);
  } catch (error) {
    rmSync(part, { force: true });
    throw silence.signal.aborted ? late : error;
  } finally {
    clearTimeout(timer);
  }
}

/**
 * The member whose log is most up to date, by the rule of elections. It has every committed entry
 * that any of the others has. @throws StartError
 */
export function mostUpToDate(statuses: readonly RestoreStatus[]): RestoreStatus | undefined {
  const term = ({ lastEntry }: RestoreStatus) => lastEntry?.term ?? 0;
  const index = ({ lastEntry }: RestoreStatus) => lastEntry?.index ?? 0;
  return ofOneCluster(statuses).toSorted((a, b) => term(b) - term(a) || index(b) - index(a))[0];
}

/**
 * A restore begins a new log, so a member that it has left out seems to be ahead with its old data.
 * Only a cluster in which a member still takes part counts. @throws StartError if there are several
 */
function ofOneCluster(statuses: readonly RestoreStatus[]): readonly RestoreStatus[] {
  const joined = statuses.filter(({ cluster }) => cluster !== undefined);
  const active = joined.filter(({ isOut }) => !isOut);
  const [id, other] = new Set((active.length > 0 ? active : joined).map(({ cluster }) => cluster));
  if (other === undefined) return statuses.filter(({ cluster }) => cluster === id);
  const list = joined.map(({ name, cluster }) => `${name} of ${cluster}`).join(', ');
  throw new StartError(
    `the members belong to different clusters (${list}), as after a recovery: ` +
      'leave the old ones out, or choose one with snapshot --member',
  );
}

/**
 * Saves all that the most up-to-date member has stored, with or without a quorum.
 * @param only the name of the one member to ask
 * @returns whether any member has responded to the operator, and why others have not
 * @throws StartError
 */
export async function saveSurvivor(
  client: DeploymentClient,
  path: string,
  only?: string,
): Promise<{ readonly isSaved: boolean; readonly problems: readonly string[] }> {
  const { found, problems } = await client.survivors(only);
  const best = mostUpToDate(found);
  if (best) await saveSnapshot((signal) => client.snapshot(best.name, signal), path);
  return { isSaved: best !== undefined, problems };
}
