import { setTimeout as sleep } from 'node:timers/promises';
import { readCost } from '../../src/browse/cost.ts';
import { Etcd } from '../../src/client/index.ts';
import { HOST_LOCATIONS } from '../../src/shared/api/placement/location.ts';
import { billing, prices } from '../../src/shared/config/prices.ts';
import { poolLimits } from '../../src/shared/config/reads/replica_pool.ts';
import { replicaLimits } from '../../src/shared/config/reads/replicas.ts';
import { renderMarkdown } from '../table.ts';
import { type Layout, startDeployment } from './deployment.ts';
import { type Audience, BENCH_PATH, KEY, type Tally } from './watchers_tally.ts';

/** The continents of the watchers, and the locations of their replicas. */
const PLACES = { EU: 'weur', OC: 'oc' } as const;
const LOCATIONS = Object.keys(PLACES).length;

const LAYOUT: Layout = {
  name: 'watchers',
  worker: 'watchers_worker.ts',
  locations: ['weur', 'weur', 'weur'],
  variables: {
    EDGETCD_REPLICAS: Object.values(PLACES).join(),
    EDGETCD_REPLICAS_MAX: String(replicaLimits.perLocationMax),
  },
};

/** At each size. */
const EVENTS = 5;
/** The small size fits one replica in each location. */
const FEW = 2_000;
const MILLION = 1_000_000;
const DELIVERY_MS_MAX = 120_000;
/** A replica sleeps again after this time, so each event pays for its own wake. */
const AWAKE_MS = replicaLimits.awakeMs + replicaLimits.tickMs;

/** The figures of one size. Calls are those for one event. */
interface Row {
  readonly watchers: number;
  readonly atMembers: number;
  readonly replicas: number;
  readonly leaderCalls: number;
  readonly replicaCalls: number;
  readonly deliveryMs: number;
}

/**
 * Connects watchers of one key from two continents, first few and then many, and counts the calls
 * between objects for an event. It adds no distances, because it counts.
 * @throws unless each watcher gets every event once, in order
 */
export async function measureWatchers(
  _seconds: number,
  signal: AbortSignal,
  progress: (text: string) => void,
  watchers: number,
): Promise<string> {
  const { url, stop } = await startDeployment(LAYOUT, 1, signal);
  const stage = new Stage(url, signal);
  try {
    const rows: Row[] = [];
    for (const size of [Math.min(FEW, Math.floor(watchers / 2)), watchers]) {
      progress(`watchers: ${size} connect`);
      await stage.fill(size);
      rows.push(await stage.measure());
    }
    return `${table(rows)}\n\n${million(rows[1] as Row)}`;
  } finally {
    stage.close();
    await stop();
  }
}

class Stage {
  readonly #url: string;
  readonly #signal: AbortSignal;
  readonly #etcd: Etcd;
  /** The watchers last as long as these responses. */
  readonly #readers: ReadableStreamDefaultReader[] = [];
  #next = 1;
  #watchers = 0;
  #delivered = 0;

  constructor(url: string, signal: AbortSignal) {
    this.#url = url;
    this.#signal = signal;
    this.#etcd = new Etcd({ endpoints: url, timeoutMs: DELIVERY_MS_MAX });
  }

