import type { BackupBucket, OwningNamespace } from '../../shared/api/backup/backup.ts';
import type { MemberRpc } from '../../shared/api/call.ts';
import type { ClusterDefinition } from '../../shared/api/clusters/definition.ts';
import type { FeedRpc } from '../../shared/api/feed.ts';
import type { Jurisdiction } from '../../shared/api/placement/jurisdiction.ts';
import type { Location } from '../../shared/api/placement/location.ts';
import type { Fetcher as PeerFetcher } from '../transport/peer_link.ts';
import type { AccessEnv } from './access_variables.ts';
import type { MemberEnv } from './member_config.ts';

/** The Durable Object namespace of this deployment's members. */
export interface PeerNamespace {
  getByName(
    name: string,
    options?: { locationHint?: Location; retry?: { maxRetries: number } },
  ): PeerFetcher;
  jurisdiction?(jurisdiction: Jurisdiction): this;
}

/** The namespace of the members, as one of them uses it. */
interface MemberObjects extends PeerNamespace, OwningNamespace {
  getByName(
    ...args: Parameters<PeerNamespace['getByName']>
  ): ReturnType<PeerNamespace['getByName']> &
    Pick<MemberRpc, 'call' | 'cluster' | 'inspect' | 'pool'> &
    FeedRpc;
}

/** The bindings of a member's object: its variables, and its connections to other services. */
export interface MemberBindings extends MemberEnv, AccessEnv {
  /** The namespace of the members of the same deployment. */
  readonly MEMBER: MemberObjects;
  /** The first part of the names of the objects. A member has it in its own name. */
  readonly EDGETCD_CLUSTER?: string;
  /** Set if another deployment has the named clusters. */
  readonly EDGETCD_CLUSTERS_URL?: string;
  /** The R2 bucket that keeps the backups of the deployment. */
  readonly BACKUPS?: BackupBucket;
  /** DNS over HTTPS, served by the local process around the object with the system's resolver. */
  readonly RESOLVER?: Fetcher;
  /** Reaches peers through the local process around the object, which has the certificates. */
  readonly PEERS?: Fetcher;
  /** The same for the service of v3 discovery. */
  readonly DISCOVERY?: Fetcher;
  /** Of a member of a named cluster. */
  readonly definition?: ClusterDefinition;
  /** See `MemberConfig`. */
  readonly deploymentLevel?: number;
}
