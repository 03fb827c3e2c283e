import type { HostLocation } from '../../../shared/api/placement/location.ts';
import { type Place, roundTripMs } from '../../../shared/api/placement/round_trips.ts';
import { limits } from '../../../shared/config.ts';

/** Where the voters of a cluster are. */
export interface Layout {
  /** Without the voters whose location is unknown. */
  readonly hosts: ReadonlyMap<string, HostLocation>;
  readonly quorum: number;
  readonly leader: string | null;
}

/** The time of a read at a member. */
export interface Timing {
  /** From the gateway to the member and back. */
  readonly wayMs: number;
  /** At the member, for a read index; null if the read needed none. */
  readonly confirmMs: number | null;
}

/**
 * How long a read takes at each member. An isolate may live for a few requests only, so it starts
 * from the table of round trips. The times of real calls then correct the table, without probes.
 */
export class Distances {
  readonly #ways = new Samples();
  #confirmations = new Samples();

  record(member: string, { wayMs, confirmMs }: Timing, nowMs: number): void {
    const startMs = nowMs - wayMs - (confirmMs ?? 0);
    this.#ways.add(member, wayMs, startMs, nowMs);
    if (confirmMs !== null) this.#confirmations.add(member, confirmMs, startMs, nowMs);
  }

  /** The time of a read index depends on the leader and the voters. */
  layoutChanged(): void {
    this.#confirmations = new Samples();
  }

  /**
   * Those members that respond soonest; none if no location is known.
   * @param confirms the read needs a read index
   */
  fastest(
    members: readonly string[],
    layout: Layout,
    { from, confirms }: { readonly from: Place; readonly confirms: boolean },
    nowMs: number,
  ): readonly string[] {
    const tabled = members.flatMap((member) => {
      const host = layout.hosts.get(member);
      if (host === undefined) return [];
      const wayMs = roundTripMs(from, host, {});
      const indexMs = confirms ? confirmMs(host, member, layout) : 0;
      return [{ member, wayMs, indexMs, ms: wayMs + indexMs }];
    });
    const firstChoice = least(tabled);
    const corrected = promising(tabled).map(({ member, wayMs, indexMs }) => {
      // All members may be slower than the table says. Then each of the others costs only one call.
      const callsMin = firstChoice.includes(member) ? limits.timedCallsMin : 1;
      const way = this.#ways.correct(member, wayMs, callsMin, nowMs);
      const index = confirms ? this.#confirmations.correct(member, indexMs, callsMin, nowMs) : 0;
      return { member, ms: way + index };
    });
    return least(corrected);
  }
}

/**
 * The members that the table finds no slower than the nearest one. Slow calls more often show a
 * busy cluster than a wrong table, so they must not send a read around the world.
 */
function promising<T extends { readonly wayMs: number; readonly ms: number }>(all: readonly T[]) {
  const leastWayMs = Math.min(...all.map(({ wayMs }) => wayMs));
  const nearest = all.filter(({ wayMs }) => wayMs === leastWayMs);
  const mostMs = Math.max(...nearest.map(({ ms }) => ms)) + limits.equallyNearMs;
  return all.filter(({ ms }) => ms <= mostMs);
}

function least(times: readonly { readonly member: string; readonly ms: number }[]): string[] {
  const mostMs = Math.min(...times.map(({ ms }) => ms)) + limits.equallyNearMs;
  return times.filter(({ ms }) => ms <= mostMs).map(({ member }) => member);
}

/** By the table. If the leader is unknown, this is the mean over all that may lead. */
function confirmMs(host: HostLocation, member: string, layout: Layout): number {
  const { hosts, quorum, leader } = layout;
  const leaders = [...hosts].filter(([name]) => name === leader || !hosts.has(leader ?? ''));
  const timesMs = leaders.map(([name, leaderHost]) => {
    if (name === member) return roundMs(name, leaderHost, layout);
    // The request of a follower confirms the leader, if both are a majority.
    return roundTripMs(host, leaderHost, {}) + (quorum > 2 ? roundMs(name, leaderHost, layout) : 0);
  });
  return timesMs.reduce((sum, ms) => sum + ms, 0) / timesMs.length;
}

/** The time in which a majority responds to the leader. */
function roundMs(leader: string, from: HostLocation, { hosts, quorum }: Layout): number {
  const timesMs = [...hosts].map(([name, to]) => (name === leader ? 0 : roundTripMs(from, to, {})));
  return timesMs.sort((a, b) => a - b)[Math.min(quorum, timesMs.length) - 1] ?? 0;
}

/** The latest times of each member. */
class Samples {
  readonly #latest = new Map<string, { readonly timesMs: number[]; readonly atMs: number }>();

  /** Calls that overlap count as one, because one pause of the member delays them all. */
  add(member: string, ms: number, startMs: number, nowMs: number): void {
    const before = this.#of(member, nowMs);
    const { atMs = startMs } = this.#latest.get(member) ?? {};
    const overlaps = startMs < atMs;
    const timesMs = overlaps
      ? [...before.slice(0, -1), Math.min(ms, ...before.slice(-1))]
      : [...before, ms].slice(-limits.timedCallsMin);
    this.#latest.set(member, { timesMs, atMs: overlaps ? atMs : nowMs });
  }

  /** The minimum recent latency, because a start, a queue or an election only adds time. */
  correct(member: string, tableMs: number, callsMin: number, nowMs: number): number {
    const timesMs = this.#of(member, nowMs);
    if (timesMs.length < callsMin) return tableMs;
    const measuredMs = Math.min(...timesMs);
    const marginMs = Math.max(limits.tableErrorMs, limits.tableErrorShare * tableMs);
    return Math.abs(measuredMs - tableMs) > marginMs ? measuredMs : tableMs;
  }

  #of(member: string, nowMs: number): readonly number[] {
    const latest = this.#latest.get(member);
    return latest !== undefined && nowMs < latest.atMs + limits.timedCallsLastMs
      ? latest.timesMs
      : [];
  }
}
