import type { Origin } from '../../../shared/api/feed.ts';
import type { MemberEnvironment } from '../environment.ts';
import type { ReaderEnvironment } from '../raft_node/reader_node.ts';

/** What a member or a replica needs to push to replicas. */
export type FeedEnvironment = ReaderEnvironment & Pick<MemberEnvironment, 'push'>;

/** The {@link Origin} of a member or a replica, without the parts that differ between members. */
export function originOf({ identity, config }: ReaderEnvironment): Origin {
  const { clusterId } = identity;
  if (config.definition === null) return { clusterId, definition: null };
  const { source: _, ...definition } = config.definition;
  return { clusterId, definition: { ...definition, auth: null } };
}
