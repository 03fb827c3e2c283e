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

/** The version in which this release keeps rows of the given one: it knows all three. */
export function knownVersion(version: number): number {
  const isKnown = version === LARGE_VALUES_VERSION || version === UNFINISHED_VERSION;
  return isKnown ? version : STATE_SCHEMA_VERSION;
}
