import type { CallContext } from '../../../shared/api/call.ts';
import type { CommandRequest } from '../../../shared/api/command.ts';
import { deadlineOf, hasDeadline } from '../../../shared/api/deadline.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { writesOf } from '../../../shared/api/txn_operations.ts';
import { limits } from '../../../shared/config.ts';
import type { MemberEnvironment } from '../environment.ts';
import type { Node } from '../raft_node/node.ts';

/**
 * Keeps guests from filling the store with leases, which need no permission. A guest has got a role
 * other than root from the deployment, without a login. A lease records no owner, so the share
 * counts all leases, and the rest is a reserve for root and for etcd's users.
 */
export class GuestLeases {
  readonly #environment: Pick<MemberEnvironment, 'wallClockMs'>;
  readonly #node: Pick<Node, 'machine'>;
  readonly #countMax: number;
  /** The leases that this member has admitted, and that are not in the state yet. */
  #pending = 0;

  constructor(environment: MemberEnvironment, node: Pick<Node, 'machine'>) {
    this.#environment = environment;
    this.#node = node;
    const { guestLeasePercent: percent, quotaBackendBytes } = environment.config;
    const capacity = Math.min(limits.leasesMax, quotaBackendBytes / limits.leaseBytes);
    this.#countMax = percent < 100 ? (capacity * percent) / 100 : Number.POSITIVE_INFINITY;
  }

  isGuest({ admission }: CallContext): boolean {
    return admission !== undefined && admission.role !== 'root';
  }

  /** How many leases the command may create. A deadline becomes one with a second key. */
  countIn(request: CommandRequest): number {
    if (request.case === 'leaseGrant') return 1;
    const { machine } = this.#node;
    const lastMs = machine.supports('deadlines') ? limits.deadlineMsMax : 0;
    return writesOf(request).filter((write) => {
      if (hasDeadline(write)) return deadlineOf(write, this.#environment.wallClockMs()) > lastMs;
      return 'lease' in write && write.lease !== 0n && machine.lease(write.lease) === null;
    }).length;
  }

  /** @returns the function to call when the write has ended @throws EtcdError beyond the share */
  reserve(count: number): () => void {
    const total = this.#node.machine.leaseCount + this.#pending + count;
    if (total > this.#countMax) throw EtcdError.of('tooManyGuestLeases');
    this.#pending += count;
    return () => {
      this.#pending -= count;
    };
  }
}
