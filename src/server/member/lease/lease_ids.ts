import { intBetween } from '../../../shared/lib/prng.ts';
import type { StateMachine } from '../../state/state_machine.ts';
import type { MemberEnvironment } from '../environment.ts';

/** Chooses the ids of leases for clients that do not name one. */
export class LeaseIds {
  readonly #environment: MemberEnvironment;
  /** The high bits of new ids, so that they differ from those of other members and instances. */
  readonly #instance: bigint;
  #lastDrawn = 0n;

  constructor(environment: MemberEnvironment) {
    this.#environment = environment;
    this.#instance = BigInt(intBetween(environment.prng, 1, 2 ** 15 - 1));
  }

  /**
   * An unused, positive 63-bit id: 15 bits for this instance, 40 for the milliseconds and 8 for a
   * counter. As in etcd, later ids of an instance are larger, so that the keys of locks, which end
   * in the id, sort in the order of their leases.
   */
  next(machine: StateMachine): bigint {
    const nowMs = BigInt(Math.floor(this.#environment.nowMs()));
    const now = BigInt.asUintN(40, nowMs) << 8n;
    this.#lastDrawn = now > this.#lastDrawn ? now : this.#lastDrawn + 1n;
    const id = (this.#instance << 48n) | BigInt.asUintN(48, this.#lastDrawn);
    const isTaken = machine.lease(id) !== null || machine.deadlines.get(id) !== null;
    return isTaken ? this.next(machine) : id;
  }
}
