import { must } from '../../shared/lib/assert.ts';
import { concatBytes, toHex, utf8 } from '../../shared/lib/bytes.ts';
import type { MemberId } from '../raft/message.ts';
import type { MemberConfig, Peer } from '../settings/member_config.ts';
import type { MemberInfo } from '../state/member_table.ts';
import type { MetaTable } from '../storage/meta_table.ts';

/** The ids of a cluster and its members, as of a member's first start. Its rows keep them. */
export interface ClusterIdentity {
  readonly clusterId: string;
  readonly memberId: MemberId;
  /** The founders, or the members at the time when this one joined. */
  readonly members: readonly (Peer & { readonly id: MemberId })[];
  /** The member has joined an existing cluster, so it is not a founder. */
  readonly arrived?: boolean;
  /** The member was a learner when it joined. Its state says what it is later. */
  readonly learner?: boolean;
}

/**
 * The founders, derived from the settings alone, so that all of them compute the same ids. etcd's
 * rule: a member's id is the first 8 bytes of the SHA-1 of its sorted peer URLs and the cluster
 * token, and the cluster's id is the same of the sorted member ids. (SHA-1 serves only to derive
 * ids, not for security.)
 */
export async function clusterIdentity(
  settings: Pick<MemberConfig, 'identity' | 'members' | 'clusterToken' | 'self'>,
): Promise<ClusterIdentity> {
  const { identity, members, clusterToken, self } = settings;
  const ids = await Promise.all(identity.map(({ url }) => memberId([url], clusterToken)));
  // Founders found through DNS have no names yet. Founders that have moved have new URLs.
  const hasMoved = identity !== members;
  const idOf = ({ name, url }: Peer) =>
    must(
      ids[identity.findIndex((peer) => (hasMoved ? peer.name === name : peer.url === url))],
      `the founder ${name} has no identity`,
    );
  return {
    clusterId: toHex(await first8(concatBytes([...ids].sort().map(bytesOfId)))),
    memberId: idOf(self),
    members: members.map((peer) => ({ ...peer, id: idOf(peer) })),
  };
}

/**
 * The id of a member that is added. As in etcd the time is part of it, so that a member which is
 * added again at the same URLs gets a new id.
 */
export function addedMemberId(
  peerUrls: readonly string[],
  clusterToken: string,
  timeMs: number,
): Promise<MemberId> {
  return memberId(peerUrls, `${clusterToken}${Math.floor(timeMs / 1_000)}`);
}

/** The members in the initial state of a new cluster; none for a member that joins. */
export function initialMembers({ members, arrived }: ClusterIdentity): MemberInfo[] {
  if (arrived) return [];
  return members.map(({ id, name, url }) => ({
    id: idToUint64(id),
    name,
    clientUrls: [],
    peerUrls: [url],
    isLearner: false,
  }));
}

export const OWN_IDENTITY_ROW = 'identity';

/** The identity that the first start has stored; null in a new database. */
export function loadIdentity(meta: MetaTable): ClusterIdentity | null {
  const text = meta.text(OWN_IDENTITY_ROW);
  return text === null ? null : (JSON.parse(text) as ClusterIdentity);
}

export function saveIdentity(meta: MetaTable, identity: ClusterIdentity): void {
  meta.set(OWN_IDENTITY_ROW, JSON.stringify(identity));
}

/** The id as an unsigned 64-bit integer, as in the API. */
export function idToUint64(id: string): bigint {
  return BigInt(`0x${id}`);
}

/** The inverse of {@link idToUint64}. */
export function idFromUint64(number: bigint): string {
  return BigInt.asUintN(64, number).toString(16).padStart(16, '0');
}

function bytesOfId(id: MemberId): Uint8Array {
  return Uint8Array.from(id.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16));
}

/** Derives a member's id, see {@link clusterIdentity}. @param suffix is hashed after the URLs */
export async function memberId(peerUrls: readonly string[], suffix: string): Promise<MemberId> {
  return toHex(await first8(utf8([...peerUrls].sort().join('') + suffix)));
}

async function first8(bytes: Uint8Array): Promise<Uint8Array> {
  return new Uint8Array(await crypto.subtle.digest('SHA-1', bytes)).subarray(0, 8);
}
