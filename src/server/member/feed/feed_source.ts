import type { Batch, Subscription } from '../../../shared/api/feed.ts';
import { replicaLimits } from '../../../shared/config/reads/replicas.ts';
import { encodeBatch } from '../../storage/log_batch.ts';
import type { ReaderEnvironment, ReaderNode } from '../raft_node/reader_node.ts';

/** The parent of replicas: a member, or the first replica of a location. */
export interface FeedSource {
  readonly node: ReaderNode;
  /** The oldest entry that is not compacted. */
  readonly firstIndex: number;
  /** Whether it is this parent's task to push. Among members it is the leader's. */
  readonly isPushing: boolean;
  /** Those that have not ended. */
  readonly subscriptions: readonly Subscription[];
  /** The age of the state, for a replica that accepts this one; Infinity if it is not known. */
  ageMs(ageMsMax: number): number;
  /**
   * Records a subscription durably, unless there is a later one of that replica.
   * @returns the one that counts now @throws EtcdError
   */
  subscribe(subscription: Subscription): Promise<Subscription>;
  /** Why the store is too large for replicas; null if it is not. */
  sizeObstacle(): string | null;
  /** A client of a replica wants a read lease. */
  leaseWanted(): void;
  /** Lets the cluster renew a simple token. @throws EtcdError */
  renew(tokenDigest: Uint8Array): Promise<void>;
}

/** A batch with the index of its last entry. */
export type ReadBatch = Batch & { readonly upTo: number };

/**
 * The applied entries after an index, which are all committed. The batch has none if they are
 * compacted. Null if the parent has stopped.
 */
export function batchAfter(
  { disk }: ReaderEnvironment,
  source: FeedSource,
  after: number,
): ReadBatch | null {
  return source.node.guard(() => {
    const { machine } = source.node;
    const lastIndex = machine.appliedIndex;
    const head = { after, lastIndex, featureLevel: machine.version.featureLevel };
    const hasEntries = after + 1 >= source.firstIndex && after < lastIndex;
    if (!hasEntries) return { ...head, entries: null, checksum: null, upTo: after };
    const entries = disk.entries(after + 1, lastIndex + 1, replicaLimits.batchBytesMax);
    const upTo = after + entries.length;
    const checksum = machine.chainAt(upTo);
    return { ...head, entries: encodeBatch(entries, lastIndex), checksum, upTo };
  });
}