  async fill(size: number): Promise<void> {
    const continents = Object.keys(PLACES);
    const share = Math.min(Math.ceil((size - this.#watchers) / LOCATIONS), FEW / LOCATIONS);
    // In steps, because Node's fetch gives up on a response that is silent for five minutes.
    for (let step = 0; this.#watchers < size; step++) {
      const count = Math.min(size - this.#watchers, share);
      const continent = continents[step % LOCATIONS] as string;
      const body = JSON.stringify({ count, continent, next: this.#next } satisfies Audience);
      const init = { method: 'POST', body, signal: this.#signal };
      const reader = (await fetch(this.#url + BENCH_PATH, init)).body?.getReader();
      if (reader) this.#readers.push(reader);
      await reader?.read();
      this.#watchers += count;
    }
  }

  async measure(): Promise<Row> {
    // The first event also ends what the new watches have begun.
    await this.#publish();
    const before = await this.#tally();
    const times: number[] = [];
    for (let i = 0; i < EVENTS; i++) times.push(await this.#publish());
    const after = await this.#tally();
    const each = (...names: (keyof Tally)[]) =>
      names.reduce((sum, name) => sum + after[name] - before[name], 0) / EVENTS;
    const { replicas } = readCost(await this.#etcd.maintenance.metrics());
    return {
      watchers: after.watchers,
      atMembers: replicas.reduce((rest, { sockets }) => rest - sockets, after.watchers),
      replicas: replicas.length,
      leaderCalls: each('pushesByLeader', 'callsToMembers'),
      replicaCalls: each('pushesByReplicas', 'callsToReplicas'),
      deliveryMs: times.sort((a, b) => a - b)[Math.floor(EVENTS / 2)] ?? 0,
    };
  }

  close(): void {
    for (const reader of this.#readers) reader.cancel().catch(() => {});
    this.#etcd.close();
  }

  /** @returns the time until the last watcher has the event */
  async #publish(): Promise<number> {
    const startMs = performance.now();
    await this.#etcd.put(KEY, String(this.#next++));
    this.#delivered += this.#watchers;
    while ((await this.#tally()).delivered < this.#delivered) {
      if (performance.now() > startMs + DELIVERY_MS_MAX) throw new Error('watchers miss an event');
      await sleep(20, undefined, { signal: this.#signal });
    }
    const tookMs = performance.now() - startMs;
    await sleep(AWAKE_MS, undefined, { signal: this.#signal });
    return tookMs;
  }

  async #tally(): Promise<Tally> {
    const response = await fetch(this.#url + BENCH_PATH, { signal: this.#signal });
    const tally = (await response.json()) as Tally;
    if (tally.lost + tally.wrong === 0 && tally.watchers === this.#watchers) return tally;
    throw new Error(`watchers are lost, or got wrong events: ${JSON.stringify(tally)}`);
  }
}

const whole = (value: number): string => Math.round(value).toLocaleString('en');

function table(rows: readonly Row[]): string {
  const head = [
    ...['watchers, each with every event once', 'of them at members', 'replicas'],
    ...["the leader's calls for an event", 'calls between replicas', 'ms to the last, on one core'],
  ];
  const cells = rows.map((row) => [
    ...[row.watchers, row.atMembers, row.replicas].map(whole),
    ...[row.leaderCalls, row.replicaCalls].map((calls) => calls.toFixed(1)),
    whole(row.deliveryMs),
  ]);
  return renderMarkdown(head, cells);
}

/** The calculation from the counts of the large size, at list prices. */
function million({ watchers, replicas, leaderCalls, replicaCalls, deliveryMs }: Row): string {
  if (replicas <= LOCATIONS) return 'The calculation for a million needs more watchers.';
  const locations = HOST_LOCATIONS.length;
  const perLocation = Math.ceil(MILLION / poolLimits.sockets / locations);
  const all = perLocation * locations;
  const byLeader = (leaderCalls / LOCATIONS) * locations;
  const between = (replicaCalls / (replicas - LOCATIONS)) * (all - locations);
  const sendMs = (deliveryMs / watchers) * poolLimits.sockets;
  const gigabyteSeconds = (all * billing.objectGigabytes * (AWAKE_MS + sendMs)) / 1_000;
  const dollars =
    (byLeader + between) * prices.requests.dollars + gigabyteSeconds * prices.duration.dollars;
  return [
    `A million watchers, computed from the last row:`,
    `- ${locations} locations with ${perLocation} replicas of ${whole(poolLimits.sockets)} sockets are ${all} replicas.`,
    `- An event takes ${whole(byLeader)} calls of the leader, and ${whole(between)} between replicas.`,
    `- Each replica sends it in ${whole(sendMs)} ms, and stays awake for ${whole(AWAKE_MS)} ms more.`,
    `- These calls and seconds cost $${dollars.toFixed(4)}, without the rows that each replica writes.`,
  ].join('\n');
}
