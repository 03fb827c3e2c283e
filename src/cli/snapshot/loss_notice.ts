import type { SnapshotInfo } from '../../shared/api/backup/snapshot_file.ts';
import { BUMP_REVISION } from '../../shared/config/restore.ts';
import type { SnapshotSource } from './snapshot_source.ts';

/** What a snapshot that was taken without a quorum may lack or have in excess. Empty for others. */
export function unconfirmedNotice({ revision, unconfirmed }: SnapshotInfo): string[] {
  if (unconfirmed === undefined) return [];
  const { member, uncommitted, unapplied, writtenMs } = unconfirmed;
  const time = writtenMs ? ` of ${new Date(writtenMs).toISOString()}` : '';
  const lacks =
    `No quorum has confirmed this state. It has all that ${member} had stored, up to revision ` +
    `${revision}${time}. Writes that only other members had stored are lost`;
  const excess =
    `It includes ${uncommitted === 1 ? 'one entry' : `${uncommitted} entries`} that ${member} did ` +
    'not know to be committed: clients may have got a success or a timeout for such a write';
  const omitted = `It lacks the last ${unapplied} entries: ${member} cannot apply the first`;
  return [lacks, ...(uncommitted > 0 ? [excess] : []), ...(unapplied ? [omitted] : [])];
}

/** What a cluster loses by a restore of this snapshot, and what its clients will see. */
export function lossNotice(
  { info, revision, notices = [] }: Pick<SnapshotSource, 'info' | 'revision' | 'notices'>,
  bumpRevision: number,
): string[] {
  const data = info?.unconfirmed
    ? unconfirmedNotice(info)
    : [`Writes after revision ${revision} are lost`];
  const clients =
    bumpRevision > 0
      ? 'The revision rises above all that clients have seen, so their watches fail as compacted'
      : 'A watch from a later revision waits for events that are lost, unless you restore with ' +
        `--bump-revision ${BUMP_REVISION} --mark-compacted`;
  return [...data, clients, ...notices];
}
