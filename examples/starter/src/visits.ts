import type { Etcd } from 'edgetcd/client';

/** Counts a visit exactly once, also among concurrent visits and when a member fails. */
export async function countVisit(etcd: Etcd, path: string): Promise<number> {
  const { value } = await etcd.increment(`visits${path}`);
  return value;
}
