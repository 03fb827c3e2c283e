import type { MemberState } from '../../api/member_state.ts';
import type { Dispatcher } from '../rpc/dispatch.ts';
import type { EtcdServer } from './etcd_server.ts';

/** Whether the member serves clients; otherwise `reason` tells the operator why not. */
export type MemberStatus = CatchingUp | SettledStatus;

/** The member takes part in consensus, but may not serve clients yet: see readiness.ts. */
export interface CatchingUp {
  readonly kind: 'catchingUp';
  readonly server: EtcdServer;
}

export type SettledStatus =
  | { readonly kind: 'starting'; readonly reason: string }
  | { readonly kind: 'running'; readonly server: EtcdServer; readonly dispatcher: Dispatcher }
  /** The object belongs to no cluster yet, or to none any more. */
  | { readonly kind: 'absent'; readonly reason: string }
  /** The member may not take part in the cluster, and only an operator can help. */
  | { readonly kind: 'failed'; readonly reason: string; readonly isRemoved: boolean }
  /** The member was removed, but its peers may still need its vote. */
  | { readonly kind: 'removed'; readonly reason: string; readonly server: EtcdServer };

/** What a member that does not serve reports to programs, such as its supervisor. */
export function stateOf(status: MemberStatus): MemberState {
  if (status.kind === 'failed') return status.isRemoved ? 'removed' : 'failed';
  return status.kind === 'removed' ? 'removed' : 'starting';
}
