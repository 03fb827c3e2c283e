import {
  type DescMessage,
  type DescMethod,
  fromBinary,
  type MessageShape,
  toBinary,
} from '@bufbuild/protobuf';
import type { CallContext } from '../../../shared/api/call.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { peerLinkLimits } from '../../../shared/config/peer_link.ts';
import { requestTimeoutMs } from '../../../shared/config.ts';
import { raceTimer } from '../../../shared/lib/race.ts';
import type { MemberId } from '../../raft/message.ts';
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
 * How long a member waits for the leader's response. `request`: for the time of the client's
 * request. `link`: for about an election timeout, which suits a caller that then asks again.
 */
type Wait = 'request' | 'link';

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
    wait: Wait = 'request',
  ): Promise<MessageShape<O>> {
    const { config } = this.#environment;
    const timeMs = context.timeoutMs ?? requestTimeoutMs(config.electionTimeoutMs);
    const endMs = this.#environment.nowMs() + Math.min(timeMs, peerLinkLimits.forwardedCallMsMax);
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#forward(method, request, context, wait === 'request' ? endMs : null);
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
    wait: Wait = 'request',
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
    const told = this.call(method, request, context, wait);
    return Promise.race([told, replaced]).finally(() => cancel());
  }

  async #forward<O extends DescMessage>(
    method: DescMethod & { output: O },
    request: MessageShape<DescMessage>,
    context: CallContext,
    endMs: number | null,
  ): Promise<MessageShape<O>> {
    if (this.#node.wakeElectionMs > 0) await awaitElection(this.#node, context);
    const { identity } = this.#environment;
    const { username, subject, authRevision } = this.#authentication.access.caller(context);
    const { leader } = this.#node.soft;
    if (leader === null || leader === identity.memberId) throw EtcdError.of('noLeader');
    const body: FrameBody = {
      kind: 'call',
      path: `${method.parent.typeName}/${method.name}`,
      request: toBinary(method.input, request),
      caller: { username, authRevision: Number(authRevision), ...(subject && { subject }) },
    };
    const reply = await this.#exchange(leader, body, context, endMs);
    // The peer is starting, or it rejects this member. Either way it does not serve as the leader.
    if (reply.call === null) throw EtcdError.of('leaderChanged');
    const result = reply.call;
    if ('code' in result) throw EtcdError.reported(result.code, result.message, Code.internal);
    const response = fromBinary(method.output, result.response);
    // The client called this member, so the header must name it.
    const header = this.#headers.create(this.#node.machine.revision);
    return Object.assign(response, { header });
  }

  /** @param endMs null for the timeout of the link @throws EtcdError, with an unknown outcome */
  #exchange(
    leader: MemberId,
    body: FrameBody,
    { timeoutMs }: CallContext,
    endMs: number | null,
  ): Promise<FrameReply> {
    const environment = this.#environment;
    const late = (): Promise<never> => {
      const isClients = timeoutMs !== null && timeoutMs <= peerLinkLimits.forwardedCallMsMax;
      return Promise.reject(EtcdError.of(isClients ? 'deadlineExceeded' : 'timeout'));
    };
    const waitMs = endMs === null ? 0 : Math.max(1, endMs - environment.nowMs());
    const reply = environment.links.request(leader, body, waitMs).catch(() => {
      if (endMs !== null && environment.nowMs() >= endMs) return late();
      throw EtcdError.of('timeoutDueToConnectionLost');
    });
    return endMs === null ? reply : raceTimer(environment, waitMs, reply, late);
  }
}
