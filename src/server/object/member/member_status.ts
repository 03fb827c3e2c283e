import type { MemberState } from '../../../shared/api/member_state.ts';
import type { MemberHint } from '../../../shared/api/placement/member_hint.ts';
import type { EtcdServer } from '../../member/etcd_server.ts';
import type { CallBatches } from '../../member/rpc/call_batches.ts';
import type { Dispatcher } from '../../member/rpc/dispatch.ts';

/** Whether the member serves clients; otherwise `reason` tells the operator why not. */
export type MemberStatus = CatchingUp | SettledStatus;

/** The member takes part in consensus, but may not serve clients yet: see readiness.ts. */
export interface CatchingUp {
  readonly kind: 'catchingUp';
  readonly server: EtcdServer;
}

interface Refusing {
  readonly reason: string;
  /** Where the gateway should go instead of a member that is removed, or will be in a moment. */
  readonly members?: readonly MemberHint[] | undefined;
}

export type SettledStatus =
  | ({ readonly kind: 'starting' } & Refusing)
  | {
      readonly kind: 'running';
      readonly server: EtcdServer;
      readonly dispatcher: Dispatcher;
      readonly batches: CallBatches;
    }
  /** The object belongs to no cluster yet, or to none any more. */
  | ({ readonly kind: 'absent' } & Refusing)
  /** The member may not take part in the cluster, and only an operator can help. */
  | ({ readonly kind: 'failed'; readonly isRemoved: boolean } & Refusing)
  /** The member was removed, but its peers may still need its vote. */
  | ({ readonly kind: 'removed'; readonly server: EtcdServer } & Refusing);

/** What a member that does not serve reports to programs, such as its supervisor. */
export function stateOf(status: MemberStatus): MemberState {
  if (status.kind === 'failed') return status.isRemoved ? 'removed' : 'failed';
  return status.kind === 'removed' ? 'removed' : 'starting';
}
