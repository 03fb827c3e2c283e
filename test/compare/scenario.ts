import { type Prng, seededPrng } from '../../src/shared/lib/prng.ts';
import { WORKLOADS, type WorkloadName } from './workloads.ts';

/** The conditions that have only a few values. */
export const CHOICES = {
  /** What each request has of its own: nothing, a client, or a client in a new isolate. */
  own: ['nothing', 'client', 'isolate'],
  /** The app is a Worker with the gateway inside or a service binding, or a server with 3 URLs. */
  path: ['service', 'embedded', 'endpoints'],
  /** A middleware may give each request a proxy or a copy of the Worker's `env`. */
  env: ['plain', 'proxy', 'copy'],
  /** Only a binding can have a role, so a client of endpoints always uses the password. */
  credential: ['role', 'password'],
  /** A further client makes a call now and then: one of the workload, or a put and a get. */
  bystander: ['none', 'same key', 'other key'],
  /** A further client keeps this open during the calls, and through six deploys after them. */
  stream: ['none', 'watch', 'observer'],
  members: [1, 3],
  cluster: ['default', 'named'],
  /** The objects have left memory. Otherwise one call, which does not count, has started them. */
  isCold: [false, true],
  fault: ['none', 'crashed holder', 'lost response', 'stall', 'deploy', 'dead endpoint'],
} as const;

type Choices = { readonly [Name in keyof typeof CHOICES]: (typeof CHOICES)[Name][number] };

/** What a program does, and under which conditions. It is the same for both releases. */
export interface Scenario extends Choices {
  /** Decides when the calls begin, and which keys they use. */
  readonly seed: number;
  readonly workload: WorkloadName;
  readonly calls: number;
  /** How many of them one request makes at once. */
  readonly parallel: number;
  /** The mean rate of the requests. null: they all begin at once. */
  readonly perSecond: number | null;
  /** Unless 0, so many loops share the requests. Each awaits one, and then pauses by the rate. */
  readonly loops: number;
  /** The number of keys, locks or elections over which the calls spread. */
  readonly keys: number;
  /** The number of keys that the store has before the first call. */
  readonly stored: number;
  readonly valueBytes: number;
  /** The timeout of a wait for a lock or an election; 0: none. */
  readonly patienceMs: number;
  /** The time that each response with keys takes to arrive, as a large one does on a slow link. */
  readonly responseMs: number;
  /** The round trips from a gateway to the objects, and between two objects. */
  readonly gatewayMs: number;
  readonly peerMs: number;
  /** The time until a write is durable. */
  readonly writeMs: number;
  /** The time that an object takes to start. */
  readonly startMs: number;
  /** The share of the requests that begin before the fault. */
  readonly faultAt: number;
  /** The time of a stall, of the outage that begins with a lost response, or a holder's TTL. */
  readonly faultMs: number;
}

/** The simplest value of each condition. */
export const PLAIN: Omit<Scenario, 'seed' | 'workload'> = {
  fault: 'none',
  stream: 'none',
  bystander: 'none',
  calls: 1,
  parallel: 1,
  loops: 0,
  stored: 0,
  perSecond: 1,
  keys: 1,
  valueBytes: 10,
  patienceMs: 0,
  own: 'nothing',
  path: 'service',
  env: 'plain',
  credential: 'role',
  responseMs: 0,
  members: 1,
  cluster: 'default',
  isCold: false,
  gatewayMs: 10,
  peerMs: 10,
  writeMs: 10,
  startMs: 0,
  faultAt: 0,
  faultMs: 0,
};

/** These bound the CPU time of most scenarios. Three members send heartbeats all the time. */
const SECONDS_MAX = 30;
const BYTES_MAX = 400_000;
const CALLS_AFTER_CRASH_MAX = 600;
/** Calls that compete have more ways to go wrong, so their workloads are drawn more often. */
const COMPETING_WEIGHT = 4;

/** Calls of one request that wait for each other take long in every release. */
const PARALLEL_COMPETING_MAX = 30;
export const PARALLEL_MAX = 500;

function diceOf(prng: Prng) {
  return {
    oneOf: <const T>(...choices: T[]) => choices[Math.floor(prng.next() * choices.length)] as T,
    between: (low: number, high: number) => Math.round(low * (high / low) ** prng.next()),
    isRare: () => prng.next() < 0.1,
  };
}

