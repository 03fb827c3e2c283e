import { rfc3339 } from '../../../shared/api/v2/v2_event.ts';
import type { RunningMember } from '../../member/running_member.ts';
import type { Role, SoftState } from '../../raft/ready.ts';
import type { StoreStats } from './store_stats.ts';
import { message, type V2Answer, v2Id, v2Json } from './v2_reply.ts';

const STATES: Readonly<Record<Role, string>> = {
  leader: 'StateLeader',
  follower: 'StateFollower',
  candidate: 'StateCandidate',
  preCandidate: 'StatePreCandidate',
};

/** /v2/stats/self, /v2/stats/leader and /v2/stats/store. */
export class V2Stats {
  readonly #member: RunningMember;
  readonly #store: StoreStats;
  readonly #watchers: () => number;
  readonly #startMs: number;
  #leader: string | null = null;
  #leaderSinceMs = 0;

  constructor(member: RunningMember, store: StoreStats, watchers: () => number) {
    this.#member = member;
    this.#store = store;
    this.#watchers = watchers;
    this.#startMs = member.environment.wallClockMs();
  }

  softStateChanged({ leader }: SoftState): void {
    if (leader === this.#leader) return;
    this.#leader = leader;
    this.#leaderSinceMs = this.#member.environment.wallClockMs();
  }

  serve(of: 'self' | 'leader' | 'store'): V2Answer {
    if (of === 'store') return v2Json(200, {}, this.#store.encode(this.#watchers()));
    return of === 'self' ? v2Json(200, {}, this.#self()) : this.#leaderStats();
  }

  #self(): string {
    const { node, environment } = this.#member;
    const { identity, config, peerStats } = environment;
    const leader = this.#leader === null ? '' : v2Id(this.#leader);
    return JSON.stringify({
      name: config.name,
      id: v2Id(identity.memberId),
      state: STATES[node.soft.role],
      startTime: rfc3339(this.#startMs),
      leaderInfo: {
        leader,
        uptime: goDuration(environment.wallClockMs() - this.#leaderSinceMs),
        startTime: rfc3339(this.#leaderSinceMs),
      },
      recvAppendRequestCnt: peerStats.receivedCount,
      sendAppendRequestCnt: peerStats.sentCount,
    });
  }

  #leaderStats(): V2Answer {
    const { node, environment } = this.#member;
    const { identity, peerStats } = environment;
    if (node.soft.role !== 'leader') return message(403, 'not current leader', {});
    const { voters, learners } = node.status.raft.confState;
    const others = [...voters, ...learners].filter((id) => id !== identity.memberId);
    const followers = others.map((id) => [v2Id(id), peerStats.shown(id)] as const);
    const shown = { leader: v2Id(identity.memberId), followers: Object.fromEntries(followers) };
    return v2Json(200, {}, JSON.stringify(shown));
  }
}

/** Formats a duration like Go's time.Duration: `1h2m3.5s`. */
function goDuration(ms: number): string {
  const seconds = Math.max(0, ms) / 1000;
  const hours = Math.floor(seconds / 3600);
  const minutes = Math.floor((seconds % 3600) / 60);
  const rest = `${Number((seconds % 60).toFixed(3))}s`;
  if (hours > 0) return `${hours}h${minutes}m${rest}`;
  return minutes > 0 ? `${minutes}m${rest}` : rest;
}
