import { create } from '@bufbuild/protobuf';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { LeaseRevokeRequestSchema } from '../../../shared/api/gen/rpc_pb.ts';
import { limits, requestTimeoutMs } from '../../../shared/config.ts';
import { inBackground } from '../../../shared/lib/background.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import type { MemberEnvironment, SocketPings } from '../environment.ts';
import type { Part } from '../part.ts';
import type { Node } from '../raft_node/node.ts';
import {
  decodeHeldRecord,
  encodeHeldRecord,
  type Hold,
  NO_SOCKET,
  nextAlarmMs,
  silentAtMs,
} from './held_record.ts';
import type { LeaseRenewer } from './lease_renewal.ts';

const NO_SOCKETS: SocketPings = { pingedMs: () => null };

/** The client's stream. */
export interface Holder {
  end(reason: EtcdError): void;
  /** Whether the client may still renew the lease. If not, the stream has ended. */
  mayRenew(): Promise<boolean>;
}

/**
 * The leases that the WebSockets of this member's clients hold. They are ordinary leases with a
 * long TTL. This member renews them for the client, and revokes one as soon as its socket closes or
 * sends no more pings. If the member is lost, the leader expires them.
 *
 * The platform responds to pings and notes their time, at no cost. So an idle cluster sleeps
 * between renewals, and an alarm in between only compares these times: see `nextAlarmMs`.
 */
