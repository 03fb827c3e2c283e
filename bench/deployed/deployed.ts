import { type Bench, fillKeys, measureAll, warmUp } from '../measure.ts';
import { type SeriesSummary, summarize } from '../summary.ts';
import type { System } from '../system.ts';
import { withLogin } from './client_load.ts';
import { startHandWritten, startWorker } from './one_worker.ts';

/** The results of the path that a deployment has: Worker, Hono, Durable Object. */
export interface DeployedResults {
  /** One Worker with three members. */
  readonly worker: readonly SeriesSummary[];
  /** Three Workers with one member each. So is `client`. */
  readonly plain: readonly SeriesSummary[];
  readonly client: readonly SeriesSummary[];
  /** The rival is a hand-written Durable Object. */
  readonly object: readonly SeriesSummary[];
}

export async function measureDeployed(front: Bench): Promise<DeployedResults> {
  const { parts } = front.options;
  const bench = { ...front, systems: front.systems.map(atOwnPorts) };
  const byClient = () =>
    withLogin(bench.systems, (generator) => summariesOf({ ...bench, generator }));
  return {
    worker: parts.includes('worker') ? await inOneWorker(bench) : [],
    plain: parts.includes('deployed') ? await summariesOf(bench) : [],
    client: parts.includes('client') ? await byClient() : [],
    object: parts.includes('object') ? await besideObject(bench) : [],
  };
}

function atOwnPorts({ front: _, ...system }: System): System {
  const members = system.members.map((member) => ({ ...member, url: member.ownUrl ?? member.url }));
  return { ...system, members };
}

/** The rival is the etcd that already runs, or the same Worker of another checkout. */
function inOneWorker(bench: Bench): Promise<SeriesSummary[]> {
  const { signal, systems, options } = bench;
  const { against } = options;
  const ours = () => startWorker(3, signal);
  if (against === null) return withStarted(bench, [ours], systems.slice(1));
  return withStarted(bench, [ours, () => startWorker(3, signal, against)]);
}

function besideObject(bench: Bench): Promise<SeriesSummary[]> {
  // One member serves both kinds of get alike.
  const kinds = bench.options.kinds.filter((kind) => kind !== 'ser');
  const own = { ...bench, options: { ...bench.options, kinds } };
  return withStarted(own, [() => startWorker(1, bench.signal), startHandWritten]);
}

/** Starts systems for one comparison, and stops them afterwards. */
async function withStarted(
  bench: Bench,
  starts: readonly (() => Promise<System>)[],
  running: readonly System[] = [],
): Promise<SeriesSummary[]> {
  const started: System[] = [];
  try {
    for (const start of starts) started.push(await start());
    for (const system of started) await fillKeys(bench, system);
    return await summariesOf({ ...bench, systems: [...started, ...running] });
  } finally {
    await Promise.all(started.map((system) => system.stop()));
  }
}

export async function summariesOf(bench: Bench): Promise<SeriesSummary[]> {
  const { systems, options } = bench;
  for (const system of systems) await warmUp(bench, system);
  return (await measureAll(bench)).map((series) => summarize(series, options.seconds));
}
