import type { CallContext } from '../../api/call.ts';
import { Code, EtcdError } from '../../api/error.ts';
import { Presence } from '../../api/gen/presence_pb.ts';
import type {
  LeaseGrantRequest,
  LeaseGrantRequestSchema,
  LeaseGrantResponseSchema,
} from '../../api/gen/rpc_pb.ts';
import { limits } from '../../config.ts';
import { grantLease } from './lease_service.ts';
import type { RunningMember } from './running_member.ts';
import { type ResponseSink, type StreamRoute, type StreamSession, stream } from './service.ts';

type Sink = ResponseSink<typeof LeaseGrantResponseSchema>;

/** Grants a lease that lives as long as the stream: see lease/held_leases.ts. */
export function leaseHold(member: RunningMember): StreamRoute {
  return stream(
    Presence.method.hold,
    (sink, context) => new HoldSession(member, sink, context),
    (id, sink, context) => new HoldSession(member, sink, context).listen(BigInt(id as string)),
  );
}

class HoldSession implements StreamSession<typeof LeaseGrantRequestSchema> {
  readonly #member: RunningMember;
  readonly #sink: Sink;
  readonly #context: CallContext;
  #id: bigint | null = null;
  #hasRequest = false;
  #isClosed = false;

  constructor(member: RunningMember, sink: Sink, context: CallContext) {
    this.#member = member;
    this.#sink = sink;
    this.#context = context;
  }

  receive(request: LeaseGrantRequest): void {
    if (this.#hasRequest) return;
    this.#hasRequest = true;
    this.#grant(request).catch((error: unknown) => {
      this.#sink.end(error instanceof EtcdError ? error : EtcdError.of('internal'));
    });
  }

  listen(id: bigint): this {
    this.#id = id;
    this.#hasRequest = true;
    this.#member.heldLeases.listen(id, (reason) => this.#sink.end(reason));
    return this;
  }

  halfClosed(): void {}

  closed(): void {
    this.#isClosed = true;
    if (this.#id !== null) this.#member.heldLeases.release(this.#id);
  }

  save(): string | null {
    return this.#id === null ? null : String(this.#id);
  }

  async #grant({ ID, TTL }: LeaseGrantRequest): Promise<void> {
    const { heldLeases } = this.#member;
    const { socketId, admission } = this.#context;
    if (socketId === undefined) {
      const way = 'call it by a WebSocket, or use /v3/lease/grant and /v3/lease/keepalive';
      throw new EtcdError(Code.unimplemented, `edgetcd: a request cannot hold a lease: ${way}`);
    }
    // The member revokes the lease without a permission, so it must never be another one.
    if (ID !== 0n) {
      throw new EtcdError(Code.invalidArgument, 'edgetcd: a held lease gets a new ID: omit it');
    }
    if (TTL > limits.heldSilenceSecondsMax) throw EtcdError.of('leaseTtlTooLarge');
    if (heldLeases.count >= limits.heldLeasesMax) throw EtcdError.of('tooManyRequests');
    const seconds = Math.max(Number(TTL), limits.heldSilenceSecondsMin);
    const leaseTtl = BigInt(seconds * limits.heldTtlSilences);
    // An idempotency key could name an earlier lease as well.
    const unkeyed = { ...this.#context, idempotency: undefined };
    const granted = await grantLease(this.#member, 0n, leaseTtl, unkeyed);
    heldLeases.add(granted.ID, socketId, 1_000 * seconds, admission?.expiresMs ?? null);
    if (this.#isClosed) return heldLeases.release(granted.ID);
    this.listen(granted.ID);
    this.#sink.send({ ...granted, TTL: BigInt(seconds) });
  }
}
