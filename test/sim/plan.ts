import type { MemberId } from '../../src/server/raft/message.ts';
import type { ReplicaPlace } from '../../src/shared/api/placement/replicas.ts';
import { intBetween, type Prng } from '../../src/shared/lib/prng.ts';
import { chance, pick, pickWeighted, shuffled } from './random.ts';

/** What the names of all objects begin with. */
export const CLUSTER = 'sim';

/** The faults that a run can inject. */
export const FAULT_KINDS = [
  'crash',
  'crashInsideTurn',
  'crashAll',
  'supersede',
  'pause',
  'isolate',
  'halves',
  'oneWay',
  'partial',
  'slowDisk',
  'failSync',
  'lossBurst',
  'wallClockJump',
  'transfer',
  'transferAndIsolate',
  'minorityWithSlowDisk',
  'slowKinds',
  'unfence',
] as const;
export type FaultKind = (typeof FAULT_KINDS)[number] | 'stall' | 'longTail';

/** What a run exercises in addition to the consensus core. */
export const PROFILES = [
  'plain',
  'membership',
  'leases',
  'watches',
  'locks',
  'auth',
  'v2',
  'counters',
  'edge',
  'resets',
  'deadlines',
  'sleep',
] as const;
export type Profile = (typeof PROFILES)[number];

/** Most runs exercise the core, on which all else depends. No seed chooses the last four. */
const PROFILE_WEIGHTS = [
  ['plain', 5],
  ['membership', 3],
  ['leases', 2],
  ['watches', 2],
  ['locks', 2],
  ['auth', 3],
  ['v2', 2],
] as const satisfies readonly (readonly [Profile, number])[];

/** The decisions about a run that are made before it starts. */
export interface Plan {
  readonly seed: number;
  readonly profile: Profile;
  readonly members: readonly MemberPlan[];
  readonly electionTimeoutMs: number;
  readonly heartbeatIntervalMs: number;
  readonly quiesceAfterMs: number;
  readonly snapshotCount: number;
  readonly snapshotCatchUpEntries: number;
  /** Of members without services; the others have that of the default quota. */
  readonly logBytesMax: number;
  /** The size of its tables at which the database of the first member is full. */
  readonly fullBytes: number;
  readonly faultsMs: number;
  readonly faultIntervalMs: number;
  readonly faultWeights: readonly (readonly [FaultKind, number])[];
  /** While the faults last, every alarm is so late. */
  readonly alarmDelayMs: number;
  readonly latencyMs: number;
  readonly lossProbability: number;
  readonly duplicateProbability: number;
  /**
   * The probability that a message takes a hundred times as long, so that it arrives in a later
   * term or configuration.
   */
  readonly strayProbability: number;
  readonly syncMs: number;
  readonly clients: number;
  readonly thinkMs: number;
  readonly keys: number;
  readonly requestTimeoutMs: number;
  readonly freezeMessages: boolean;
  /** Sockets stay with a superseded instance, and deliver messages as long as it runs. */
  readonly oldSockets: boolean;
  /** A member's clock does not pass a pending timer, as on the platform. Locally it does. */
  readonly timersHoldClock: boolean;
  /** Null in all profiles but `edge`. */
  readonly edge: EdgePlan | null;
}

export interface EdgePlan {
  readonly replicas: readonly ReplicaPlan[];
  readonly isolates: readonly ClockPlan[];
  /** The mean time that a call between continents takes more, each way. */
  readonly distanceMs: number;
  /** All clocks meet the assumption of read leases. */
  readonly isWithinMargin: boolean;
  readonly hasUsers: boolean;
}

export interface ReplicaPlan extends ClockPlan {
  readonly place: ReplicaPlace;
}

export interface MemberPlan extends ClockPlan {
  readonly id: MemberId;
}

export interface ClockPlan {
  /** Local milliseconds per simulated millisecond. */
  readonly clockRate: number;
  readonly clockOffsetMs: number;
}

/** Whether the run uses complete members. Bare nodes are faster, but have no tasks or alarms. */
export function isWhole(plan: Plan): boolean {
  return usesServices(plan) || plan.quiesceAfterMs > 0;
}

function usesServices({ profile }: Plan): boolean {
  return !['plain', 'membership', 'auth', 'sleep'].includes(profile);
}

/**
 * How long the clients still pause at this time. They do so together, or the cluster would never
 * sleep during the faults. Those of the profile `sleep` are rare enough.
 */
