import type { FeedEnvironment } from '../member/feed/feed_environment.ts';
import type { ParentEnvironment } from './parents.ts';

/** Everything that a replica uses. Its Durable Object provides it, or the simulator. */
export interface ReplicaEnvironment extends FeedEnvironment, ParentEnvironment {
  /** Whether a client has a WebSocket here, even if its watches have not been resumed yet. */
  hasSockets(): boolean;
  /** Ends all streams and sockets, whose clients then reach a member. The data stays. */
  handBack(): void;
  /** The replica has stopped, and its data is of no use: the object deletes it. */
  discard(reason: string): void;
}
