import type { Origin } from '../../../shared/api/feed.ts';
import type { MemberEnvironment } from '../environment.ts';
import type { ReaderEnvironment } from '../raft_node/reader_node.ts';
import type { ParentEnvironment } from './parents.ts';

/** What a member or a replica needs to push to replicas. */
export type FeedEnvironment = ReaderEnvironment & Pick<MemberEnvironment, 'push'>;

/** Everything that a replica uses. Its Durable Object provides it, or the simulator. */
export interface ReplicaEnvironment extends FeedEnvironment, ParentEnvironment {
  /** Whether a client has a WebSocket here, even if its watches have not been resumed yet. */
  hasSockets(): boolean;
  /** Ends all streams and sockets, whose clients then reach a member. The data stays. */
  handBack(): void;
  /** The replica has stopped, and its data is of no use: the object deletes it. */
  discard(reason: string): void;
}

/** The {@link Origin} of a member or a replica, without the parts that differ between members. */
export function originOf({ identity, config }: ReaderEnvironment): Origin {
  const { clusterId } = identity;
  if (config.definition === null) return { clusterId, definition: null };
  const { source: _, ...definition } = config.definition;
  return { clusterId, definition: { ...definition, auth: null } };
}
