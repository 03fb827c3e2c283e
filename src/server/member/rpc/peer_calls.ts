import { fromBinary, toBinary } from '@bufbuild/protobuf';
import { ANONYMOUS } from '../../../shared/api/call.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { methodNamed } from '../../../shared/api/methods.ts';
import type { Frame, FrameReply } from '../../transport/frame.ts';
import { ROOM_PATH } from '../maintenance/quota.ts';
import { SHOWN_INDEX_PATH } from '../raft_node/early_reads.ts';
import type { Readiness } from '../raft_node/readiness.ts';
import type { Route } from '../requests/service.ts';
import type { RunningMember } from '../running_member.ts';
import { encodeStatus, STATUS_PATH } from './status.ts';

/** Requests that a member makes for many clients at once, after it has checked each of them. */
const OWN: ReadonlySet<string> = new Set(['edgetcd.Leader/RenewLeases']);

/** Serves the calls of other members: see leader_client.ts, and the comparison of checksums. */
export class PeerCalls {
  readonly #member: RunningMember;
  readonly #routes: ReadonlyMap<string, Route>;
  readonly #readiness: Pick<Readiness, 'isReady'>;

  constructor(
    member: RunningMember,
    routes: ReadonlyMap<string, Route>,
    readiness: Pick<Readiness, 'isReady'>,
  ) {
    this.#member = member;
    this.#routes = routes;
    this.#readiness = readiness;
  }

  /** Errors become part of the reply. */
  async serve(frame: Frame & { body: { kind: 'call' } }): Promise<FrameReply['call']> {
    const { path, request, caller } = frame.body;
    const { maintenance, lessor, authentication, earlyReads, quota } = this.#member;
    try {
      const served = maintenance.answerPeer(path, request);
      if (served) return { response: served };
      if (path === STATUS_PATH) return { response: encodeStatus(this.#member) };
      if (path === ROOM_PATH) return { response: quota.answerPeer(request) };
      if (path === SHOWN_INDEX_PATH)
        return { response: earlyReads.answerPeer(frame.sender.memberId, request) };
      const method = methodNamed(path);
      const isKnown = method?.forwarded || OWN.has(path);
      const route = isKnown ? this.#routes.get(path) : undefined;
      if (!route) throw EtcdError.of('internal');
      await this.#member.wake();
      const isLeading = lessor.leading && this.#readiness.isReady;
      if (!isLeading) throw EtcdError.of('leaderChanged');
      const { access } = authentication;
      const context = access.assertedByPeer(ANONYMOUS, caller);
      // Checked again, because the other member may not have applied the latest permissions.
      if (method) access.check(method.rule, context);
      const message = fromBinary(route.method.input, request);
      const response = await route.serve(message as never, context);
      return { response: toBinary(route.method.output, response) };
    } catch (error) {
      const { code, message } = error instanceof EtcdError ? error : EtcdError.of('internal');
      return { code, message };
    }
  }
}
