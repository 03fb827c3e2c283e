import type { Message } from '@bufbuild/protobuf';
import type { CallContext } from '../../../shared/api/call.ts';
import type { EtcdError } from '../../../shared/api/errors/error.ts';
import type { Command } from '../../../shared/api/gen/command_pb.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import type { MembershipChange } from '../../state/member_commands.ts';
import type { MayPass } from '../raft_node/pending_reads.ts';
import type { ProposalOutcome } from '../raft_node/proposals.ts';
import type { RaftRequests, ReadKind, WriteResult } from './raft_requests.ts';

/** Writes and linearizable reads with promises, on top of the callbacks of {@link RaftRequests}. */
export class Consensus {
  readonly #requests: RaftRequests;

  constructor(requests: RaftRequests) {
    this.#requests = requests;
  }

  /** Replicates a command and applies it. @throws EtcdError */
  propose(request: Command['request'], context: CallContext): Promise<ApplyResult> {
    return new Promise((resolve, reject) => {
      this.#requests.propose(request, context, settling(resolve, reject));
    });
  }

  /** Like `propose`, under the idempotency key of the call: see {@link RaftRequests.write}. */
  write(request: Command['request'], sent: Message, context: CallContext): Promise<WriteResult> {
    return new Promise((resolve, reject) => {
      this.#requests.write(request, sent, context, settling(resolve, reject));
    });
  }

  /** Like `propose`, but for commands of the member itself, which need no permission. */
  proposeOwn(request: Command['request'], context: CallContext): Promise<ApplyResult> {
    return new Promise((resolve, reject) => {
      this.#requests.proposeOwn(request, context, settling(resolve, reject));
    });
  }

  /** Proposes a membership change as the leader. @throws EtcdError */
  reconfigure(request: MembershipChange, context: CallContext): Promise<ApplyResult> {
    return new Promise((resolve, reject) => {
      this.#requests.reconfigure(request, context, settling(resolve, reject));
    });
  }

  /** On return the local state contains every write completed before the call. @throws EtcdError */
  linearizable(
    context: CallContext,
    kind?: ReadKind,
    mayStayAsleep = false,
    mayPass?: MayPass,
  ): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#requests.readBarrier(
        context,
        (error) => (error ? reject(error) : resolve()),
        kind,
        mayStayAsleep,
        mayPass,
      );
    });
  }
}

/** Settles a promise with the outcome of a proposal. */
function settling<T>(resolve: (result: T) => void, reject: (error: EtcdError) => void) {
  return (outcome: ProposalOutcome<T>) =>
    outcome.error ? reject(outcome.error) : resolve(outcome.result);
}
