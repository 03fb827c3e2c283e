import type { MemberConfig, Peer } from '../../settings/member_config.ts';
import type { TableStore } from '../../state/store/table_store.ts';
import type { MetaTable } from '../../storage/meta_table.ts';
import type { PeerLink } from '../../transport/peer_link.ts';
import type { PeerTransportEvents } from '../../transport/peer_transport.ts';
import type { ClusterIdentity } from '../identity.ts';
import type { Log } from '../platform/logger.ts';
import type { Fetch } from './http_body.ts';
import type { Resolver } from './resolver.ts';

/** What a member may use before it runs. */
export interface JoinEnvironment {
  readonly settings: MemberConfig;
  readonly meta: MetaTable;
  readonly state: TableStore;
  readonly log: Log;
  /** The resolver of the process around the member. Null: the member uses DNS over HTTPS. */
  readonly resolver: Resolver | null;
  /** Receives the events of the links to all peers, also while the member runs. */
  readonly peerEvents: Omit<PeerTransportEvents, 'check'>;
  /** Sends an HTTP request to the Internet. */
  readonly fetch: Fetch;
  /** Replaces `fetch` for a discovery service, if the process has certificates for that. */
  readonly discoveryFetch?: Fetch | undefined;
  /** Opens a link to a member. */
  connect(peer: Peer): PeerLink;
  nowMs(): number;
  sleep(ms: number): Promise<void>;
  /** Resolves when all earlier writes are durable. */
  sync(): Promise<void>;
  /** The member has an identity, which it uses towards its peers. */
  onIdentity(identity: ClusterIdentity): void;
  /** Puts an added member on the record of its deployment, before it gets data. @throws Error */
  enrol?(identity: ClusterIdentity): Promise<void>;
  /** Reports why the member does not take part yet. */
  reportWaiting(reason: string): void;
  /** Reports why the member may not take part, where only an operator can help. */
  reportFailure(reason: string, isRemoved?: boolean): void;
  /** Ends this instance. The platform starts the next one. */
  restart(reason: string): void;
}