export function lullMs({ profile, quiesceAfterMs, electionTimeoutMs }: Plan, atMs: number): number {
  if (quiesceAfterMs === 0 || profile === 'sleep') return 0;
  const leftMs = 10 * electionTimeoutMs - (atMs % (10 * electionTimeoutMs));
  return leftMs <= 4 * electionTimeoutMs ? leftMs : 0;
}

/** Options that override the seed's choice. The random draws stay the same. */
interface Given {
  readonly size: number | null;
  readonly profile: Profile | null;
}

export function planOf(seed: number, prng: Prng, given: Given): Plan {
  const drawn = pickWeighted(prng, PROFILE_WEIGHTS);
  // Counters take a part of the plain runs, so that all other seeds keep their profiles.
  const profile = given.profile ?? (drawn === 'plain' && seed % 7 === 0 ? 'counters' : drawn);
  const electionTimeoutMs = pick(prng, [100, 200, 400, 1_000]);
  const chosenSize = pick(prng, [1, 3, 3, 3, 3, 3, 5, 5]);
  const members = memberPlans(prng, given.size ?? chosenSize);
  const stormy = chance(prng, 0.3);
  const plan: Plan = {
    seed,
    profile,
    members,
    // Only in half of the runs, because superseded instances that still receive messages end sooner
    // and mislead less.
    oldSockets: seed % 4 < 2,
    timersHoldClock: false,
    edge: null,
    electionTimeoutMs,
    heartbeatIntervalMs: electionTimeoutMs / pick(prng, [5, 8, 10]),
    quiesceAfterMs: chance(prng, 0.25) ? (electionTimeoutMs * intBetween(prng, 2, 6)) / 10 : 0,
    snapshotCount: pick(prng, [5, 10, 20, 50]),
    snapshotCatchUpEntries: pick(prng, [0, 1, 5, 20]),
    // In some runs the size of the log makes its compaction due before the number of entries.
    logBytesMax: seed % 5 === 0 ? 500 : Number.POSITIVE_INFINITY,
    fullBytes: seed % 3 === 2 ? 200 + ((37 * seed) % 2_000) : Number.POSITIVE_INFINITY,
    faultsMs: electionTimeoutMs * intBetween(prng, 10, 24),
    faultIntervalMs: electionTimeoutMs * pick(prng, [0.5, 1, 2]),
    faultWeights: [
      ...faultWeights(prng, members.length),
      ['stall', seed % 5 < 2 ? 6 : 0],
      ['longTail', seed % 5 === 3 ? 6 : 0],
    ],
    alarmDelayMs: seed % 7 === 3 ? 1_000 * (1 + (seed % 20)) : 0,
    latencyMs: (electionTimeoutMs / 100) * pick(prng, [0.2, 1, 3]),
    lossProbability: stormy ? 0.15 : pick(prng, [0, 0.01, 0.03]),
    duplicateProbability: pick(prng, [0, 0.02, 0.1]),
    strayProbability: pick(prng, [0, 0.005, 0.02]),
    syncMs: (electionTimeoutMs / 100) * pick(prng, [0.1, 1, 4]),
    clients: intBetween(prng, 4, 8),
    thinkMs: electionTimeoutMs * pick(prng, [0.3, 0.6, 1]),
    keys: 10,
    requestTimeoutMs: electionTimeoutMs * intBetween(prng, 2, 6),
    freezeMessages: chance(prng, 0.1),
  };
  if (profile === 'membership') return { ...plan, faultsMs: plan.faultsMs * 2 };
  if (profile === 'sleep') return withLoneRequests(plan);
  if (profile === 'resets') return withResets(adapted(plan, prng));
  if (profile === 'edge') return atTheEdge(adapted(plan, prng), prng);
  return usesServices(plan) ? adapted(plan, prng) : plan;
}

/**
 * Half of the runs have exact clocks, with which the checks of ages and waits are tightest. A
 * quarter drifts within the margin of read leases: 1,000 ms at the rate 0.85 end before 1,500 ms at
 * the rate 1.15. The others are far beyond it.
 */
function atTheEdge(plan: Plan, prng: Prng): Plan {
  const drift = pick(prng, [0, 0, 0.15, 0.5]);
  const clock = (): ClockPlan => ({
    clockRate: 1 + drift * (2 * prng.next() - 1),
    clockOffsetMs: intBetween(prng, 0, 1_000_000),
  });
  const places = [
    { cluster: CLUSTER, location: 'oc', number: 0 },
    { cluster: CLUSTER, location: 'oc', number: 1 },
    { cluster: CLUSTER, location: 'wnam', number: 0 },
  ] as const;
  return {
    ...plan,
    members: plan.members.map(({ id }) => ({ id, ...clock() })),
    timersHoldClock: true,
    quiesceAfterMs: plan.seed % 2 === 0 ? plan.electionTimeoutMs : 0,
    faultWeights: [...plan.faultWeights, ['pause', 5]],
    edge: {
      replicas: places.slice(0, intBetween(prng, 1, 3)).map((place) => ({ place, ...clock() })),
      isolates: [clock(), clock()],
      distanceMs: pick(prng, [1, 20, 60]),
      isWithinMargin: drift < 0.5,
      hasUsers: chance(prng, 0.3),
    },
  };
}

