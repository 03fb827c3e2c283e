import { create } from '@bufbuild/protobuf';
import type { CallContext } from '../../api/call.ts';
import { EtcdError } from '../../api/error.ts';
import {
  Lease,
  type LeaseKeepAliveRequest,
  type LeaseKeepAliveRequestSchema,
  LeaseKeepAliveResponseSchema,
} from '../../api/gen/rpc_pb.ts';
import { limits } from '../../config.ts';
import type { RunningMember } from './running_member.ts';
import { type ResponseSink, type StreamRoute, type StreamSession, stream } from './service.ts';

/** etcd's LeaseKeepAlive: each request renews a lease, and the responses keep the order. */
export function leaseKeepAlive(member: RunningMember): StreamRoute {
  return stream(
    Lease.method.leaseKeepAlive,
    (sink, context) => new KeepAliveSession(member, sink, context),
  );
}

/** Forwards renewals at once, so that concurrent ones share a batch. */
class KeepAliveSession implements StreamSession<typeof LeaseKeepAliveRequestSchema> {
  readonly #member: RunningMember;
  readonly #sink: ResponseSink<typeof LeaseKeepAliveResponseSchema>;
  readonly #context: CallContext;
  /** Settles when all requests so far have a response. */
  #responded: Promise<void> = Promise.resolve();
  #open = 0;

  constructor(
    member: RunningMember,
    sink: ResponseSink<typeof LeaseKeepAliveResponseSchema>,
    context: CallContext,
  ) {
    this.#member = member;
    this.#sink = sink;
    this.#context = context;
  }

  receive({ ID }: LeaseKeepAliveRequest): void {
    if (this.#open >= limits.streamRequestsMax) throw EtcdError.of('tooManyRequests');
    const { authorizer } = this.#member.machine;
    authorizer.checkLeaseKeys(this.#member.caller(this.#context), ID, 'write');
    this.#open++;
    const renewed = this.#member.leaseRenewer.renew(ID);
    this.#responded = Promise.all([renewed, this.#responded]).then(([TTL]) => {
      this.#open--;
      const header = this.#member.header(this.#member.machine.revision);
      this.#sink.send(create(LeaseKeepAliveResponseSchema, { header, ID, TTL }));
    });
    this.#responded.catch((error) => this.#sink.end(toEtcdError(error)));
  }

  halfClosed(): void {
    this.#responded.then(() => this.#sink.end()).catch(() => {});
  }

  closed(): void {}
}

function toEtcdError(error: unknown): EtcdError {
  return error instanceof EtcdError ? error : EtcdError.of('internal');
}
