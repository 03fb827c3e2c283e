import { describe, expect, it } from 'vitest';
import type { MemberInfo } from '../../state/member_table.ts';
import type { MetaTable } from '../../storage/meta_table.ts';
import type { PeerIdentity } from '../../transport/frame.ts';
import type { ClusterIdentity } from '../identity.ts';
import { MemberDirectory } from './member_directory.ts';
import { PeerIdentityRegistry, recordFormerCluster } from './peer_identity.ts';

const [ID1, ID2, ID3] = ['01', '02', '03'].map((id) => id.padStart(16, '0')) as [
  string,
  string,
  string,
];
const identity: ClusterIdentity = {
  clusterId: 'c1',
  memberId: ID1,
  members: [
    { name: 'm1', url: 'do://m1', id: ID1 },
    { name: 'm2', url: 'do://m2', id: ID2 },
  ],
};
const m2: PeerIdentity = { clusterId: 'c1', memberId: ID2, databaseId: 'd2' };

/** The part of the MetaTable that the registry uses. */
function rows(): MetaTable & { readonly written: Map<string, unknown> } {
  const written = new Map<string, unknown>();
  const table = {
    written,
    text: (name: string) => written.get(name) ?? null,
    set: (name: string, value: unknown) => void written.set(name, value),
  };
  return table as unknown as ReturnType<typeof rows>;
}

/** The registry of a member that has applied these removals. */
function knownPeers(meta: MetaTable, removed: readonly bigint[] = []): PeerIdentityRegistry {
  const directory = new MemberDirectory(identity, []);
  const all: MemberInfo[] = [1n, 2n]
    .filter((id) => !removed.includes(id))
    .map((id) => ({
      id,
      name: `m${id}`,
      clientUrls: [],
      peerUrls: [`do://m${id}`],
      isLearner: false,
    }));
  directory.follow({
    all,
    confIndex: 0,
    isRemoved: (id) => removed.includes(id),
    removedIds: () => removed,
  });
  return new PeerIdentityRegistry(meta, 'c1', directory);
}

describe('known peers', () => {
  it('are stored once, at first contact', () => {
    const meta = rows();
    const peers = knownPeers(meta);
    expect(peers.check(m2)).toBeNull();
    expect([...meta.written]).toEqual([[`peer.${ID2}`, 'd2']]);
    meta.written.clear();
    expect(peers.check(m2)).toBeNull();
    expect(meta.written.size).toBe(0);
  });

  it('are rejected with another database, and remain known by the first one', () => {
    const peers = knownPeers(rows());
    peers.check(m2);
    const refusal = peers.check({ ...m2, databaseId: 'dx' });
    expect(refusal?.status).toBe('refused');
    expect(refusal?.reason).toMatch(
      /^member m2 \(0+2\) has lost its data: .* database d2, this one is dx\./,
    );
    expect(refusal?.reason).toMatch(/remove the member and add it again$/);
    expect(peers.check(m2)).toBeNull();
  });

  it('are known after a restart', () => {
    const meta = rows();
    knownPeers(meta).check(m2);
    expect(knownPeers(meta).check({ ...m2, databaseId: 'dx' })?.reason).toMatch(/lost its data/);
  });

  it('of another cluster are rejected with the error of etcd, and not stored', () => {
    const meta = rows();
    const reason = 'request cluster ID mismatch (got c9 want c1)';
    expect(knownPeers(meta).check({ ...m2, clusterId: 'c9' })).toEqual({
      status: 'refused',
      reason,
    });
    expect(meta.written.size).toBe(0);
  });

  it('can be members that this one does not know yet', () => {
    const meta = rows();
    expect(knownPeers(meta).check({ ...m2, memberId: ID3, databaseId: 'd3' })).toBeNull();
    expect([...meta.written]).toEqual([[`peer.${ID3}`, 'd3']]);
  });

  it('that were removed are always rejected, with the error of etcd', () => {
    const reason = 'the member has been permanently removed from the cluster';
    const peers = knownPeers(rows(), [2n]);
    expect(peers.check(m2)).toEqual({ status: 'removed', reason });
    expect(peers.check({ ...m2, databaseId: 'dx' })).toEqual({ status: 'removed', reason });
  });
});

it('reports a removal to the members of replaced clusters, and to no other cluster', () => {
  const meta = rows();
  for (const former of ['c7', 'c8']) recordFormerCluster(meta, former);
  const status = (clusterId: string) => knownPeers(meta).check({ ...m2, clusterId })?.status;
  expect(['c7', 'c8', 'c9'].map(status)).toEqual(['removed', 'removed', 'refused']);
});
