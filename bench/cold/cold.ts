import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Bill } from '../../src/cli/conditions/meter.ts';
import { bundleWorker } from '../../src/node/supervisor/bundle.ts';
import { conditionsModule } from '../../src/node/tools.ts';
import { billing } from '../../src/shared/config/prices.ts';
import { median } from '../summary.ts';
import { fixed, type Row, renderRows } from '../table.ts';
import { billBy, billOf, deploy, dollarsOf, post, SYNC_MS, untilServed } from './deployment.ts';

/** The members are asleep after ten seconds at most, and evicted ten seconds later. */
const EVICTED_SECONDS = 23;
const SAMPLES = 3;
const WARM_UP_SECONDS = 10;
/** With so slow a disk, the latency counts the writes that happen one after another. */
const SLOW_SYNC_MS = 400;
const KINDS = ['get', 'put'] as const;
type Kind = (typeof KINDS)[number];

interface Subject {
  readonly name: string;
  readonly script: string;
  readonly members: number;
  /** It has a root password and is called by a service binding. An older rival runs open. */
  readonly isBound?: boolean;
}

/** One request of a series, on average; the latency is the median. */
type Cost = Bill & { readonly ms: number };
type Costs = Readonly<Record<Kind, Cost>>;

/**
 * Sends lone requests to deployments and to a hand-written object. The emulation counts the bill.
 * @param checkout another checkout that runs beside this one; null: none
 */
export async function measureCold(checkout: string | null, signal: AbortSignal): Promise<string> {
  const root = fileURLToPath(new URL('../..', import.meta.url));
  const object = await bundleWorker(join(root, 'bench/regions/object_worker.ts'));
  const subjects = [
    ...(await subjectsOf(root, '')),
    ...(checkout === null ? [] : await subjectsOf(resolve(checkout), ', rival')),
    { name: 'plain object', script: object, members: 1 },
  ];
  // Each process of the runtime has a listener for the exit of this one.
  process.setMaxListeners(0);
  const stops: (() => Promise<void>)[] = [];
  const series = async (syncMs: number, seconds: number): Promise<() => Promise<Costs[]>> => {
    const urls: string[] = [];
    for (const subject of subjects) urls.push(await start(subject, syncMs, stops, signal));
    // Requests at the same time would delay each other.
    return () => Promise.all(urls.map((url, i) => measure(url, seconds, 3_000 * i, signal)));
  };
  try {
    const runs = [await series(SLOW_SYNC_MS, EVICTED_SECONDS)];
    for (const seconds of [EVICTED_SECONDS, 1, 10]) runs.push(await series(SYNC_MS, seconds));
    const [slow = [], lone = [], each1 = [], each10 = []] = await Promise.all(
      runs.map((run) => run()),
    );
    const names = subjects.map(({ name }) => name);
    const months = [
      [1, each1],
      [10, each10],
      [100, lone],
      [1_000, lone],
    ] as const;
    return [
      renderRows([['a lone request after eviction', ...names], ...loneRows(slow, lone)]),
      renderRows([['$ a month, one request every', ...names], ...months.flatMap(monthRows)]),
    ].join('\n\n');
  } finally {
    await Promise.all(stops.map((stop) => stop()));
  }
}

function loneRows(slow: readonly Costs[], lone: readonly Costs[]): Row[] {
  return KINDS.flatMap((kind) => {
    const row = (name: string, costs: readonly Costs[], text: (cost: Cost) => string): Row => [
      `${kind}: ${name}`,
      ...costs.map((each) => text(each[kind])),
    ];
    return [
      row('durable writes in sequence', slow, ({ ms }) => fixed(ms / SLOW_SYNC_MS, 1)),
      row('ms', lone, ({ ms }) => fixed(ms, 0)),
      row('rows written', lone, ({ rowsWritten }) => fixed(rowsWritten, 1)),
      row('billed seconds', lone, ({ activeSeconds }) => fixed(activeSeconds, 2)),
      row('$ for a million', lone, (cost) => fixed(1e6 * dollarsOf(cost), 2)),
    ];
  });
}

function monthRows([seconds, costs]: readonly [number, readonly Costs[]]): Row[] {
  const count = billing.monthSeconds / seconds;
  return KINDS.map((kind) => [
    `${seconds} s: ${kind}`,
    ...costs.map((each) => fixed(count * dollarsOf(each[kind]), 3)),
  ]);
}

async function subjectsOf(checkout: string, suffix: string): Promise<Subject[]> {
  const directory = mkdtempSync(join(tmpdir(), 'edgetcd-bench-cold-'));
  const entry = `import * as product from ${JSON.stringify(join(checkout, 'src/worker.ts'))};
import { withConditions } from ${JSON.stringify(conditionsModule)};
const { default: gateway, EtcdMember } = withConditions(product);
export * from ${JSON.stringify(join(checkout, 'src/worker.ts'))};
export { EtcdMember };
export default {
  fetch: (request, env, ctx) =>
    ctx.exports.EtcdService?.({ props: {} }).fetch(request) ?? gateway.fetch(request, env, ctx),
};`;
  try {
    writeFileSync(join(directory, 'entry.js'), entry);
    const script = await bundleWorker(join(directory, 'entry.js'));
    const isBound = readFileSync(join(checkout, 'src/worker.ts'), 'utf8').includes('EtcdService');
    return [
      { name: `one member${suffix}`, script, members: 1, isBound },
      { name: `three${suffix}`, script, members: 3, isBound },
    ];
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** @returns the URL of a deployment that has served a put */
async function start(
  { script, members, isBound }: Subject,
  syncMs: number,
  stops: (() => Promise<void>)[],
  signal: AbortSignal,
): Promise<string> {
  const bindings = {
    EDGETCD_CONDITIONS: JSON.stringify({ syncMs }),
    ETCD_ELECTION_TIMEOUT: String(Math.max(1_000, 5 * syncMs)),
    ...(isBound
      ? { ETCD_ROOT_PASSWORD: crypto.randomUUID(), EDGETCD_BINDING_ROLES: 'root' }
      : { ALLOW_NONE_AUTHENTICATION: 'yes' }),
  };
  const url = await deploy({ script, bindings }, members, stops);
  await untilServed(() => timed(url, 'put'), signal);
  return url;
}

/** Sends gets and then puts, one in so many seconds. The first seconds of each do not count. */
async function measure(
  url: string,
  seconds: number,
  delayMs: number,
  signal: AbortSignal,
): Promise<Costs> {
  const count = Math.floor((SAMPLES * EVICTED_SECONDS) / seconds);
  const send = async (kind: Kind): Promise<number> => {
    const [ms] = await Promise.all([timed(url, kind), sleep(1_000 * seconds, null, { signal })]);
    return ms;
  };
  const costOf = async (kind: Kind): Promise<Cost> => {
    for (let i = 0; i < WARM_UP_SECONDS / seconds; i++) await send(kind);
    const before = await billOf(url);
    const times: number[] = [];
    for (let i = 0; i < count; i++) times.push(await send(kind));
    const after = await billOf(url);
    return { ...billBy((name) => (after[name] - before[name]) / count), ms: median(times) };
  };
  await sleep(1_000 * EVICTED_SECONDS + delayMs, null, { signal });
  return { get: await costOf('get'), put: await costOf('put') };
}

async function timed(url: string, kind: Kind): Promise<number> {
  const [path, more] = kind === 'get' ? ['range', {}] : ['put', { value: btoa(`${Date.now()}`) }];
  const startMs = performance.now();
  await post(`${url}/v3/kv/${path}`, { key: btoa('key'), ...more });
  return performance.now() - startMs;
}