export class HeldLeases implements Part {
  readonly tasks = {
    heldLeases: { nextMs: (isExact: boolean) => this.#nextMs(isExact), run: () => this.#run() },
  };
  readonly #environment: MemberEnvironment;
  readonly #node: Node;
  readonly #renewer: Pick<LeaseRenewer, 'renew'>;
  readonly #sockets: SocketPings;
  readonly #holds: Map<bigint, Hold>;
  readonly #holders = new Map<bigint, Holder>();
  /** The streams of an earlier instance have resumed by then, or were refused. */
  readonly #resumedMs: number;
  /** The leases with a renewal or a revocation in flight. */
  readonly #renewing = new Set<bigint>();
  readonly #revoking = new Set<bigint>();
  /** Whether the row is out of date, apart from the times of renewals. */
  #isChanged: boolean;

  constructor(environment: MemberEnvironment, node: Node, renewer: Pick<LeaseRenewer, 'renew'>) {
    this.#environment = environment;
    this.#node = node;
    this.#renewer = renewer;
    this.#sockets = environment.sockets ?? NO_SOCKETS;
    const { holds } = decodeHeldRecord(environment.disk.loadValue('heldLeases'));
    this.#holds = new Map(holds.map((hold) => [hold.id, hold]));
    this.#isChanged = holds.length > 0;
    this.#resumedMs = environment.wallClockMs() + this.#timeoutMs;
  }

  get count(): number {
    return this.#holds.size;
  }

  /** Holds a lease that has just been granted. @param expiresMs when the client's token ends */
  add(id: bigint, socketId: number, silenceMs: number, expiresMs: number | null): void {
    const grantedMs = Math.floor(this.#environment.wallClockMs());
    const untilMs = Math.min(Math.floor(expiresMs ?? Infinity), Number.MAX_SAFE_INTEGER);
    const renewalMs = grantedMs + limits.heldRenewalSilences * silenceMs;
    this.#holds.set(id, { id, socketId, grantedMs, silenceMs, untilMs, renewalMs });
    this.#changed();
  }

  /** Ends the stream when the socket no longer holds the lease, at once if that is so already. */
  listen(id: bigint, holder: Holder): void {
    if (this.#holds.get(id)?.socketId) this.#holders.set(id, holder);
    else holder.end(EtcdError.of('leaseNotFound'));
  }

  /** The stream has ended. A client whose token has ended is about to return with another one. */
  release(id: bigint, mayReturn = false): void {
    const hold = this.#holds.get(id);
    if (!hold?.socketId) return;
    const hasExpired = hold.untilMs <= this.#environment.wallClockMs();
    this.#end(hold, mayReturn || hasExpired ? limits.heldGraceMs : 0);
  }

  /** Also a socket that has closed during a hibernation, whose streams this instance never had. */
  socketClosed(socketId: number): void {
    for (const hold of this.#holds.values()) if (hold.socketId === socketId) this.release(hold.id);
  }

  /** Another client or the leader may end a lease. */
  applied({ command: { request }, error }: ApplyResult): void {
    if (error || this.#holds.size === 0) return;
    if (request.case === 'leaseRevoke') this.#forget(request.value.ID);
    if (request.case === 'leaseExpire') this.#forget(request.value.leaseId);
  }

  #run(): void {
    const nowMs = this.#environment.wallClockMs();
    const holds = [...this.#holds.values()];
    for (const hold of holds) this.#check(hold, nowMs);
    const held = holds.filter(({ id }) => this.#holders.has(id));
    // All together, so that they share the next wake as well.
    if (this.#renewing.size === 0 && held.some(({ renewalMs }) => renewalMs <= nowMs)) {
      for (const hold of held) inBackground(this.#renew(hold, nowMs));
    }
    if (this.#isChanged) this.#save(0);
  }

  #nextMs(isExact: boolean): number | null {
    if (!isExact) return this.#holds.size > 0 || this.#isChanged ? 0 : null;
    let atMs = Number.POSITIVE_INFINITY;
    for (const { socketId, untilMs, renewalMs } of this.#holds.values()) {
      atMs = Math.min(atMs, untilMs, socketId === NO_SOCKET ? untilMs : renewalMs);
    }
    return this.#holds.size === 0 ? null : atMs;
  }

  /** The cluster sleeps until this time. @returns the first alarm, which may only check sockets */
  firstAlarmMs(wakeAtMs: number): number {
    const holds = [...this.#holds.values()];
    if (holds.length > 0 || this.#isChanged) this.#save(holds.length > 0 ? wakeAtMs : 0);
    return nextAlarmMs({ wakeAtMs, holds }, this.#sockets);
  }

  resume(): void {
    if (this.#holds.size === 0) return;
    // The next alarm is a watchdog, which must start the member.
    this.#save(0);
    // The streams of an earlier instance resume first.
    this.#environment.defer(() => this.#node.guard(() => this.#run()));
  }

  #check(hold: Hold, nowMs: number): void {
    if (hold.socketId === NO_SOCKET) {
      if (hold.untilMs <= nowMs) this.#revoke(hold.id);
      return;
    }
    const silentMs = silentAtMs(hold, this.#sockets);
    if (silentMs !== null && silentMs <= nowMs) this.#end(hold, 0);
    else if (silentMs === null) this.#end(hold, limits.heldGraceMs);
    else if (hold.untilMs <= nowMs) this.#end(hold, limits.heldGraceMs, 'invalidAuthToken');
    else if (!this.#holders.has(hold.id) && this.#resumedMs <= nowMs) this.#end(hold, 0);
  }

  #end(hold: Hold, afterMs: number, reason?: 'invalidAuthToken'): void {
    hold.socketId = NO_SOCKET;
    hold.untilMs = Math.floor(this.#environment.wallClockMs()) + afterMs;
    this.#tell(hold.id, EtcdError.of(reason ?? 'leaseNotFound'));
    if (afterMs === 0) this.#revoke(hold.id);
    this.#changed();
  }

  /** After a failure, the next tick tries again. */
  async #renew(hold: Hold, nowMs: number): Promise<void> {
    this.#renewing.add(hold.id);
    const mayRenew = await this.#holders.get(hold.id)?.mayRenew();
    const ttl = mayRenew ? await this.#renewer.renew(hold.id, true).catch(() => null) : null;
    this.#renewing.delete(hold.id);
    if (ttl === 0n) this.#forget(hold.id);
    if (ttl) hold.renewalMs = Math.floor(nowMs) + limits.heldRenewalSilences * hold.silenceMs;
  }

  /** The client may have lost its permissions, so the member revokes the lease in its own name. */
  #revoke(ID: bigint): void {
    if (this.#revoking.has(ID)) return;
    this.#revoking.add(ID);
    const value = create(LeaseRevokeRequestSchema, { ID });
    this.#node.propose({ case: 'leaseRevoke', value }, this.#timeoutMs, ({ result }) => {
      this.#revoking.delete(ID);
      if (result && this.#node.machine.lease(ID) === null) this.#forget(ID);
    });
  }

  #forget(id: bigint): void {
    if (!this.#holds.delete(id)) return;
    this.#isChanged = true;
    this.#tell(id, EtcdError.of('leaseNotFound'));
  }

  #tell(id: bigint, reason: EtcdError): void {
    const holder = this.#holders.get(id);
    this.#holders.delete(id);
    holder?.end(reason);
  }

  /** A sleeping cluster wakes, so that it saves the row and sets the alarm again. */
  #changed(): void {
    this.#isChanged = true;
    this.#node.wake();
  }

  #save(wakeAtMs: number): void {
    const record = { wakeAtMs, holds: [...this.#holds.values()] };
    this.#environment.disk.saveValue('heldLeases', encodeHeldRecord(record));
    this.#isChanged = false;
  }

  get #timeoutMs(): number {
    return requestTimeoutMs(this.#environment.config.electionTimeoutMs);
  }
}
