const MEMBER_STATES = ['starting', 'failed', 'removed'] as const;

/**
 * Why a member does not serve, for programs:
 * - starting: it will serve without help, however long it waits for its peers or catches up;
 * - failed: its peers reject it, or its data or settings are unusable, and an operator must act;
 * - removed: the cluster has removed it.
 */
export type MemberState = (typeof MEMBER_STATES)[number];

/** The responses of /health and of the probes have it while the member does not serve. */
export const MEMBER_STATE_HEADER = 'x-etcd-member-state';

/** The state in the header, or null if it has none. */
export function memberStateIn(header: unknown): MemberState | null {
  return MEMBER_STATES.find((state) => state === header) ?? null;
}
