import { limits } from '../../shared/config.ts';

/** The sizes of a new cluster. A test compares the prices with docs/reference/PERFORMANCE.md. */
export const MEMBER_CHOICES: Readonly<Record<number, string>> = {
  1: 'about $3 per million cold writes ($7 if the keys expire), and fits the Free plan; --members 3 survives an outage, for $23 ($35)',
  3: 'about $23 per million cold writes ($35 if the keys expire); --members 1 costs $3 ($7), and fits the Free plan',
  5: 'over $23 per million cold writes ($35 if the keys expire); --members 1 costs $3 ($7), and fits the Free plan',
};

export const DEFAULT_MEMBERS = 3;

function initialCluster(members: number): string {
  return Array.from({ length: members }, (_, i) => `m${i + 1}=do://m${i + 1}`).join();
}

/** A wrangler file of a template, with this many members instead of the default. */
export function withMembers(text: string, members: number): string {
  return text.replace(initialCluster(DEFAULT_MEMBERS), initialCluster(members));
}

/** The standalone Worker's wrangler.toml, with the quota that an embedding project gets. */
export function withQuota(text: string): string {
  const line = `ETCD_QUOTA_BACKEND_BYTES = "${limits.freePlanPeersQuotaBytes}"`;
  return text.replace(/^# ETCD_QUOTA_BACKEND_BYTES = .*/m, line);
}

export function variablesFor(members: number): Readonly<Record<string, string>> {
  return {
    ETCD_INITIAL_CLUSTER: initialCluster(members),
    ETCD_QUOTA_BACKEND_BYTES: String(limits.freePlanPeersQuotaBytes),
  };
}
