import { setTimeout as sleep } from 'node:timers/promises';
import WebSocket from 'ws';
import { assert, must } from '../src/shared/lib/assert.ts';
import { startCluster } from './cluster.ts';
import { post, untilServed } from './cold/deployment.ts';
import { Latencies } from './latencies.ts';
import { encodedKey } from './requests.ts';
import { Client } from './scale/http.ts';
import type { System } from './system.ts';
import { type Row, renderRows } from './table.ts';

const watchers = 100;
const leaseSeconds = 3_600;
/** The runtime evicts an object after ten seconds; before that, the members fall asleep. */
const evictedMs = 22_000;
const wakes = 5;

/** The requests that a sleeping cluster is woken with, and the member that gets them. */
const requests = {
  'put at the leader': { path: '/v3/kv/put', at: 0, body: { value: '' } },
  'put at a follower': { path: '/v3/kv/put', at: 1, body: { value: '' } },
  'linearizable get at the leader': { path: '/v3/kv/range', at: 0, body: {} },
  'linearizable get at a follower': { path: '/v3/kv/range', at: 1, body: {} },
  'serializable get': { path: '/v3/kv/range', at: 1, body: { serializable: true } },
} as const;

/** What a member has counted for the bill. */
const counters = {
  'active s': 'edgetcd_active_seconds_total',
  requests: 'edgetcd_requests_total',
  'rows written': 'edgetcd_storage_rows_written_total',
} as const;

type Login = { readonly authorization: string };
type Usage = ReadonlyMap<string, readonly number[]>;

/**
 * Leaves a cluster with a lease and WebSocket watchers alone, and then wakes it.
 * @returns tables of what the members counted meanwhile, and of the first requests after sleep
 */
export async function measureIdle(
  minutes: number,
  signal: AbortSignal,
  progress: (text: string) => void,
): Promise<string> {
  const password = crypto.randomUUID();
  // One login lasts for the whole run.
  const env = { ETCD_ROOT_PASSWORD: password, ETCD_AUTH_TOKEN_TTL: `${60 * minutes + 7_200}` };
  const system = await startCluster(signal, { env });
  const { url: leaderUrl } = must(system.members[0], 'a leader');
  const login = await logIn(leaderUrl, password, signal);
  const leader = new Client(leaderUrl, 1, login);
  const sockets: WebSocket[] = [];
  try {
    const key = encodedKey(1);
    const { ID } = await leader.call('/v3/lease/grant', { TTL: leaseSeconds });
    await leader.call('/v3/kv/put', { key: encodedKey(2), value: '', lease: ID });
    const events = new Events();
    for (let i = 0; i < watchers; i++) {
      const { url } = must(system.members[i % system.members.length], 'a member');
      sockets.push(await watch(`${url.replace('http', 'ws')}/v3/watch`, key, events, login));
    }
    await sleep(evictedMs, null, { signal });
    const before = await readUsage(system, login);
    progress(`idle for ${minutes} minutes`);
    await sleep(minutes * 60_000, null, { signal });
    const after = await readUsage(system, login);

    const startMs = performance.now();
    await leader.call('/v3/kv/put', { key, value: '' });
    const putMs = performance.now() - startMs;
    await events.all;
    const heardMs = performance.now() - startMs;
    const heard = `A put then took ${putMs.toFixed(0)} ms. All ${watchers} watchers heard of it within ${heardMs.toFixed(0)} ms.`;
    return [
      `${minutes} idle minutes, by member:`,
      renderRows([['member', ...Object.keys(counters)], ...growth(before, after)]),
      heard,
      renderRows(await measureWakes(system, login, signal, progress)),
    ].join('\n\n');
  } finally {
    for (const socket of sockets) socket.terminate();
    leader.close();
    await system.stop();
  }
}

async function logIn(url: string, password: string, signal: AbortSignal): Promise<Login> {
  const request = () => post(`${url}/v3/auth/authenticate`, { name: 'root', password });
  return { authorization: `Bearer ${JSON.parse(await untilServed(request, signal)).token}` };
}

/** Counts the watchers that have heard of an event. */
class Events {
  readonly all: Promise<void>;
  #finish = (): void => {};
  #count = 0;

  constructor() {
    this.all = new Promise((resolve) => {
      this.#finish = resolve;
    });
  }

  heard(): void {
    if (++this.#count === watchers) this.#finish();
  }
}

/** Resolves when the watch is created. */
function watch(url: string, key: string, events: Events, headers: Login): Promise<WebSocket> {
  const socket = new WebSocket(url, { perMessageDeflate: false, headers });
  return new Promise((resolve, reject) => {
    socket.on('open', () => socket.send(JSON.stringify({ create_request: { key } })));
    socket.on('error', reject);
    socket.on('message', (data) => {
      if (String(data).includes('"events"')) events.heard();
      else resolve(socket);
    });
  });
}

/** The first request after each of several sleeps in which all members were evicted. */
async function measureWakes(
  { members }: System,
  login: Login,
  signal: AbortSignal,
  progress: (text: string) => void,
): Promise<Row[]> {
  const rows: Row[] = [['first request after sleep', 'median ms', 'slowest ms']];
  for (const [what, { path, at, body }] of Object.entries(requests)) {
    progress(`${what}, after ${wakes} sleeps`);
    const latencies = new Latencies();
    const { url } = must(members[at], 'a member');
    for (let i = 0; i < wakes; i++) {
      await sleep(evictedMs, null, { signal });
      const client = new Client(url, 1, login);
      const startMs = performance.now();
      await client.call(path, { key: encodedKey(1), ...body });
      latencies.record((performance.now() - startMs) * 1_000);
      client.close();
    }
    rows.push([
      what,
      ...[50, 100].map((percent) => (latencies.percentileMs(percent) ?? 0).toFixed(0)),
    ]);
  }
  return rows;
}

async function readUsage({ members }: System, headers: Login): Promise<Usage> {
  const read = async (url: string): Promise<number[]> => {
    const response = await fetch(`${url}/metrics`, { headers });
    const text = await response.text();
    assert(response.ok, `/metrics: ${text}`);
    return Object.values(counters).map((name) => sum(text, name));
  };
  return new Map(
    await Promise.all(members.map(async ({ name, url }) => [name, await read(url)] as const)),
  );
}

/** Adds up the samples of a metric over all labels. */
function sum(text: string, name: string): number {
  const samples = text.matchAll(new RegExp(`^${name}(?:\\{.*\\})? (\\S+)$`, 'gm'));
  return [...samples].reduce((total, [, value]) => total + Number(value), 0);
}

function growth(before: Usage, after: Usage): Row[] {
  return [...after].map(([name, now]) => {
    const then = before.get(name) ?? [];
    return [name, ...now.map((value, i) => (value - (then[i] ?? 0)).toFixed(0))];
  });
}
