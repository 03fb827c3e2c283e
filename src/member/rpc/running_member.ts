import { ANONYMOUS, type CallContext } from '../../api/call.ts';
import type { Caller } from '../../api/caller.ts';
import type { Command } from '../../api/gen/command_pb.ts';
import type { ResponseHeader } from '../../api/gen/rpc_pb.ts';
import type { StateMachine } from '../../state/state_machine.ts';
import type { WatchHub } from '../../watch/watch_hub.ts';
import { Authentication } from '../auth/authentication.ts';
import { Login } from '../auth/login.ts';
import type { MemberEnvironment } from '../environment.ts';
import { idToUint64 } from '../identity.ts';
import { HeldLeases } from '../lease/held_leases.ts';
import type { LeaseIds } from '../lease/lease_ids.ts';
import { LeaseRenewer } from '../lease/lease_renewal.ts';
import { Lessor } from '../lease/lessor.ts';
import { CompactionTask } from '../maintenance/compaction_task.ts';
import { LargeValuesTask } from '../maintenance/large_values_task.ts';
import { Maintenance } from '../maintenance/maintenance.ts';
import { Quota } from '../maintenance/quota.ts';
import { SpaceCompactor } from '../maintenance/space_compaction.ts';
import { ClusterMembership } from '../membership/cluster_membership.ts';
import { LeadershipTransfer } from '../membership/leadership_transfer.ts';
import { Consensus } from '../raft_node/consensus.ts';
import { LeaderClient } from '../raft_node/leader_client.ts';
import type { Node } from '../raft_node/node.ts';
import { QuorumCheck } from '../raft_node/quorum_check.ts';
import { RaftRequests } from '../raft_node/raft_requests.ts';
import { ResponseHeaders } from '../raft_node/response_headers.ts';
import { RequestLimit } from './request_limit.ts';
import type { ProgressNotifier } from './watch_progress.ts';
import { Watching } from './watching.ts';

/** The parts of a running member around its Raft node. The services use them. */
export class RunningMember {
  readonly environment: MemberEnvironment;
  readonly node: Node;
  readonly leaseIds: LeaseIds;
  readonly lessor: Lessor;
  readonly leaseRenewer: LeaseRenewer;
  readonly heldLeases: HeldLeases;
  readonly compaction: CompactionTask;
  readonly largeValues: LargeValuesTask;
  readonly maintenance: Maintenance;
  readonly quota: Quota;
  readonly spaceCompactor: SpaceCompactor | null;
  readonly membership: ClusterMembership;
  readonly leadershipTransfer: LeadershipTransfer;
  readonly authentication: Authentication;
  readonly login: Login;
  /** Writes and linearizable reads with callbacks, and below, with promises. */
  readonly requests: RaftRequests;
  readonly consensus: Consensus;
  readonly leaderClient: LeaderClient;
  readonly watching: Watching;
  readonly quorumCheck: QuorumCheck;
  /** Whatever serves a request of a client counts it here. Null: there is no limit. */
  readonly requestLimit: RequestLimit | null;
  readonly #headers: ResponseHeaders;

  constructor(environment: MemberEnvironment, leaseIds: LeaseIds, node: Node) {
    this.environment = environment;
    this.node = node;
    this.leaseIds = leaseIds;
    this.requestLimit = RequestLimit.of(environment);
    this.lessor = new Lessor(environment, node);
    this.compaction = new CompactionTask(environment, node);
    this.largeValues = new LargeValuesTask(environment, node);
    this.leadershipTransfer = new LeadershipTransfer(environment, node);
    this.maintenance = new Maintenance(environment, node);
    this.quota = new Quota(environment, node);
    this.spaceCompactor = SpaceCompactor.of(environment, node, this.compaction);
    this.membership = new ClusterMembership(environment, node);
    this.authentication = new Authentication(environment, node);
    this.requests = new RaftRequests(environment, node, this.authentication, this.quota);
    this.consensus = new Consensus(this.requests);
    this.login = new Login(environment, node, this.authentication, this.consensus);
    this.#headers = new ResponseHeaders(environment, node);
    this.watching = new Watching(environment, node, this.#headers);
    this.quorumCheck = new QuorumCheck(environment, node);
    this.leaderClient = new LeaderClient(
      environment,
      node,
      this.authentication,
      this.consensus,
      this.#headers,
    );
    this.leaseRenewer = new LeaseRenewer(
      environment,
      node,
      this.lessor,
      this.consensus,
      this.leaderClient,
    );
    this.heldLeases = new HeldLeases(environment, node, this.leaseRenewer);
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
   * Wakes the cluster if it sleeps, and returns when it has a leader: that of before may have been
   * evicted. Reads and writes do the same without this call. @throws EtcdError
   */
  async wake(): Promise<void> {
    if (this.node.isQuiescent) await this.consensus.linearizable(ANONYMOUS);
  }

  /** A response header, by default of the current state. */
  header(revision = this.machine.revision): ResponseHeader {
    return this.#headers.create(revision);
  }

  /** Replicates the command of a client. @returns its response, with a header @throws EtcdError */
  async commit<T = object>(
    request: Command['request'],
    context: CallContext,
  ): Promise<T & { header: ResponseHeader }> {
    const { response, revision } = await this.consensus.propose(request, context);
    return { ...(response as T), header: this.header(revision) };
  }
}
