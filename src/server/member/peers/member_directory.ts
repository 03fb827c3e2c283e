import type { MemberHint } from '../../../shared/api/placement/member_hint.ts';
import { locationInUrl, nameInUrl } from '../../../shared/api/placement/peer_url.ts';
import type { MemberId } from '../../raft/message.ts';
import type { MemberConfig, Peer } from '../../settings/member_config.ts';
import type { MemberInfo, Membership } from '../../state/member_table.ts';
import { type ClusterIdentity, idFromUint64, idToUint64 } from '../identity.ts';

/** A member of the cluster, with the fields that its peers need. */
export interface DirectoryEntry {
  readonly id: MemberId;
  /** The published name; before the first start, the name in the URL, or empty. */
  readonly name: string;
  readonly url: string;
  readonly isLearner: boolean;
}

/**
 * The members of the cluster and their addresses: those that the state machine has applied, or,
 * before it has applied any, those that this member learned when it joined.
 */
export class MemberDirectory {
  readonly #addresses: ReadonlyMap<string, string>;
  #membership: Membership | null = null;
  #members: readonly DirectoryEntry[];
  #names: ReadonlyMap<MemberId, string> = new Map();
  readonly #losses = new Map<MemberId, string>();

  /** @param addresses current addresses by name; they override the recorded peer URLs */
  constructor({ members }: ClusterIdentity, addresses: readonly Peer[]) {
    this.#addresses = new Map(addresses.map(({ name, url }) => [name, url]));
    this.#members = members.map((member) => ({ ...member, isLearner: false }));
    this.#index();
  }

  get members(): readonly DirectoryEntry[] {
    return this.#members;
  }

  nameOf(id: MemberId): string | null {
    return this.#names.get(id) ?? null;
  }

  /** Members that have lost their data, and what the operator must do. */
  get losses(): readonly { readonly id: MemberId; readonly reason: string }[] {
    if (this.#losses.size === 0) return [];
    const present = [...this.#losses].filter(([id]) => this.#names.has(id));
    return present.map(([id, reason]) => ({ id, reason }));
  }

  /** @param reason null if the member still has its known database */
  recordLoss(id: MemberId, reason: string | null): void {
    if (reason !== null) this.#losses.set(id, reason);
    else if (this.#losses.size > 0) this.#losses.delete(id);
  }

  /** Whether the id belonged to a member that was removed. */
  isRemoved(id: MemberId): boolean {
    return this.#membership?.isRemoved(idToUint64(id)) ?? false;
  }

  get removedIds(): readonly MemberId[] {
    return this.#membership?.removedIds().map(idFromUint64) ?? [];
  }

  /** The entry that last changed the configuration; see {@link Membership}. */
  get confIndex(): number {
    return this.#membership?.confIndex ?? 0;
  }

  /** Takes over the applied members after a change. */
  follow(membership: Membership): void {
    this.#membership = membership;
    const { all } = membership;
    if (all.length === 0) return;
    this.#members = all.map((member) => this.#entryOf(member));
    this.#index();
  }

  #entryOf({ id, name: published, peerUrls, isLearner }: MemberInfo): DirectoryEntry {
    const [recorded = ''] = peerUrls;
    const name = published === '' ? nameInUrl(recorded) : published;
    const url = this.#addresses.get(name) ?? recorded;
    return { id: idFromUint64(id), name, url, isLearner };
  }

  #index(): void {
    this.#names = new Map(this.#members.map(({ id, name }) => [id, name]));
  }
}

/** The members of this deployment. The gateway cannot route to members elsewhere. */
export function hintsOf(
  members: readonly DirectoryEntry[],
  locations: MemberConfig['locations'],
): readonly MemberHint[] | null {
  const hints = members.flatMap(({ url, isLearner }) => {
    const name = nameInUrl(url);
    const location = locationInUrl(url) ?? locations.get(name) ?? null;
    return name === '' ? [] : [{ name, isLearner, location }];
  });
  return hints.length === 0 ? null : hints;
}
