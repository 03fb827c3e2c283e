import type { MemberHint } from '../../../shared/api/placement/member_hint.ts';
import { nameInUrl, objectUrl, replacedInUrl } from '../../../shared/api/placement/peer_url.ts';
import { limits } from '../../../shared/config.ts';
import { inBackground } from '../../../shared/lib/background.ts';
import type { MemberId } from '../../raft/message.ts';
import type { Peer } from '../../settings/member_config.ts';
import { MetaTable } from '../../storage/meta_table.ts';
import type { Sql } from '../../storage/sql.ts';
import type { Frame, FrameReply } from '../../transport/frame.ts';
import type { JoinEnvironment } from '../bootstrap/join_environment.ts';
import { loadIdentity } from '../identity.ts';
import { hintsOf, type MemberDirectory } from '../peers/member_directory.ts';
import { REMOVED } from '../peers/peer_identity.ts';
import { hasDatabase } from '../platform/object_name.ts';
import { type MemberList, requestMembers } from './find_member_id.ts';

/** The row of a removed member with its {@link ForwardingAddress}. */
export const FORWARDING_ROW = 'forwarding';

interface ForwardingAddress {
  /** The members at the removal, or at the last search since. Some may be removed by now. */
  readonly members: readonly MemberHint[];
  /** The members that were removed before this one. */
  readonly removed: readonly MemberId[];
  /** The member knew that a move had a new voter in its place. */
  readonly isReplaced: boolean;
}

function addressIn(meta: MetaTable): ForwardingAddress | null {
  const text = meta.text(FORWARDING_ROW);
  return text === null ? null : (JSON.parse(text) as ForwardingAddress);
}

/** Whether a move has replaced this member, so that the cluster has another copy of its data. */
export function wasReplaced(meta: MetaTable): boolean {
  return addressIn(meta)?.isReplaced === true;
}

/** Where a removed member sends its callers, by its rows alone; null for any other object. */
export function recordedSuccessors(sql: Sql): readonly MemberHint[] | null {
  return hasDatabase(sql) ? (addressIn(new MetaTable(sql))?.members ?? null) : null;
}

/**
 * What remains of a removed member of a deployment. New gateways and new members know only the
 * founders, so it points them to the members that it has left behind. If those were removed too,
 * they point to later ones. A search now and then keeps that chain short.
 */
export class Forwarding {
  readonly #env: JoinEnvironment;
  #address: ForwardingAddress | null;
  #search: Promise<MemberList | null> | null = null;
  #searchedMs = Number.NEGATIVE_INFINITY;

  constructor(env: JoinEnvironment) {
    this.#env = env;
    this.#address = addressIn(env.meta);
  }

  /** Null unless this member was removed from a deployment. */
  get members(): readonly MemberHint[] | null {
    return this.#address?.members ?? null;
  }

  get peers(): readonly Peer[] {
    return (this.members ?? []).map(peerOf);
  }

  wasRemoved(id: MemberId): boolean {
    return this.#address?.removed.includes(id) ?? false;
  }

  /** A voter has reported the removal. */
  begin({ members, removedIds: removed }: MemberDirectory): void {
    const { self, locations } = this.#env.settings;
    const hints = hintsOf(members, locations)?.filter(({ name }) => name !== self.name) ?? [];
    if (nameInUrl(self.url) === '' || hints.length === 0) return;
    const voters = members.filter(({ isLearner }) => !isLearner);
    const isReplaced = voters.some(({ url }) => replacedInUrl(url).includes(self.name));
    this.#save({ members: hints, removed, isReplaced });
  }

  /** A gateway has called. The next one gets a newer list, if there is one. */
  used(): void {
    const isDue = this.#env.nowMs() >= this.#searchedMs + limits.forwardingSearchMs;
    if (this.#address !== null && isDue) inBackground(this.search());
  }

  /**
   * Brings the list up to date without waiting for a gateway. Once a move has ended, the founders
   * update theirs too, because a new gateway begins with them.
   * @returns whether a move is under way, which will change the members again
   */
  async settle(): Promise<boolean> {
    const list = await this.search();
    if (list === null) return false;
    if (list.members.some(({ url }) => replacedInUrl(url).length > 0)) return true;
    const { settings, connect } = this.#env;
    const founders = settings.members.filter(({ name }) => name !== settings.self.name);
    await Promise.all(founders.map((founder) => requestMembers(connect(founder), '')));
    return false;
  }

  /** Finds the current members; null if none has responded. */
  search(): Promise<MemberList | null> {
    this.#searchedMs = this.#env.nowMs();
    this.#search ??= this.#find().finally(() => {
      this.#search = null;
    });
    return this.#search;
  }

  /** The reply to a peer that may know no member but removed ones; null for other frames. */
  reply({ sender, body }: Frame): Promise<FrameReply> | null {
    if (this.#address === null) return null;
    const clusterId = loadIdentity(this.#env.meta)?.clusterId ?? '';
    const self = { clusterId, memberId: '', databaseId: '' };
    const reply = { sender: self, reason: REMOVED, messages: [], call: null };
    if (body.kind === 'members') {
      return this.search().then((list) =>
        list
          ? { ...reply, status: 'ok', call: { response: list.response } }
          : { ...reply, status: 'starting' },
      );
    }
    // A voter has applied the removal of this member, and with it all earlier ones.
    const isRemoved = sender.clusterId === clusterId && this.wasRemoved(sender.memberId);
    return isRemoved ? Promise.resolve({ ...reply, status: 'removed' }) : null;
  }

  async #find(): Promise<MemberList | null> {
    const { settings, meta, connect } = this.#env;
    const ownId = loadIdentity(meta)?.memberId;
    // The newest members are the least likely to be removed.
    const peers = [...this.peers].sort((a, b) => numberOf(b) - numberOf(a));
    for (const peer of peers) {
      const list = await requestMembers(connect(peer), '');
      // A list with this member is older than its own.
      if (typeof list === 'string' || list.members.some(({ id }) => id === ownId)) continue;
      const all = list.members.map((each) => ({ ...each, isLearner: list.learners.has(each.id) }));
      const members = hintsOf(all, settings.locations)?.filter(
        (m) => m.name !== settings.self.name,
      );
      if (this.#address !== null && members?.length) this.#save({ ...this.#address, members });
      return list;
    }
    return null;
  }

  #save(address: ForwardingAddress): void {
    const text = JSON.stringify(address);
    if (text !== JSON.stringify(this.#address)) this.#env.meta.set(FORWARDING_ROW, text);
    this.#address = address;
  }
}

function numberOf({ name }: Peer): number {
  return Number(/\d+$/.exec(name)?.[0] ?? 0);
}

export function peerOf({ name, location }: MemberHint): Peer {
  return { name, url: objectUrl(name, location) };
}
