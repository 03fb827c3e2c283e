/** Methods without side effects: any member may serve them, and they may be retried. */
const READS: ReadonlySet<string> = new Set([
  '/v3/kv/range',
  '/v3/kv/history',
  '/v3/lease/timetolive',
  '/v3/lease/leases',
  '/v3/kv/lease/timetolive',
  '/v3/kv/lease/leases',
  '/v3/cluster/member/list',
  '/v3/maintenance/status',
  '/v3/maintenance/hash',
  '/v3/maintenance/hashkv',
  // A retry creates a second token, which does no harm: both are valid.
  '/v3/auth/authenticate',
  '/v3/auth/status',
  '/v3/auth/user/get',
  '/v3/auth/user/list',
  '/v3/auth/role/get',
  '/v3/auth/role/list',
  '/v3/election/leader',
]);

/** Whether the method at this path has no side effects. */
export function isRead(path: string): boolean {
  return READS.has(path);
}
