import type { MemberId } from '../../raft/message.ts';
import type { MetaTable } from '../../storage/meta_table.ts';
import type { Sql } from '../../storage/sql.ts';
import type { PeerIdentity } from '../../transport/frame.ts';
import type { MemberDirectory } from './member_directory.ts';

/** Why a member rejects the frames of a peer. */
export interface Rejection {
  readonly status: 'refused' | 'removed';
  readonly reason: string;
}

/** etcd's message to a removed member. */
export const REMOVED = 'the member has been permanently removed from the cluster';

/** The row with the ids of the clusters that this one has replaced. */
export const FORMER_CLUSTERS_ROW = 'formerClusters';

function formerClusters(meta: MetaTable): string[] {
  return meta.text(FORMER_CLUSTERS_ROW)?.split(',') ?? [];
}

/** Members of that cluster stop when they contact this one, so that the two never both serve. */
export function recordFormerCluster(meta: MetaTable, clusterId: string): void {
  meta.set(FORMER_CLUSTERS_ROW, [...new Set([...formerClusters(meta), clusterId])].join());
}

/** What the {@link PeerIdentityRegistry} of a member has recorded, by the ids of its peers. */
export function recordedDatabases(sql: Sql): Record<MemberId, string> {
  const rows = sql.rows(
    'SELECT name, value FROM meta WHERE name >= ? AND name < ?',
    'peer.',
    'peer/',
  );
  return Object.fromEntries(rows.map(([row, id]) => [`${row}`.slice('peer.'.length), `${id}`]));
}

/**
 * The database id of each member. A vote or an acknowledgement is a promise to remember, which a
 * member with a new database would break under the same id. So every member records the database id
 * of each peer at first contact, and a new member takes part only after its peers have recorded its
 * id (see register_with_peers.ts). Peers then reject a member that has lost its data: an operator
 * must remove it and add it again, under another id.
 *
 * An id that is unknown here is accepted: members that have applied more entries may already know
 * it as a member, even as the leader.
 */
export class PeerIdentityRegistry {
  readonly #meta: MetaTable;
  readonly #clusterId: string;
  readonly #directory: MemberDirectory;
  readonly #databaseIds = new Map<MemberId, string>();

  constructor(meta: MetaTable, clusterId: string, directory: MemberDirectory) {
    this.#meta = meta;
    this.#clusterId = clusterId;
    this.#directory = directory;
  }

  /** Returns null if the sender is the member that it claims to be, else the rejection. */
  check({ clusterId, memberId, databaseId }: PeerIdentity): Rejection | null {
    if (clusterId !== this.#clusterId) {
      const reason = `request cluster ID mismatch (got ${clusterId} want ${this.#clusterId})`;
      const isReplaced = formerClusters(this.#meta).includes(clusterId);
      return { status: isReplaced ? 'removed' : 'refused', reason };
    }
    const name = this.#directory.nameOf(memberId);
    if (name === null && this.#directory.isRemoved(memberId)) {
      return { status: 'removed', reason: REMOVED };
    }
    const known = this.#recordedDatabase(memberId);
    if (known === null) {
      this.#databaseIds.set(memberId, databaseId);
      this.#meta.set(`peer.${memberId}`, databaseId);
      return null;
    }
    if (known === databaseId) {
      this.#directory.recordLoss(memberId, null);
      return null;
    }
    const reason =
      `member ${name ?? ''} (${memberId}) has lost its data: the cluster knows it by database ` +
      `${known}, this one is ${databaseId}. It must not vote again under this id: ` +
      'remove the member and add it again';
    this.#directory.recordLoss(memberId, reason);
    return { status: 'refused', reason };
  }

  #recordedDatabase(memberId: MemberId): string | null {
    const known = this.#databaseIds.get(memberId) ?? this.#meta.text(`peer.${memberId}`);
    if (known !== null) this.#databaseIds.set(memberId, known);
    return known;
  }
}
