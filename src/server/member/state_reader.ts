import type { Caller } from '../../shared/api/auth/caller.ts';
import { ANONYMOUS, type CallContext } from '../../shared/api/call.ts';
import type { EtcdError } from '../../shared/api/errors/error.ts';
import type { Source } from '../../shared/api/freshness.ts';
import type { ResponseHeader } from '../../shared/api/gen/rpc_pb.ts';
import type { KeyRequest } from '../state/deadlines/overdue.ts';
import type { StateMachine } from '../state/state_machine.ts';
import type { WatchHub } from '../watch/watch_hub.ts';
import type { Authentication } from './auth/authentication.ts';
import { idToUint64 } from './identity.ts';
import { CompactionTask } from './maintenance/compaction_task.ts';
import { LargeValuesTask } from './maintenance/large_values_task.ts';
import type { ClusterMembership } from './membership/cluster_membership.ts';
import type { Part } from './part.ts';
import type { EarlyReads } from './raft_node/early_reads.ts';
import { deadlineClockMs, isExpiryStopped, type KeyExpirer } from './raft_node/key_expirer.ts';
import type { QuorumCheck } from './raft_node/quorum_check.ts';
import type { ReaderEnvironment, ReaderNode } from './raft_node/reader_node.ts';
import { ResponseHeaders } from './raft_node/response_headers.ts';
import { awaitElection, hasLostLeader } from './raft_node/wake_election.ts';
import type { SealKeeper } from './read_lease/seal_keeper.ts';
import { CopyReads } from './reads/copy_reads.ts';
import { LongReads } from './reads/long_reads.ts';
import type { ProgressNotifier } from './reads/watch_progress.ts';
import { Watching } from './reads/watching.ts';
import type { RaftRequests } from './requests/raft_requests.ts';
import { RequestLimit } from './requests/request_limit.ts';

/** The parts that serve reads and watches from a copy of the state, at a member or a replica. */
export abstract class StateReader {
  readonly environment: ReaderEnvironment;
  readonly node: ReaderNode;
  readonly compaction: CompactionTask;
  readonly largeValues: LargeValuesTask;
  readonly watching: Watching;
  readonly longReads: LongReads;
  readonly copyReads: CopyReads;
  /** What responses name as their source. */
  readonly source: Source = 'member';
  /** Whatever serves a request of a client counts it here. Null: there is no limit. */
  readonly requestLimit: RequestLimit | null;
  /** Null at a replica, which sends its readers to a member during a long entry. */
  readonly earlyReads: EarlyReads | null = null;
  /** Keepalives and releases count apart. */
  readonly urgentLimit: RequestLimit | null;
  abstract readonly authentication: Pick<Authentication, 'access'>;
  abstract readonly requests: Pick<RaftRequests, 'readBarrier'> &
    Partial<Pick<RaftRequests, 'recall'>>;
  /** A replica passes the wish for a read lease on to a member. */
  abstract readonly sealKeeper: Pick<SealKeeper, 'leaseWanted'>;
  /** A replica cannot delete keys, and leaves a read that meets an overdue one to a member. */
  abstract readonly keyExpirer: Pick<KeyExpirer, 'beforeRead'>;
  abstract readonly membership: Pick<ClusterMembership, 'leaderName' | 'isLearner' | 'memberHints'>;
  /** Null at a replica, which does not notice when the cluster loses its leader. */
  abstract readonly quorumCheck: QuorumCheck | null;
  protected readonly headers: ResponseHeaders;

  constructor(environment: ReaderEnvironment, node: ReaderNode) {
    this.environment = environment;
    this.node = node;
    this.requestLimit = RequestLimit.of(environment);
    this.urgentLimit = RequestLimit.of(environment);
    this.compaction = new CompactionTask(environment, node);
    this.largeValues = new LargeValuesTask(environment, node);
    this.headers = new ResponseHeaders(environment, node);
    this.longReads = new LongReads(environment, node);
    this.copyReads = new CopyReads(this);
    this.watching = new Watching(environment, node, this.headers);
  }

  /** In the order in which they get the events of the node. */
  protected get parts(): Part[] {
    return [this.watching, this.watchStreams, this.compaction, this.largeValues];
  }

  /** The current state. An installed snapshot replaces it. */
  get machine(): StateMachine {
    return this.node.machine;
  }

  /** All watches at this member: those of clients, and those of the services themselves. */
  get watches(): WatchHub {
    return this.watching.hub;
  }

  get watchStreams(): ProgressNotifier {
    return this.watching.streams;
  }

  get hasLostLeader(): boolean {
    return hasLostLeader(this.node);
  }

  get leaderName(): string | null {
    return this.membership.leaderName;
  }

  /** The identity in the responses of a session, and the leader. */
  get sessionIdentity(): { clusterId: bigint; memberId: bigint; leaderId: bigint } {
    const { clusterId, memberId } = this.header();
    const { leader } = this.node.soft;
    return { clusterId, memberId, leaderId: leader === null ? 0n : idToUint64(leader) };
  }

  /**
   * The caller whose permissions a read needs, as of the current state. A service must call this
   * after its last wait, right before the read. @throws EtcdError if the token is no longer valid
   */
  caller(context: CallContext): Caller {
    return this.authentication.access.caller(context);
  }

  /**
   * Calls back when the state has every write that completed before the call, and no overdue key
   * that the read would meet. @throws EtcdError
   */
  beforeRead(
    request: KeyRequest,
    context: CallContext,
    done: (late: EtcdError | null) => void,
  ): void {
    const confirmed = (late: EtcdError | null) =>
      late ? done(late) : this.keyExpirer.beforeRead(request, context.timeoutMs, done);
    const floor = context.freshness?.minRevision?.revision ?? 0;
    const mayPass = this.earlyReads?.read(
      () => floor <= this.machine.revision && this.machine.isBesideEntry(request),
    );
    this.requests.readBarrier(context, confirmed, 'read', true, mayPass);
  }

  /** {@link beforeRead} as a promise. @throws EtcdError */
  readable(request: KeyRequest, context: CallContext): Promise<void> {
    return new Promise((resolve, reject) => {
      this.beforeRead(request, context, (late) => (late ? reject(late) : resolve()));
    });
  }

  /** Whether a read may meet an overdue key now. */
  meetsOverdue(request: KeyRequest): boolean {
    const { machine, environment } = this;
    // The deadline of a key that the read would still see may be gone.
    if (machine.isTorn && !machine.isBesideEntry(request)) return true;
    if (machine.deadlines.count === 0 || isExpiryStopped(machine)) return false;
    const first = machine.reads.overdueForRead(request, deadlineClockMs(environment)).next();
    return !first.done || first.value.length > 0;
  }

  /**
   * Wakes the cluster if it sleeps, and returns when it has a leader: that of before may have been
   * evicted. Writes do the same without this call. @throws EtcdError
   */
  async wake(): Promise<void> {
    if (!this.node.isQuiescent) return awaitElection(this.node, ANONYMOUS);
    await new Promise<void>((resolve, reject) => {
      this.requests.readBarrier(ANONYMOUS, (error) => (error ? reject(error) : resolve()));
    });
  }

  /** A response header, by default of the current state. */
  header(revision = this.machine.revision): ResponseHeader {
    return this.headers.create(revision);
  }
}
