import {
  type DescMessage,
  type DescMethod,
  fromBinary,
  type MessageShape,
  toBinary,
} from '@bufbuild/protobuf';
import type { CallContext } from '../../../shared/api/call.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import type { FrameBody, FrameReply } from '../../transport/frame.ts';
import { type Authentication, isOldRevision } from '../auth/authentication.ts';
import type { MemberEnvironment } from '../environment.ts';
import type { Node } from '../raft_node/node.ts';
import type { ResponseHeaders } from '../raft_node/response_headers.ts';
import { awaitElection } from '../raft_node/wake_election.ts';
import type { Consensus } from './consensus.ts';

/** How often a request is forwarded while the leader knows later changes of users. */
const ATTEMPTS_MAX = 3;

/**
 * Forwards requests that only the leader can serve, with the name of the authenticated user. The
 * leader serves them in peer_calls.ts.
 */
export class LeaderClient {
  readonly #environment: MemberEnvironment;
  readonly #node: Node;
  readonly #authentication: Authentication;
  readonly #consensus: Consensus;
  readonly #headers: ResponseHeaders;

  constructor(
    environment: MemberEnvironment,
    node: Node,
    authentication: Authentication,
    consensus: Consensus,
    headers: ResponseHeaders,
  ) {
    this.#environment = environment;
    this.#node = node;
    this.#authentication = authentication;
    this.#consensus = consensus;
    this.#headers = headers;
  }

  /** @throws EtcdError */
  async call<O extends DescMessage>(
    method: DescMethod & { output: O },
    request: MessageShape<DescMessage>,
    context: CallContext,
  ): Promise<MessageShape<O>> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#forward(method, request, context);
      } catch (error) {
        const again = isOldRevision(error) && this.#authentication.access.canRefresh(context);
        if (!again || attempt === ATTEMPTS_MAX) throw error;
        // The leader has applied changes of users that this member has not.
        await this.#consensus.linearizable(context);
      }
    }
  }

  /**
   * Like {@link call}, for a request that may be repeated. A stalled leader breaks no connection.
   * @returns null as soon as the member knows another leader, which may be the member itself
   */
  async ask<O extends DescMessage>(
    method: DescMethod & { output: O },
    request: MessageShape<DescMessage>,
    context: CallContext,
  ): Promise<MessageShape<O> | null> {
    const environment = this.#environment;
    const asked = this.#node.soft.leader;
    let cancel = () => {};
    const replaced = new Promise<null>((resolve) => {
      const check = (): void => {
        if ((this.#node.soft.leader ?? asked) !== asked) resolve(null);
        else cancel = environment.setTimer(check, environment.config.heartbeatIntervalMs);
      };
      check();
    });
    return Promise.race([this.call(method, request, context), replaced]).finally(() => cancel());
  }

  async #forward<O extends DescMessage>(
    method: DescMethod & { output: O },
    request: MessageShape<DescMessage>,
    context: CallContext,
  ): Promise<MessageShape<O>> {
    if (this.#node.wakeElectionMs > 0) await awaitElection(this.#node, context);
    const { links, identity } = this.#environment;
    const { username, subject, authRevision } = this.#authentication.access.caller(context);
    const { leader } = this.#node.soft;
    if (leader === null || leader === identity.memberId) throw EtcdError.of('noLeader');
    const body: FrameBody = {
      kind: 'call',
      path: `${method.parent.typeName}/${method.name}`,
      request: toBinary(method.input, request),
      caller: { username, authRevision: Number(authRevision), ...(subject && { subject }) },
    };
    const reply = await links.request(leader, body).catch((): FrameReply => {
      throw EtcdError.of(
        context.timeoutMs === null ? 'timeoutDueToConnectionLost' : 'deadlineExceeded',
      );
    });
    // The peer is starting, or it rejects this member. Either way it does not serve as the leader.
    if (reply.call === null) throw EtcdError.of('leaderChanged');
    const result = reply.call;
    if ('code' in result) throw EtcdError.reported(result.code, result.message, Code.internal);
    const response = fromBinary(method.output, result.response);
    // The client called this member, so the header must name it.
    const header = this.#headers.create(this.#node.machine.revision);
    return Object.assign(response, { header });
  }
}
