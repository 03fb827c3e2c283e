import { EtcdError } from '../../../shared/api/errors/error.ts';
import { objectsIn } from '../../../shared/api/placement/jurisdiction.ts';
import type { Location } from '../../../shared/api/placement/location.ts';
import { locationInUrl, nameInUrl } from '../../../shared/api/placement/peer_url.ts';
import { peerLinkLimits } from '../../../shared/config/peer_link.ts';
import { limits } from '../../../shared/config.ts';
import type { MemberId } from '../../raft/message.ts';
import type { PeerNamespace } from '../../settings/bindings.ts';
import type { MemberConfig, Peer } from '../../settings/member_config.ts';
import type { Membership } from '../../state/member_table.ts';
import { durableObjectLink, httpLink } from '../../transport/connect_peer.ts';
import type { PeerIdentity } from '../../transport/frame.ts';
import type { Fetcher, LinkOptions, PeerLink } from '../../transport/peer_link.ts';
import { PeerTransport } from '../../transport/peer_transport.ts';
import { steadyTraffic } from '../../transport/steady_traffic.ts';
import type { JoinEnvironment } from '../bootstrap/join_environment.ts';
import type { ClusterIdentity } from '../identity.ts';
import { MemberDirectory } from './member_directory.ts';
import { PeerIdentityRegistry } from './peer_identity.ts';

/** Opens a link to a member: to a Durable Object of this deployment, or over HTTP. */
export function connectPeer(
  peer: Peer,
  settings: MemberConfig,
  { MEMBER: namespace, PEERS }: { readonly MEMBER: PeerNamespace; readonly PEERS?: Fetcher },
  after: LinkOptions['after'],
  mayUsePieces = () => false,
  depth?: () => number,
): PeerLink {
  const timeoutMs = settings.electionTimeoutMs;
  const name = nameInUrl(peer.url);
  const pauseMs = name === '' ? undefined : peerLinkLimits.streamPauseMs;
  const isSteady = steadyTraffic(() => Date.now(), timeoutMs / 2, pauseMs);
  const linkOptions = { timeoutMs, idleMs: limits.peerSocketIdleMs, after, mayUsePieces, isSteady };
  if (name !== '') {
    // The first request creates the object, and it may be this one rather than a client's.
    const location = locationInUrl(peer.url) ?? settings.locations.get(name);
    const hint = location === undefined ? {} : { locationHint: location as Location };
    // The core repeats what is lost, and has to know soon that a peer is unreachable.
    const options = { ...hint, retry: { maxRetries: 0 } };
    const objects = objectsIn(namespace, settings.jurisdiction);
    return durableObjectLink(
      () => objects.getByName(`${settings.cluster}/${name}`, options),
      linkOptions,
      depth,
    );
  }
  // The root of a named cluster may be a stranger, who must not direct requests of the deployment.
  if (settings.definition !== null) {
    return { request: () => Promise.reject(EtcdError.of('memberElsewhere')) };
  }
  const fetcher: Fetcher = PEERS ?? { fetch: (target, init) => fetch(target, init) };
  return httpLink(fetcher, peer.url, settings.peerSecret, linkOptions);
}

/** The peers of this member: their addresses, the links to them, and their known databases. */
export class PeerSet {
  readonly directory: MemberDirectory;
  readonly identities: PeerIdentityRegistry;
  readonly links: PeerTransport;
  readonly #selfId: MemberId;
  readonly #env: Pick<JoinEnvironment, 'connect'>;
  /** The URLs of the open links. */
  readonly #urls = new Map<MemberId, string>();

  constructor(
    self: PeerIdentity,
    identity: ClusterIdentity,
    env: Pick<JoinEnvironment, 'settings' | 'meta' | 'peerEvents' | 'connect' | 'nowMs'>,
  ) {
    this.#selfId = self.memberId;
    this.#env = env;
    this.directory = new MemberDirectory(identity, env.settings.addresses);
    this.identities = new PeerIdentityRegistry(env.meta, identity.clusterId, this.directory);
    const check = (sender: PeerIdentity) => this.identities.check(sender)?.reason ?? null;
    const events = { ...env.peerEvents, check };
    this.links = new PeerTransport(self, new Map(), events, () => env.nowMs());
    this.#updateLinks();
  }

  /** Takes over the applied members after a change, and opens and closes links accordingly. */
  follow(membership: Membership): void {
    this.directory.follow(membership);
    this.#updateLinks();
  }

  #updateLinks(): void {
    const removed = new Set(this.#urls.keys());
    for (const { id, name, url } of this.directory.members) {
      if (id === this.#selfId) continue;
      removed.delete(id);
      if (this.#urls.get(id) === url) continue;
      this.#urls.set(id, url);
      this.links.open(id, this.#env.connect({ name, url }));
    }
    for (const id of removed) {
      this.#urls.delete(id);
      this.links.close(id);
    }
  }
}
