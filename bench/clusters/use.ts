import { setTimeout as sleep } from 'node:timers/promises';
import WebSocket from 'ws';
import { prices } from '../../src/shared/config/prices.ts';
import { assert } from '../../src/shared/lib/assert.ts';
import { KINDS, type Usage } from '../../src/shared/metrics/usage.ts';
import { Client } from '../scale/http.ts';
import type { ClustersBench } from './environment.ts';
import { clusterPath, OPERATOR, readBack, writeFirst } from './named_cluster.ts';
import { untilAsleep } from './sleep.ts';

/** So many clusters are measured for each number of members. */
const sample = 5;
/** How often a client of the cluster puts a key and gets it. */
export const pauseMs = 5_000;
/** What a cluster does after its last request is part of its cost. Then it is still in memory. */
const settleMs = 6_000;

/** The usage of one cluster, on average. */
export interface ClusterUsage {
  /** To create it, with its first write, without its storage. */
  readonly creation: Usage;
  /** To wake it and use it once, without its storage. */
  readonly use: Usage;
  /** Stored by all members together. */
  readonly storedBytes: number;
}

/** Uses some clusters for minutes, all at the same time, and reads what their members counted. */
export async function measureUse(bench: ClustersBench, members: number): Promise<ClusterUsage> {
  const { member, options, signal } = bench;
  const names = Array.from({ length: sample }, (_, i) => `used-${members}-${i}`);
  const client = new Client(member.url, sample, OPERATOR);
  const read = () => Promise.all(names.map((name) => usageOf(member.url, name, members)));
  try {
    for (const name of names) {
      if (members > 1) await create(member.url, name, members);
      await writeFirst(client, name);
    }
    await sleep(settleMs, undefined, { signal });
    const created = await read();
    await untilAsleep(member.pid, signal);
    const endMs = performance.now() + options.minutes * 60_000;
    await Promise.all(names.map((name) => use(client, member.url, name, endMs, signal)));
    await sleep(settleMs, undefined, { signal });
    const used = await read();
    const average = (counted: readonly Counted[], kind: keyof Usage): number =>
      counted.reduce((sum, { usage }) => sum + usage[kind], 0) / sample;
    return {
      creation: usageBy((kind) => average(created, kind)),
      use: usageBy((kind) => average(used, kind) - average(created, kind)),
      storedBytes: used.reduce((sum, { storedBytes }) => sum + storedBytes, 0) / sample,
    };
  } finally {
    client.close();
  }
}

/** A cluster that is created by its first use has one member. */
async function create(url: string, name: string, members: number): Promise<void> {
  const init = { method: 'PUT', headers: OPERATOR, body: JSON.stringify({ members }) };
  const { status } = await fetch(url + clusterPath(name), init);
  assert(status === 201, `${name} is created, not ${status}`);
}

export function usageBy(quantity: (kind: keyof Usage) => number): Usage {
  return Object.fromEntries(KINDS.map((kind) => [kind, quantity(kind)])) as Usage;
}

/** Watches a key, and puts and gets it in turn. */
async function use(
  client: Client,
  url: string,
  name: string,
  endMs: number,
  signal: AbortSignal,
): Promise<void> {
  const socket = new WebSocket(`${url.replace('http', 'ws')}${clusterPath(name)}/v3/watch`, {
    perMessageDeflate: false,
    headers: OPERATOR,
  });
  const body = { key_utf8: 'key', value_utf8: `value of ${name}` };
  let events = 0;
  let puts = 0;
  socket.on('message', (data) => {
    if (String(data).includes('"events"')) events++;
  });
  await new Promise((resolve, reject) => {
    socket.once('message', resolve);
    socket.once('error', reject);
    socket.once('open', () => socket.send('{"create_request":{"key_utf8":"key"}}'));
  });
  while (performance.now() < endMs) {
    await client.call(`${clusterPath(name)}/v3/kv/put`, body);
    puts++;
    await readBack(client, name);
    await sleep(pauseMs, undefined, { signal });
  }
  socket.terminate();
  assert(events === puts, `${name}: ${events} events of ${puts} puts`);
}

interface Counted {
  readonly usage: Usage;
  readonly storedBytes: number;
}

/** Adds up the members. A scrape of a single member saves what it shows. */
async function usageOf(url: string, name: string, members: number): Promise<Counted> {
  const texts = await Promise.all(
    Array.from({ length: members }, async (_, i) => {
      const headers = { ...OPERATOR, 'X-Etcd-Endpoint': `m${i + 1}` };
      const response = await fetch(`${url}${clusterPath(name)}/metrics`, { headers });
      assert(response.ok, `the metrics of ${name}: ${response.status}`);
      return response.text();
    }),
  );
  const sum = (series: string): number =>
    texts.reduce((total, text) => total + sampleOf(text, series), 0);
  const dollars = (kind: keyof Usage): number =>
    sum(`edgetcd_estimated_cost_dollars_total{kind="${kind}"}`);
  return {
    // Stored bytes cost the same at any time, so the month has them and a use has not.
    usage: usageBy((kind) => (kind === 'storage' ? 0 : dollars(kind) / prices[kind].dollars)),
    storedBytes: sum('edgetcd_storage_bytes'),
  };
}

function sampleOf(text: string, series: string): number {
  const line = text.split('\n').find((each) => each.startsWith(`${series} `));
  assert(line !== undefined, `/metrics has ${series}`);
  return Number(line.slice(series.length + 1));
}
