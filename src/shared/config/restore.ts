/**
 * The highest revision that a restore may raise a store to. Revisions are exact up to 2^53, so half
 * of them are left for the writes that follow.
 */
export const RESTORED_REVISION_MAX = 2 ** 52;

/** Raises the revision above all that clients of the old cluster may have seen since the backup. */
export const BUMP_REVISION = 1_000_000_000;