/** Most requests find the cluster asleep. */
function withLoneRequests(plan: Plan): Plan {
  const { electionTimeoutMs } = plan;
  return {
    ...plan,
    quiesceAfterMs: electionTimeoutMs / 4,
    clients: 3,
    thinkMs: 3 * electionTimeoutMs,
    faultsMs: 5 * plan.faultsMs,
    faultIntervalMs: 2 * plan.faultIntervalMs,
  };
}

/** The workload brings the faults. Others would make the time without a leader unbounded. */
function withResets(plan: Plan): Plan {
  return {
    ...plan,
    members: plan.members.map((member) => ({ ...member, clockRate: 1 })),
    electionTimeoutMs: 200,
    heartbeatIntervalMs: 40,
    faultsMs: 25_000,
    faultIntervalMs: 3_000,
    faultWeights: [['transfer', 1]],
    alarmDelayMs: 0,
    lossProbability: Math.min(plan.lossProbability, 0.01),
    strayProbability: 0,
    clients: 1,
  };
}

/** What the clock shows at this simulated time. */
export function localMs({ clockRate, clockOffsetMs }: ClockPlan, atUs: number): number {
  return Math.floor((atUs * clockRate) / 1000) + clockOffsetMs;
}

export function clockRatesOf({ members, edge, profile }: Plan): {
  slowest: number;
  fastest: number;
} {
  const clocks = [...members, ...(edge?.replicas ?? []), ...(edge?.isolates ?? [])];
  const rates = clocks.map(({ clockRate }) => clockRate);
  // Those of the members that join: see cluster.ts.
  if (profile === 'membership') rates.push(0.8, 1.2);
  return { slowest: Math.min(...rates), fastest: Math.max(...rates) };
}

/**
 * Leases last whole seconds, so these runs are longer, with the same number of operations.
 */
function adapted(plan: Plan, prng: Prng): Plan {
  const electionTimeoutMs = pick(prng, [200, 400]);
  const scale = electionTimeoutMs / plan.electionTimeoutMs;
  const faultsMs = intBetween(prng, 6, 12) * 1000;
  return {
    ...plan,
    electionTimeoutMs,
    heartbeatIntervalMs: electionTimeoutMs / 5,
    quiesceAfterMs: plan.seed % 3 === 0 ? electionTimeoutMs / 2 : 0,
    timersHoldClock: plan.seed % 2 === 0,
    faultsMs,
    faultIntervalMs: electionTimeoutMs * pick(prng, [1, 2, 4]),
    latencyMs: plan.latencyMs * scale,
    syncMs: plan.syncMs * scale,
    clients: 3,
    thinkMs: electionTimeoutMs,
    requestTimeoutMs: electionTimeoutMs * intBetween(prng, 3, 6),
    // These runs test a leader that does not know of its successor.
    faultWeights: [...plan.faultWeights, ['transferAndIsolate', 4]],
  };
}

function memberPlans(prng: Prng, size: number): MemberPlan[] {
  const skewed = chance(prng, 0.5);
  return Array.from({ length: size }, (_, i) => ({
    id: (i + 1).toString(16).padStart(16, '0'),
    clockRate: skewed ? 0.7 + prng.next() * 0.7 : 1,
    clockOffsetMs: intBetween(prng, 0, 1_000_000),
  }));
}

/**
 * Each run gets only some kinds of fault: a mix of all would hide bugs that need one fault alone.
 */
function faultWeights(prng: Prng, size: number): Plan['faultWeights'] {
  const kinds = new Set(shuffled(prng, FAULT_KINDS).slice(0, intBetween(prng, 2, 7)));
  // Most safety rules concern two simultaneous leaders, which are rare without this fault.
  if (chance(prng, 0.5)) kinds.add('transferAndIsolate');
  // A cluster needs more than three members for a minority of two.
  if (size > 3 && chance(prng, 0.6)) kinds.add('minorityWithSlowDisk');
  if (size > 1 && chance(prng, 0.4)) kinds.add('slowKinds').add('unfence');
  return [...kinds].map((kind) => [kind, intBetween(prng, 1, 5)] as const);
}
