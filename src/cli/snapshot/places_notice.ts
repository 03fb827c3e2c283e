import { placesIn } from '../../node/backend/snapshot_places.ts';
import { messageOf } from '../../node/common/start_error.ts';

/** What a restore that raises the revision says beforehand about locks and elections. */

const PLACE = "a key PREFIX/<the lease's id in hex>, like a place in a lock or an election";

/** For a backup that the command has not read. */
export const UNNAMED_PLACES = `the restore ends each lease that has ${PLACE}, and deletes all its keys`;

/** It also concerns a holder who came after the backup, so a backup without places needs it too. */
export const STOP_HOLDERS =
  'First stop all work under a lock or an election whose writes are not guarded: an old holder ' +
  'goes on beside the next one until its next keepalive, which is up to a third of its TTL away';

/**
 * Names the prefixes under which leases end. A backup that cannot be read here is no reason to
 * refuse the restore: the members read and check it themselves.
 * @param prefixesMax how many to list, for a command that has a `--dry-run`
 * @returns no line if no lease ends
 */
export async function placesNotice(
  chunks: Parameters<typeof placesIn>[0],
  prefixesMax = Number.POSITIVE_INFINITY,
): Promise<string[]> {
  try {
    const { leases, prefixes } = await placesIn(chunks);
    if (leases === 0) return [];
    const ended =
      leases === 1
        ? '1 lease and deletes all its keys, because it has'
        : `${leases} leases and deletes all their keys, because each has`;
    const more = prefixes.length - prefixesMax;
    return [
      `the restore ends ${ended} ${PLACE}. The prefixes:`,
      // A key may have line breaks and the control characters of a terminal.
      ...prefixes.slice(0, prefixesMax).map((prefix) => `  ${JSON.stringify(prefix)}`),
      ...(more > 0 ? [`  and ${more} more, which --dry-run lists`] : []),
    ];
  } catch (error) {
    return [`${UNNAMED_PLACES}. The prefixes are unknown: ${messageOf(error)}`];
  }
}
