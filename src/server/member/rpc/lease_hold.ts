import type { Caller } from '../../../shared/api/auth/caller.ts';
import type { CallContext } from '../../../shared/api/call.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { Presence } from '../../../shared/api/gen/presence_pb.ts';
import type {
  LeaseGrantRequest,
  LeaseGrantRequestSchema,
  LeaseGrantResponseSchema,
} from '../../../shared/api/gen/rpc_pb.ts';
import { limits } from '../../../shared/config.ts';
import {
  type ResponseSink,
  type StreamRoute,
  type StreamSession,
  stream,
} from '../requests/service.ts';
import type { RunningMember } from '../running_member.ts';
import { grantLease } from './lease_service.ts';

type Sink = ResponseSink<typeof LeaseGrantResponseSchema>;

/** The lease and its user. As for a watch, only the user's permissions count after the start. */
interface Held extends Pick<Caller, 'username' | 'subject'> {
  readonly id: string;
}

/** Grants a lease that lives as long as the stream: see lease/held_leases.ts. */
export function leaseHold(member: RunningMember): StreamRoute {
  return stream(
    Presence.method.hold,
    (sink, context) => new HoldSession(member, sink, context),
    (held, sink, context) => new HoldSession(member, sink, context).listen(held as Held),
  );
}

class HoldSession implements StreamSession<typeof LeaseGrantRequestSchema> {
  readonly #member: RunningMember;
  readonly #sink: Sink;
  readonly #context: CallContext;
  #held: Held | null = null;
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
    this.#grant(request).catch((error: unknown) => this.#fail(error));
  }

  listen(held: Held): this {
    this.#held = held;
    this.#hasRequest = true;
    this.#member.heldLeases.listen(BigInt(held.id), {
      end: (reason) => this.#sink.end(reason),
      mayRenew: () => this.#mayRenew(held),
    });
    return this;
  }

  halfClosed(): void {}

  closed(code?: Code): void {
    this.#isClosed = true;
    if (this.#held === null) return;
    // A client connects again after these codes, so its keys stay for a moment.
    const mayReturn = code === Code.unavailable || code === Code.unauthenticated;
    this.#member.heldLeases.release(BigInt(this.#held.id), mayReturn);
  }

  save(): Held | null {
    return this.#held;
  }

  /** The checks of a keepalive that the client would send itself. */
  async #mayRenew({ id, username, subject }: Held): Promise<boolean> {
    try {
      await this.#member.authentication.access.admissions.confirm(this.#context, true);
      const { auth, authorizer } = this.#member.machine;
      const caller = { username, subject, authRevision: BigInt(auth.revision), internal: false };
      authorizer.checkLeaseKeys(caller, BigInt(id), 'write');
      return true;
    } catch (error) {
      this.#fail(error);
      return false;
    }
  }

  #fail(error: unknown): void {
    this.#sink.end(error instanceof EtcdError ? error : EtcdError.of('internal'));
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
    if (heldLeases.count >= limits.heldLeasesMax) throw EtcdError.of('tooManyHeldLeases');
    const seconds = Math.max(Number(TTL), limits.heldSilenceSecondsMin);
    const leaseTtl = BigInt(seconds * limits.heldTtlSilences);
    const { username, subject } = this.#member.caller(this.#context);
    // An idempotency key could name an earlier lease as well.
    const unkeyed = { ...this.#context, idempotency: undefined };
    const granted = await grantLease(this.#member, 0n, leaseTtl, unkeyed);
    heldLeases.add(granted.ID, socketId, 1_000 * seconds, admission?.expiresMs ?? null);
    if (this.#isClosed) return heldLeases.release(granted.ID);
    this.listen({ id: String(granted.ID), username, subject });
    this.#sink.send({ ...granted, TTL: BigInt(seconds) });
  }
}
