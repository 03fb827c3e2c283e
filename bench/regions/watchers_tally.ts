/** What the benchmark of watchers and its Worker tell each other. */

/** POST adds an {@link Audience}, and GET returns the {@link Tally}. */
export const BENCH_PATH = '/bench/watchers';

export const KEY = 'score';

export interface Audience {
  readonly count: number;
  readonly continent: string;
  /** The value that each must get first. */
  readonly next: number;
}

export function noTally() {
  return {
    watchers: 0,
    /** Sockets and watches that have ended or not begun. */
    lost: 0,
    /** Events that were the next one for their watcher, and others. */
    delivered: 0,
    wrong: 0,
    pushesByLeader: 0,
    pushesByReplicas: 0,
    callsToMembers: 0,
    callsToReplicas: 0,
  };
}

export type Tally = ReturnType<typeof noTally>;
