import { intBetween, type Prng, seededPrng } from '../../src/shared/lib/prng.ts';
import { chance, pick, pickWeighted, shuffled } from '../sim/random.ts';
import { DOORS, type DoorName, WATCH_TRANSPORTS, type WatchTransportName } from './doors/doors.ts';

export const SHAPES = ['start', 'members', 'deployed'] as const;

export const EVENTS = [
  'kill',
  'killAll',
  'stop',
  'partition',
  'slowLink',
  'replace',
  'platformErrors',
  'largeRevision',
  'churn',
  'sleep',
  'loseSleepingLeader',
  'cutOffSleeper',
  'restartAsleep',
  'compactAsleep',
  'restore',
  'resets',
  'move',
  'reloadReplica',
  'quietReplica',
  'deploy',
  'rotateSecret',
  'stall',
] as const;
export type EventName = (typeof EVENTS)[number];

/** The seeds of CI. plan.test.ts checks what they cover together. */
export const FIXED_SEEDS = [457, 301, 324, 256, 285, 658];

const TLS_STREAM = 1;
const REPLICA_STREAM = 2;

export const MiB = 1024 * 1024;

/** Everything that the seed decides before a run. The timing of real processes does the rest. */
export interface Plan {
  readonly seed: number;
  readonly shape: (typeof SHAPES)[number];
  readonly size: 1 | 3;
  readonly isNamed: boolean;
  readonly hasAuth: boolean;
  /** Clients and peers need certificates, which are renewed before each event. */
  readonly hasTls: boolean;
  /** Replicas serve near reads and watches. They need all members in one deployment. */
  readonly hasReplicas: boolean;
  readonly sleeps: boolean;
  /** Rare, because a restored lease of a presence takes 20 seconds to end. */
  readonly hasPresence: boolean;
  /** Rare too, because each restore then waits for the leases. */
  readonly hasReadLeases: boolean;
  readonly doors: readonly DoorName[];
  readonly watches: readonly WatchTransportName[];
  readonly hasGrpc: boolean;
  readonly valueBytesMax: number;
  /** A small quota also lowers the thresholds of flushes and log segments. */
  readonly quotaBytes: number;
  /** Entries between two compactions of the log. */
  readonly snapshotCount: number;
  /** Where backups go, and for `directory` that they are restored into new ones. */
  readonly backup: 'file' | 'bucket' | 'directory';
  readonly events: readonly EventName[];
  /** The deployed shape runs on the older workerd. No seed chooses this. */
  readonly holdsClock?: true;
}

/**
 * The plan for the older workerd, which has no buckets and forgets its alarms at a restart; null
 * for a shape that cannot use it.
 */
export function withHeldClock(plan: Plan): Plan | null {
  if (plan.shape !== 'deployed') return null;
  const events = plan.events.filter((event) => event !== 'restartAsleep');
  return { ...plan, events, backup: 'file', holdsClock: true };
}

export function planOf(seed: number, prng: Prng): Plan {
  const shape = pick(prng, SHAPES);
  const isNamed = chance(prng, shape === 'deployed' ? 0.45 : 0.2);
  const doors = shuffled(prng, Object.keys(DOORS) as DoorName[]).slice(0, 3);
  const transports = shuffled(prng, Object.keys(WATCH_TRANSPORTS) as WatchTransportName[]);
  const watches = transports.slice(0, intBetween(prng, 2, 3));
  const special = shape === 'deployed' ? 'bucket' : isNamed ? 'file' : 'directory';
  const plan: Omit<Plan, 'events'> = {
    seed,
    shape,
    size: chance(prng, 0.75) ? 3 : 1,
    isNamed,
    hasAuth: chance(prng, 0.5),
    // A stream of its own, so that the other dimensions of a seed do not depend on it.
    hasTls: shape !== 'deployed' && chance(seededPrng(seed + TLS_STREAM), 0.5),
    hasReplicas: shape === 'deployed' && chance(seededPrng(seed + REPLICA_STREAM), 0.7),
    sleeps: isNamed || chance(prng, 0.8),
    hasPresence: seed % 5 === 0,
    hasReadLeases: seed % 3 === 0,
    doors,
    watches,
    hasGrpc: doors.includes('grpc') || watches.includes('grpc'),
    valueBytesMax: pick(prng, [2_000, 100_000, 1_000_000]),
    quotaBytes: pick(prng, [4 * MiB, 256 * MiB]),
    snapshotCount: pick(prng, [20, 200, 10_000]),
    backup: chance(prng, 0.35) ? special : 'file',
  };
  const weights = EVENTS.map((event) => [event, weightOf(event, plan)] as const);
  const possible = weights.filter(([, weight]) => weight > 0);
  const events = Array.from({ length: 5 }, () => pickWeighted(prng, possible));
  // The long events are worth one try in a run.
  const drawn = events.filter((e, i) => e === 'kill' || events.indexOf(e) === i);
  // The port of a separate member stalls with it, and the clients of a run have one port each.
  const stall = hasSeparatePeers(plan) && shape !== 'members' ? (['stall'] as const) : [];
  const all = [...placementEventOf(plan), ...platformEventsOf(plan), ...stall, ...drawn];
  return { ...plan, events: seed % 8 === 1 ? [...all, 'resets'] : all };
}

