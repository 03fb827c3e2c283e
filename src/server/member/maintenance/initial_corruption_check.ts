import { messageOf } from '../../../shared/lib/error.ts';
import type { MemberId } from '../../raft/message.ts';
import { StateMachine } from '../../state/state_machine.ts';
import type { TableStore } from '../../state/store/table_store.ts';
import type { PeerTransport } from '../../transport/peer_transport.ts';
import type { MemberEnvironment } from '../environment.ts';
import { findDivergent } from './corruption_checker.ts';
import { requestChecksum } from './state_checksum.ts';
import { hashKeys } from './state_hash.ts';

const POLL_MS = 250;

/** A member that does not run yet. */
export interface StartingMember extends Pick<MemberEnvironment, 'log' | 'nextSlice'> {
  setTimer(callback: () => void, ms: number): void;
  readonly memberId: MemberId;
  readonly store: TableStore;
  readonly links: Pick<PeerTransport, 'request' | 'peerIds'>;
}

/**
 * ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK: before a member takes part, it compares a hash of its
 * keys at its own revision with every peer. Returns null if the member may start, otherwise the
 * reason.
 *
 * As in etcd, peers that do not respond, lag, or have compacted that revision are ignored. Unlike
 * in etcd, a member stays out only if a majority agrees on other keys: otherwise a damaged member
 * that starts first would keep all healthy ones out. Without a majority, the leader's next
 * comparison decides.
 */
export async function checkInitialHash(member: StartingMember): Promise<string | null> {
  const machine = new StateMachine(member.store);
  const { revision } = machine;
  const stateOwner = { machine, guard: <T>(work: () => T) => work() };
  const { hash } = await hashKeys(member, stateOwner, revision);
  const sums = new Map<MemberId, number | null>([[member.memberId, hash]]);
  for (const peer of member.links.peerIds) sums.set(peer, await hashOf(member, peer, revision));
  const accused = findDivergent(sums, sums.size);
  if (accused.length === 0) {
    member.log('info', `no member has other keys at revision ${revision}`);
    return null;
  }
  const shown = [...sums].map(([member, sum]) => `${member}: ${sum}`).join(', ');
  if (accused !== 'no majority' && accused.includes(member.memberId)) {
    return `checkInitialHashKV failed: the other members have other keys at revision ${revision} (${shown})`;
  }
  member.log('warn', `members have different keys at revision ${revision} (${shown})`);
  return null;
}

async function hashOf(
  member: StartingMember,
  peer: MemberId,
  revision: number,
): Promise<number | null> {
  try {
    for (;;) {
      const answer = await requestChecksum(member.links, peer, { index: 0, revision });
      if (!answer.pending || answer.behind) return answer.hash;
      await new Promise<void>((resolve) => member.setTimer(resolve, POLL_MS));
    }
  } catch (error) {
    member.log('warn', `${peer} is not compared: ${messageOf(error)}`);
    return null;
  }
}
