import { CHOICES, drawScenario, PARALLEL_MAX, PLAIN, type Scenario } from './scenario.ts';
import { WORKLOADS, type WorkloadName } from './workloads.ts';

const EMBEDDED = { path: 'embedded', own: 'client' } as const;
const ENDPOINTS = { path: 'endpoints', credential: 'password' } as const;
const PAGE = { calls: PARALLEL_MAX, parallel: PARALLEL_MAX, keys: PARALLEL_MAX, gatewayMs: 150 };
const LOOPS = { calls: 60, loops: 3, perSecond: null, own: 'isolate', writeMs: 20 } as const;
const CRASH = { fault: 'crashed holder', faultMs: 30_000 } as const;
const STALL = {
  members: 3,
  fault: 'stall',
  faultMs: 20_000,
  faultAt: 0.5,
  loops: 1,
  perSecond: 10,
} as const;

const program = (workload: WorkloadName, ...conditions: Partial<Scenario>[]): Scenario =>
  Object.assign({ seed: 1, workload, ...PLAIN }, ...conditions);

/** Each of these needs several conditions at once, which few drawn scenarios have. */
const CHOSEN: readonly Scenario[] = [
  // A page costs only its own rows.
  program('pages', { stored: 2_000, isCold: true }),
  // A lone put pays for no row of the meter, although each one wakes an evicted member.
  program('put', { calls: 40, keys: 40, perSecond: 0.02, isCold: true }),
  // The updates of one client do not defeat each other.
  program(
    'update',
    { seed: 2565, calls: 195, perSecond: 15, valueBytes: 100, isCold: true },
    { gatewayMs: 4, peerMs: 4, writeMs: 59, startMs: 75 },
  ),
  // A write whose response is lost takes effect once.
  program('order', { calls: 3, fault: 'lost response' }),
  // The calls of a request get its connections as soon as they are free.
  program('put', EMBEDDED, { calls: 20, parallel: 20, keys: 20, valueBytes: 100_000, members: 3 }),
  // A waiter that gives up does not pass the lock on.
  program('lock', CRASH, { calls: 8, patienceMs: 10_000 }),
  // A long queue moves again after its holder has crashed.
  program(
    'lock',
    { seed: 10552, calls: 432, perSecond: 12, stored: 100, valueBytes: 12_944, patienceMs: 60_000 },
    { gatewayMs: 13, peerMs: 3, writeMs: 17, startMs: 339, ...CRASH },
  ),
  // A busy client leaves room for the updates of others.
  program('update', { calls: 250, loops: 4, perSecond: 20, writeMs: 30, bystander: 'same key' }),
  // It loses no call to that while its line needs nearly all of the time.
  program('cart', { seed: 98201, calls: 60, parallel: 15, members: 3, gatewayMs: 186 }),
  // The retries of distant clients do not stay in step.
  program(
    'update',
    { seed: 98203, calls: 12, perSecond: 4, own: 'client', bystander: 'other key' },
    { responseMs: 157, isCold: true, gatewayMs: 252, writeMs: 53 },
  ),
  // A crowd at one key does not slow down the other keys.
  program('update', EMBEDDED, { calls: 60, perSecond: 30, writeMs: 30, bystander: 'other key' }),
  // A client waits for a slow endpoint, and leaves a dead one.
  program('reading-transaction', ENDPOINTS, { responseMs: 3_500 }),
  program('get-and-put', ENDPOINTS, { calls: 4, own: 'client', fault: 'dead endpoint' }),
  // A request reads or deletes all keys of a listed page.
  program('kv-get', EMBEDDED, PAGE),
  program('kv-delete', PAGE, { own: 'client' }),
  // A request keeps a connection with which it can leave a stalled leader.
  program('update', STALL, { calls: 20, parallel: 5, keys: 20, own: 'client' }),
  program('update', STALL, EMBEDDED, { calls: 24, parallel: 6, keys: 24 }),
  // A stream outlasts its tokens.
  program('get', { stream: 'observer', credential: 'password', cluster: 'named' }),
  program('put', ENDPOINTS, { stream: 'watch', members: 3 }),
  // The requests of an isolate share their login and their cache, also behind a middleware.
  ...CHOICES.env.map((env) =>
    program('bounded-get', EMBEDDED, { env, credential: 'password', calls: 20, perSecond: 5 }),
  ),
  // Each visitor of a burst gets a seat, or learns that none is left.
  program('sale', EMBEDDED, { calls: 300, perSecond: 600, gatewayMs: 80, writeMs: 30 }),
  // Hand-written loops share a key, and learn of each loss at once.
  program('retry-loop', LOOPS, { members: 3, gatewayMs: 6, peerMs: 4 }),
  program('retry-loop', LOOPS, { calls: 3 }),
  program('retry-loop-with-else', LOOPS, { calls: 12 }),
];

const names = Object.keys(WORKLOADS) as WorkloadName[];

/** What CI compares before each merge: those, and two drawn scenarios of each workload. */
export const SAMPLE: readonly Scenario[] = [
  ...CHOSEN,
  ...names.flatMap((name, i) => [1, 2].map((nth) => drawScenario(2 * i + nth, name))),
];
