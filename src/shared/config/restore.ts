/**
 * The highest revision that a restore may raise a store to. Revisions are exact up to 2^53, so half
 * of them are left for the writes that follow.
 */
export const RESTORED_REVISION_MAX = 2 ** 52;

/** More than the writes that a cluster is likely to have taken since its last known revision. */
export const BUMP_REVISION = 1_000_000_000;

/** How many prefixes of ending leases fit on the screen with the question. A dry run lists all. */
export const SHOWN_PREFIXES_MAX = 20;
