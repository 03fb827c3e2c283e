import type { CallContext } from '../../shared/api/call.ts';
import type { Command } from '../../shared/api/gen/command_pb.ts';
import type { ResponseHeader } from '../../shared/api/gen/rpc_pb.ts';
import { Authentication } from './auth/authentication.ts';
import type { MemberEnvironment } from './environment.ts';
import { HeldLeases } from './lease/held_leases.ts';
import type { LeaseIds } from './lease/lease_ids.ts';
import { LeaseRenewer } from './lease/lease_renewal.ts';
import { Lessor } from './lease/lessor.ts';
import { Maintenance } from './maintenance/maintenance.ts';
import { Quota } from './maintenance/quota.ts';
import { SpaceCompactor } from './maintenance/space_compaction.ts';
import { ClusterMembership } from './membership/cluster_membership.ts';
import { LeadershipTransfer } from './membership/leadership_transfer.ts';
import type { Part } from './part.ts';
import { EarlyReads } from './raft_node/early_reads.ts';
import { KeyExpirer } from './raft_node/key_expirer.ts';
import type { Node } from './raft_node/node.ts';
import { QuorumCheck } from './raft_node/quorum_check.ts';
import { SealKeeper } from './read_lease/seal_keeper.ts';
import { Consensus } from './requests/consensus.ts';
import { EarlierRevisions } from './requests/earlier_revisions.ts';
import { LeaderClient } from './requests/leader_client.ts';
import { Login } from './requests/login.ts';
import { RaceLosers } from './requests/race_losers.ts';
import { RaftRequests } from './requests/raft_requests.ts';
import { StateReader } from './state_reader.ts';

/** The parts of a running member around its Raft node. The services use them. */
export class RunningMember extends StateReader {
  declare readonly environment: MemberEnvironment;
  declare readonly node: Node;
  override readonly earlyReads: EarlyReads;
  readonly leaseIds: LeaseIds;
  readonly lessor: Lessor;
  readonly leaseRenewer: LeaseRenewer;
  readonly heldLeases: HeldLeases;
  readonly maintenance: Maintenance;
  readonly quota: Quota;
  readonly sealKeeper: SealKeeper;
  readonly keyExpirer: KeyExpirer;
  readonly spaceCompactor: SpaceCompactor | null;
  readonly membership: ClusterMembership;
  readonly leadershipTransfer: LeadershipTransfer;
  readonly authentication: Authentication;
  readonly login: Login;
  /** Writes and linearizable reads with callbacks, and below, with promises. */
  readonly requests: RaftRequests;
  readonly consensus: Consensus;
  readonly leaderClient: LeaderClient;
  readonly quorumCheck: QuorumCheck;
  readonly earlierRevisions: EarlierRevisions;
  readonly raceLosers: RaceLosers;

  constructor(environment: MemberEnvironment, leaseIds: LeaseIds, node: Node) {
    super(environment, node);
    this.leaseIds = leaseIds;
    this.earlyReads = new EarlyReads(environment, node);
    this.earlierRevisions = new EarlierRevisions(environment, node);
    this.raceLosers = new RaceLosers(environment, node);
    this.lessor = new Lessor(environment, node);
    this.leadershipTransfer = new LeadershipTransfer(environment, node);
    this.maintenance = new Maintenance(environment, node);
    this.keyExpirer = new KeyExpirer(environment, node);
    this.quota = new Quota(environment, node, this.compaction, this.keyExpirer);
    this.spaceCompactor = SpaceCompactor.of(environment, node, this.compaction);
    this.membership = new ClusterMembership(environment, node);
    this.authentication = new Authentication(environment, node);
    this.sealKeeper = new SealKeeper(environment, node);
    this.requests = new RaftRequests(
      environment,
      node,
      this.authentication,
      this.quota,
      this.sealKeeper,
      this.keyExpirer,
    );
    this.consensus = new Consensus(this.requests);
    this.login = new Login(environment, node, this.authentication, this.consensus);
    this.quorumCheck = new QuorumCheck(environment, node);
    this.leaderClient = new LeaderClient(
      environment,
      node,
      this.authentication,
      this.consensus,
      this.headers,
    );
    this.leaseRenewer = new LeaseRenewer(
      environment,
      node,
      this.lessor,
      this.consensus,
      this.leaderClient,
      this.earlyReads,
    );
    this.heldLeases = new HeldLeases(environment, node, this.leaseRenewer);
  }

  protected override get parts(): Part[] {
    return [
      ...[this.lessor, this.heldLeases, ...super.parts, this.sealKeeper, this.earlierRevisions],
      ...[this.authentication.leaderTasks, ...this.maintenance.parts, this.quota],
      ...(this.spaceCompactor ? [this.spaceCompactor] : []),
      ...[this.membership, this.leadershipTransfer, this.quorumCheck, this.earlyReads],
      this.raceLosers,
    ];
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
