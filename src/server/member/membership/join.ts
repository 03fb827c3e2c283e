import { nameInUrl } from '../../../shared/api/placement/peer_url.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import type { Peer } from '../../settings/member_config.ts';
import type { FrameReply, PeerIdentity } from '../../transport/frame.ts';
import { resolveInitialCluster } from '../bootstrap/initial_cluster.ts';
import type { JoinEnvironment } from '../bootstrap/join_environment.ts';
import { type ClusterIdentity, clusterIdentity, loadIdentity, saveIdentity } from '../identity.ts';
import { PeerSet } from '../peers/peer_set.ts';
import { newDatabaseId } from '../platform/platform.ts';
import { findOwnMemberId, MEMBER_LIST_RETRY_MS, MemberIdSearch } from './find_member_id.ts';
import { Readmission, readmittedIdentity } from './readmission.ts';
import { registerWithPeers } from './register_with_peers.ts';

/** A member that may take part in the cluster. */
export interface JoinedMember {
  readonly identity: ClusterIdentity;
  readonly peers: PeerSet;
}

/** Brings a member into its cluster, and holds its identity and its peers from then on. */
export class ClusterJoin {
  readonly readmission: Readmission;
  readonly #env: JoinEnvironment;
  readonly #databaseId: string;
  #self: PeerIdentity | null = null;
  #peers: PeerSet | null = null;

  constructor(env: JoinEnvironment) {
    this.#env = env;
    const { meta } = env;
    const recorded = meta.text('databaseId');
    this.#databaseId = recorded ?? newDatabaseId();
    if (recorded === null) meta.set('databaseId', this.#databaseId);
    this.readmission = new Readmission(env);
  }

  /** Null while the member does not know its own id. */
  get self(): PeerIdentity | null {
    return this.#self;
  }

  get peers(): PeerSet | null {
    return this.#peers;
  }

  /** Whether the first start needs no other member, because this one is the only founder. */
  get isAlone(): boolean {
    const { meta, settings } = this.#env;
    const { members, bootstrap, joining } = settings;
    const readmitted = readmittedIdentity(meta);
    if (readmitted !== null) return readmitted.members.length === 1 && !readmitted.arrived;
    return members.length === 1 && bootstrap === null && !joining;
  }

  /**
   * Restores the identity from the member's own rows, without its peers. Null if it never joined.
   */
  async resume(): Promise<JoinedMember | null> {
    const { meta, settings } = this.#env;
    if (meta.number('joined') === null) return null;
    const identity = loadIdentity(meta) ?? (await clusterIdentity(settings));
    return { identity, peers: this.#openPeers(identity) };
  }

  /**
   * Contacts the peers of a member that has lost its data. They find its new database id in the
   * frames, and can report the loss.
   */
  async announceLoss(): Promise<void> {
    const joined = await this.resume();
    if (joined === null) return;
    const { links } = joined.peers;
    for (const id of links.peerIds) {
      void links.request(id, { kind: 'hello' }).catch(() => undefined);
    }
  }

  /**
   * The first start of a member, until it may take part. A founder derives its identity from the
   * settings; a member that joins later gets it from the cluster. Peers reject a founder that has
   * lost its data under its old id. After an operator has removed it and added it again, it finds
   * its new id and joins with that.
   */
  async join(): Promise<JoinedMember> {
    const env = this.#env;
    const readmitted = readmittedIdentity(env.meta);
    const settings = readmitted ? env.settings : await resolveInitialCluster(env);
    // The database id must be durable before a peer learns it.
    if (!this.isAlone) await env.sync();
    const { self, joining } = settings;
    const members = [...settings.members, ...(readmitted?.members ?? [])];
    let identity = readmitted && atAddresses(readmitted, settings.addresses);
    if (!joining) identity ??= await clusterIdentity(settings);
    identity ??= await findOwnMemberId(self, members, null, env);
    for (;;) {
      const peers = this.#openPeers(identity);
      const rejection = await registerWithPeers(peers, identity, env);
      if (rejection === null) {
        if (identity.arrived && !readmitted) await enrol(identity, env);
        saveIdentity(env.meta, identity);
        env.meta.set('joined', 1);
        return { identity, peers };
      }
      if (rejection.sender.clusterId !== identity.clusterId) {
        identity = await joinOtherCluster(self, members, identity, rejection, env);
        continue;
      }
      env.reportFailure(rejection.reason, rejection.status === 'removed');
      // The rejection is a better reason than "not added again yet", so it stays.
      const silent = { ...env, reportWaiting: () => {} };
      identity = await findOwnMemberId(self, members, identity.memberId, silent);
    }
  }

  /** Uses this identity towards peers from here on, without taking part yet. */
  #openPeers(identity: ClusterIdentity): PeerSet {
    const { clusterId, memberId } = identity;
    this.#self = { clusterId, memberId, databaseId: this.#databaseId };
    this.#env.onIdentity(identity);
    this.#peers = new PeerSet(this.#self, identity, this.#env);
    return this.#peers;
  }
}

async function enrol(identity: ClusterIdentity, env: JoinEnvironment): Promise<void> {
  for (; ; await env.sleep(MEMBER_LIST_RETRY_MS)) {
    try {
      return await env.enrol?.(identity);
    } catch (error) {
      env.reportWaiting(messageOf(error));
    }
  }
}

/** Restored founders may first start at other addresses than those of the restore. */
function atAddresses(identity: ClusterIdentity, addresses: readonly Peer[]): ClusterIdentity {
  const urlOf = ({ name, url }: Peer) => addresses.find((peer) => peer.name === name)?.url ?? url;
  return { ...identity, members: identity.members.map((each) => ({ ...each, url: urlOf(each) })) };
}

/**
 * Handles a founder (by its settings) whose peers belong to another cluster. If that cluster runs,
 * this member was started too early, or as a founder by mistake: it joins once it has been added.
 * If not, the settings of the founders differ.
 */
async function joinOtherCluster(
  self: Peer,
  members: readonly Peer[],
  { memberId }: ClusterIdentity,
  { reason }: FrameReply,
  env: JoinEnvironment,
): Promise<ClusterIdentity> {
  const search = new MemberIdSearch(self, members, env);
  // Members of one deployment share their variables, so the advice does not apply to them.
  const advice =
    nameInUrl(self.url) === ''
      ? '; a member that is added to a cluster starts with ETCD_INITIAL_CLUSTER_STATE=existing'
      : '';
  for (let isReported = false; ; await env.sleep(MEMBER_LIST_RETRY_MS)) {
    const found = await search.find((id) => id !== memberId);
    if ('memberId' in found) {
      env.log('warn', `${reason}: joining the cluster that has added this member${advice}`);
      return found;
    }
    if (found.clusterId !== null) {
      env.reportWaiting(`${found.reason} (${reason}${advice})`);
    } else if (!isReported) {
      env.reportFailure(
        `${reason}: ETCD_INITIAL_CLUSTER and ETCD_INITIAL_CLUSTER_TOKEN have to be the same on ` +
          `all members of a new cluster${advice}`,
      );
    }
    isReported = found.clusterId === null;
  }
}
