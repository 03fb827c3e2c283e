/**
 * The version of the state's rows, and of the snapshots that contain them. Raise it with every
 * change that another release would misread.
 *
 * Version 2 has the number of keys, the entry of the last membership change, generations of leases,
 * and the definition of the checksum over outcomes.
 */
export const STATE_SCHEMA_VERSION = 2;

/**
 * Rows of this version may refer to the table value (mvcc/large_values.ts). Members write it only
 * while all of them know it, and snapshots never have it.
 */
export const LARGE_VALUES_VERSION = 3;

/**
 * The rows have a part of an entry (long_command.ts), which an earlier release would apply again.
 * The last slice of the entry returns to one of the other versions. Snapshots never have this one.
 */
export const UNFINISHED_VERSION = 4;

/**
 * A full member has dropped tombstones from the table dead (mvcc/past/tombstone_search.ts), without
 * which an earlier release would misread the past. A compaction beyond them returns to the other
 * versions. Until then, snapshots have this one too.
 */
export const UNINDEXED_VERSION = 5;

/** The version in which this release keeps rows of the given one: it knows all four. */
export function knownVersion(version: number): number {
  const isKnown = version >= STATE_SCHEMA_VERSION && version <= UNINDEXED_VERSION;
  return isKnown ? version : STATE_SCHEMA_VERSION;
}
