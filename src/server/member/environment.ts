import type { BackupBucket } from '../../shared/api/backup/backup.ts';
import type { LaterTokens, Sponsor } from '../../shared/api/call.ts';
import type { Access } from '../../shared/api/clusters/access.ts';
import type { FoundingMember } from '../../shared/api/clusters/definition.ts';
import type { Push, PushReply } from '../../shared/api/feed.ts';
import type { Prng } from '../../shared/lib/prng.ts';
import type { MemberConfig } from '../settings/member_config.ts';
import type { SignedTokens } from '../settings/signed_tokens.ts';
import type { PeerTransport } from '../transport/peer_transport.ts';
import type { ClusterIdentity } from './identity.ts';
import type { NodeEnvironment } from './node_environment.ts';
import type { DirectoryEntry } from './peers/member_directory.ts';
import type { PeerSet } from './peers/peer_set.ts';
import type { PeerStats } from './platform/peer_stats.ts';

/**
 * Everything that the parts of a running member use besides each other: its configuration, clocks,
 * timers, disk and peers. The Durable Object provides it, or the simulator in test/sim.
 */
export interface MemberEnvironment extends NodeEnvironment {
  readonly config: MemberConfig;
  readonly identity: ClusterIdentity;
  readonly prng: Prng;
  readonly links: NodeEnvironment['links'] & Pick<PeerTransport, 'request'>;
  /** The known members. The links follow them. */
  readonly peers: Pick<PeerSet, 'follow' | 'directory'>;
  readonly peerStats: PeerStats;
  /** Signs and verifies JWT; null for simple tokens. */
  readonly signedTokens: SignedTokens | null;
  /** Where the leader saves backups; null: nowhere. */
  readonly backupBucket: BackupBucket | null;
  /** Tells this cluster's backups from those of other Workers in that bucket. */
  backupOwner(jurisdiction: string | null): string;
  /** The bucket works, so the named clusters that sleep need their backups too. */
  onBackup?(isNewBucket: boolean): void;
  /** The member has started with these members, or has applied a change. */
  onMembers?(members: readonly DirectoryEntry[]): void;
  /** The wall clock for TTLs. Unlike the other clocks, it does not wait for overdue timers. */
  databaseClockMs(): number;
  /**
   * `nowMs`, if no timer holds it back; otherwise null. The platform's clock does not pass a timer
   * until its callback has run, so that callback gets no reading either. It includes the time by
   * which that clock is behind SQLite's.
   */
  trustedNowMs(): number | null;
  /**
   * Calls back in an event of its own. The platform fires a timer of more than 24 days at once.
   * @returns a function that cancels the timer, which keeps the object billed while it is pending
   */
  setTimer(callback: () => void, ms: number): () => void;
  /**
   * Runs the next slice of long work, after all timers that are due: see platform/slice_pause.ts.
   * Work that continued by `setTimer` or `defer` instead would stop the heartbeats.
   */
  nextSlice(callback: () => void, restMs?: number): void;
  /**
   * Sets when the platform wakes the member, by the wall clock, even if it was evicted; null: not
   * at all. It replaces the time set before.
   */
  setWakeup(atMs: number | null): void;
  /** The member has applied its own removal, and stops serving clients. */
  left(): void;
  /** Absent in the deployment's own cluster. */
  readonly named?: NamedEnvironment;
  /**
   * Announces a downgrade to the directory of named clusters, or cancels it with null. Absent in a
   * named cluster, and where the directory is elsewhere. @throws EtcdError
   */
  readonly downgradeDirectory?: (target: string | null) => Promise<void>;
  /** Calls the replica with this object name. Absent where the cluster can have none. */
  readonly push?: (replica: string, push: Push) => Promise<PushReply>;
  /** Absent unless a probe has found the limit of the database. */
  readonly databaseLimit?: DatabaseLimit | undefined;
  /** Absent where clients have no WebSockets. */
  readonly sockets?: SocketPings;
}

/** A limit may be a fault that has passed, or that of an earlier plan. */
export interface DatabaseLimit {
  /** Whether the member may drop history and raise NOSPACE for it. */
  isConfirmed(): boolean;
  /** The member lacks room. If the evidence is old, it restarts and probes again. */
  retry(): void;
}

/** What the platform knows about the WebSockets of clients, also after a hibernation. */
export interface SocketPings {
  /** When the socket last sent `ping`, by the wall clock; 0: never; null: it is closed. */
  pingedMs(socketId: number): number | null;
}

/** What a member of a named cluster needs of the deployment around it. */
export interface NamedEnvironment {
  /** The cluster is a copy that does not have all keys yet. */
  readonly isIncomplete: boolean;
  /** Prepares the object of a member that is to be added. */
  addMember(added: FoundingMember): Promise<void>;
  readonly access: DeploymentAccess;
}

/** Checks credentials of the deployment. Both methods throw an EtcdError if they cannot tell. */
export interface DeploymentAccess {
  /** The identity of a token, as the gateway would determine it. */
  of(token: string, rules: LaterTokens, nowMs: number): Promise<Access>;
  /**
   * Whether a user of the deployment's own cluster may still use this one.
   * @param token null: the user counts, whatever has become of the token
   */
  isPermitted(sponsor: Sponsor, token: string | null): Promise<boolean>;
}