/** @param only the workload, instead of one that the seed chooses */
export function drawScenario(seed: number, only?: WorkloadName): Scenario {
  const prng = seededPrng(seed);
  const { oneOf, between, isRare } = diceOf(prng);
  const drawn = drawWorkload(prng);
  const workload = only ?? drawn;
  const { ranges, holds } = WORKLOADS[workload];
  const load = drawLoad(prng, workload);
  const clients = drawClients(prng, load);
  const { calls, perSecond, keys } = load;
  const stored = ranges ? between(100, 500) * oneOf(1, 10) : oneOf(0, 10, 100);
  const bytesMax = isRare() ? 10 * BYTES_MAX : BYTES_MAX;
  const valueBytes = oneOf(10, 100, between(100, 10_000), between(1_000, 300_000));
  const fault = oneOf<Scenario['fault']>(
    ...(['none', 'none', 'none', 'lost response', 'stall', 'deploy'] as const),
    ...(holds ? (['crashed holder', 'crashed holder', 'crashed holder'] as const) : []),
    ...(clients.path === 'endpoints' ? (['dead endpoint'] as const) : []),
  );
  const outageMs = oneOf(0, between(1_000, 9_000));
  const isFar = prng.next() < 0.3;
  const scenario: Scenario = {
    seed,
    workload,
    ...load,
    ...clients,
    stored,
    valueBytes: Math.min(valueBytes, Math.floor(bytesMax / (calls + stored + keys))),
    patienceMs: holds ? oneOf(0, 10_000, 60_000, 60_000) : 0,
    members: load.parallel > 1 ? oneOf(1, 3) : oneOf(1, 1, 3),
    cluster: oneOf('default', 'default', 'named'),
    isCold: oneOf(false, true),
    gatewayMs: isFar ? between(60, 300) : between(2, 30),
    peerMs: isFar ? between(10, 150) : between(2, 20),
    writeMs: between(5, 60),
    startMs: oneOf(0, between(20, 900)),
    fault,
    faultAt: fault === 'none' ? 0 : oneOf(0, Math.floor(10 * prng.next()) / 10),
    faultMs: fault === 'stall' ? between(500, 20_000) : fault === 'lost response' ? outageMs : 0,
    env: isRare() ? oneOf('proxy', 'copy') : 'plain',
  };
  if (fault !== 'crashed holder') return scenario;
  // A steady load goes on after the holder's time, when the queue begins to move again.
  const faultMs = 1_000 * between(5, 30);
  const isSteady = perSecond && calls >= 50 && load.parallel === 1 && load.loops === 0;
  if (!isSteady) return { ...scenario, faultMs };
  const outlasting = Math.min(CALLS_AFTER_CRASH_MAX, Math.round(perSecond * (faultMs / 1_000 + 6)));
  return { ...scenario, faultMs, faultAt: 0, calls: outlasting };
}

type Load = Pick<Scenario, 'calls' | 'parallel' | 'perSecond' | 'loops' | 'keys'>;

function drawLoad(prng: Prng, workload: WorkloadName): Load {
  const { oneOf, between, isRare } = diceOf(prng);
  const { competes, holds } = WORKLOADS[workload];
  const rate = between(8, 50);
  const steady = competes || isRare() ? between(50, 400) : between(8, 40);
  const together = (parallel: number) => ({
    calls: parallel * (parallel > 50 ? 1 : between(1, 4)),
    parallel,
    perSecond: 1,
    keys: oneOf(1, parallel, parallel),
  });
  const most = competes || holds ? PARALLEL_COMPETING_MAX : PARALLEL_MAX;
  const shape = oneOf<Partial<Load> & Pick<Load, 'calls' | 'perSecond'>>(
    { calls: oneOf(1, 1, 3), perSecond: 0.03 },
    { calls: between(4, 15), perSecond: between(1, 5) },
    { calls: Math.min(steady, SECONDS_MAX * rate), perSecond: rate },
    { calls: isRare() ? between(200, 1_000) : between(2, 60), perSecond: null },
    { calls: Math.ceil(steady / 2), perSecond: rate, loops: between(3, 8), keys: 1 },
    together(between(2, 12)),
    together(isRare() ? most : between(6, most)),
  );
  return { parallel: 1, loops: 0, keys: oneOf(1, 1, between(2, 300)), ...shape };
}

function drawClients(prng: Prng, { calls, loops }: Load) {
  const { oneOf, between, isRare } = diceOf(prng);
  const path = oneOf(...CHOICES.path);
  // Many slow calls in a row would keep the members awake for minutes.
  const isSlow = calls <= 40 && prng.next() < (path === 'endpoints' ? 0.4 : 0.15);
  return {
    path,
    credential: path === 'endpoints' ? 'password' : oneOf('role', 'role', 'password'),
    // Loops are the workers of one job, beside which the app goes on.
    own: loops > 0 ? 'nothing' : oneOf('client', 'nothing', ...CHOICES.own),
    bystander:
      loops > 0 ? oneOf('same key', 'same key', 'other key') : oneOf('none', ...CHOICES.bystander),
    stream: isRare() ? oneOf('watch', 'observer') : 'none',
    responseMs: isSlow ? oneOf(between(100, 3_000), between(3_000, 4_500)) : 0,
  } satisfies Partial<Scenario>;
}

function drawWorkload(prng: Prng): WorkloadName {
  const names = Object.entries(WORKLOADS).flatMap(([name, { competes }]) =>
    Array<WorkloadName>(competes ? COMPETING_WEIGHT : 1).fill(name as WorkloadName),
  );
  return names[Math.floor(prng.next() * names.length)] as WorkloadName;
}

/** The conditions that are not plain, as `--scenario` takes them. */
export function describeScenario(scenario: Scenario): string {
  const own = Object.entries(scenario).filter(
    ([name, value]) => value !== Reflect.get(PLAIN, name),
  );
  return JSON.stringify(Object.fromEntries(own));
}

/** Simplifies one condition after the other. @returns ever simpler scenarios that fail */
export async function shrinkSteps(
  scenario: Scenario,
  fails: (scenario: Scenario) => Promise<boolean>,
): Promise<Scenario[]> {
  const steps: Scenario[] = [];
  for (const name of Object.keys(PLAIN) as (keyof typeof PLAIN)[]) {
    let open = simplifications(steps.at(-1) ?? scenario, name);
    for (let next = open.shift(); next; next = open.shift()) {
      if (!(await fails(next))) continue;
      steps.push(next);
      open = simplifications(next, name).slice(-1);
    }
  }
  return steps;
}

/** The ways to make one condition simpler, the boldest first. */
function simplifications(scenario: Scenario, name: keyof typeof PLAIN): Scenario[] {
  const [value, plain] = [scenario[name], PLAIN[name]];
  if (value === plain) return [];
  const isSize =
    (name === 'calls' || name === 'parallel' || name === 'stored') && scenario[name] > 3;
  const values = isSize ? [plain, Math.ceil(scenario[name] / 2)] : [plain];
  return values.map((each) => ({ ...scenario, [name]: each }));
}
