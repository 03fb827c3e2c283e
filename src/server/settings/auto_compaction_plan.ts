import { parseDuration } from '../../shared/lib/duration.ts';

const HOUR_MS = 3_600_000;

/** The meaning of ETCD_AUTO_COMPACTION_MODE and _RETENTION. */
export type AutoCompactionPlan =
  | { readonly mode: 'periodic'; readonly retentionMs: number }
  | { readonly mode: 'revision'; readonly retention: number };

export const AUTO_COMPACTION_MODES = ['periodic', 'revision'] as const;

/**
 * Parses the retention: `1h`, `30m` or a number of hours in the periodic mode, otherwise a number
 * of revisions. Null if it is "0", which turns compaction off as in etcd; undefined if it is
 * invalid.
 */
export function autoCompactionPlan(
  mode: (typeof AUTO_COMPACTION_MODES)[number],
  retention: string,
): AutoCompactionPlan | null | undefined {
  const bare = /^\d+$/.test(retention) ? Number(retention) : null;
  if (bare === 0) return null;
  if (mode === 'revision') return bare === null ? undefined : { mode, retention: bare };
  const retentionMs = bare === null ? parseDuration(retention) : bare * HOUR_MS;
  if (retentionMs === null || retentionMs < 0) return undefined;
  return retentionMs === 0 ? null : { mode, retentionMs };
}
