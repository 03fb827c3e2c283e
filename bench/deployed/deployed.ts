import { type Bench, fillKeys, measureAll, warmUp } from '../measure.ts';
import { type SeriesSummary, summarize } from '../summary.ts';
import type { System } from '../system.ts';
import { withLogin } from './client_load.ts';
import { startHandWritten, startOneMember } from './one_member.ts';

/** The results of the path that a deployment has: Worker, Hono, Durable Object. */
export interface DeployedResults {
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
    plain: parts.includes('deployed') ? await summariesOf(bench) : [],
    client: parts.includes('client') ? await byClient() : [],
    object: parts.includes('object') ? await besideObject(bench) : [],
  };
}

function atOwnPorts({ front: _, ...system }: System): System {
  const members = system.members.map((member) => ({ ...member, url: member.ownUrl ?? member.url }));
  return { ...system, members };
}

async function besideObject(bench: Bench): Promise<SeriesSummary[]> {
  const systems: System[] = [];
  // One member serves both kinds of get alike.
  const kinds = bench.options.kinds.filter((kind) => kind !== 'ser');
  try {
    systems.push(await startOneMember(bench.signal));
    systems.push(await startHandWritten());
    const own = { ...bench, systems, options: { ...bench.options, kinds } };
    for (const system of systems) await fillKeys(own, system);
    return await summariesOf(own);
  } finally {
    await Promise.all(systems.map((system) => system.stop()));
  }
}

export async function summariesOf(bench: Bench): Promise<SeriesSummary[]> {
  const { systems, options } = bench;
  for (const system of systems) await warmUp(bench, system);
  return (await measureAll(bench)).map((series) => summarize(series, options.seconds));
}