/** It comes first, so that all other events meet the members that a move has brought. */
function placementEventOf(plan: Omit<Plan, 'events'>): EventName[] {
  const { shape, seed, hasReplicas, quotaBytes } = plan;
  if (shape === 'deployed' && seed % 2 === 1) return ['move'];
  return hasReplicas && quotaBytes < 100 * MiB ? ['reloadReplica'] : [];
}

/** Few runs can have these, so each of them does. A deploy doubles the code in the isolate. */
function platformEventsOf(plan: Omit<Plan, 'events'>): EventName[] {
  if (plan.shape !== 'deployed') return [];
  return [
    ...(plan.hasReplicas && plan.size === 3 ? (['quietReplica'] as const) : []),
    ...(plan.isNamed && plan.hasAuth ? (['rotateSecret'] as const) : []),
    ...(plan.seed % 2 === 0 ? (['deploy'] as const) : []),
  ];
}

/** Whether a fault can hit one member of three. `npm start` has a named cluster in one process. */
export function hasSeparatePeers({ size, shape, isNamed }: Omit<Plan, 'events'>): boolean {
  return size === 3 && (shape === 'deployed' || !isNamed);
}

/** 0 if the run cannot have the event. */
function weightOf(event: EventName, plan: Omit<Plan, 'events'>): number {
  const { shape, sleeps, quotaBytes } = plan;
  const hasLinks = hasSeparatePeers(plan) && shape !== 'start';
  const weights: Record<EventName, number | false> = {
    kill: 3,
    killAll: 2,
    stop: shape === 'members' ? 4 : 1,
    partition: hasSeparatePeers(plan) && 3,
    slowLink: hasLinks && (shape === 'members' ? 4 : 1),
    replace: plan.size === 3 && 2,
    platformErrors: shape === 'deployed' && 5,
    largeRevision: quotaBytes > 100 * MiB && 3,
    churn: quotaBytes < 100 * MiB && 3,
    sleep: sleeps && 2,
    loseSleepingLeader: sleeps && hasSeparatePeers(plan) && 2,
    cutOffSleeper: sleeps && hasLinks && 2,
    restartAsleep: sleeps && 1,
    compactAsleep: sleeps && 1,
    restore: 1,
    // It takes over a minute, so the seed chooses it apart from the others.
    resets: false,
    // See placementEventOf and platformEventsOf.
    quietReplica: false,
    deploy: false,
    rotateSecret: false,
    stall: false,
    move: false,
    reloadReplica: false,
  };
  return weights[event] || 0;
}

export function describePlan(plan: Plan): string {
  return [
    `${plan.shape}, ${plan.size} ${plan.size === 1 ? 'member' : 'members'}`,
    plan.isNamed && 'named',
    plan.hasAuth && 'authentication',
    plan.hasTls && 'TLS',
    plan.hasReplicas && 'replicas',
    plan.hasPresence && 'presence',
    plan.hasReadLeases && 'read leases',
    !plan.sleeps && 'never asleep',
    `values up to ${plan.valueBytesMax} B`,
    `quota ${plan.quotaBytes / MiB} MiB`,
    `snapshot count ${plan.snapshotCount}`,
    `backup by ${plan.backup}`,
    `doors ${plan.doors.join(' ')}`,
    `watches ${plan.watches.join(' ')}`,
    `events ${plan.events.join(' ')}`,
  ]
    .filter(Boolean)
    .join(', ');
}
