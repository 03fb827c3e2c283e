import { randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { bundleWorker } from '../../src/node/supervisor/bundle.ts';
import { compatibilityDate } from '../../src/node/supervisor/workerd_config.ts';
import { launchMiniflare } from '../../test/support/miniflare.ts';
import { median } from '../summary.ts';
import { fixed, renderRows, whole } from '../table.ts';

const CALLERS = 32;
const KEYS = 1_000;
/** Both sides take short turns, so that other load on the machine slows them alike. */
export const TURN_MS = 500;
export const WARM_UP_ROUNDS = 6;

interface Call {
  readonly path: string;
  readonly headers?: Record<string, string>;
  readonly body?: string | Uint8Array;
}

interface Comparison {
  readonly name: string;
  readonly members: number;
  readonly measured: () => Call;
  readonly reference: () => Call;
}

const anyKey = () => `key${Math.floor(Math.random() * KEYS)}`;
const put = () => ({
  path: '/v3/kv/put',
  body: JSON.stringify({ key: btoa(anyKey()), value: btoa('x'.repeat(256)) }),
});

const COMPARISONS: readonly Comparison[] = [
  {
    name: 'increment in a Worker, against its own Durable Object',
    members: 1,
    measured: () => ({ path: '/counter' }),
    reference: () => ({ path: '/own' }),
  },
  {
    name: 'put in a Worker, against one without a key',
    members: 3,
    measured: () => ({ path: `/put?${anyKey()}` }),
    reference: () => ({ path: `/put-without-key?${anyKey()}` }),
  },
  {
    name: 'a put at the gateway, against one without a key',
    members: 3,
    measured: () => ({ ...put(), headers: { 'idempotency-key': randomUUID() } }),
    reference: put,
  },
];

/** Compares counters and idempotency keys with their alternatives, under Miniflare. */
export async function measureOnce(
  seconds: number,
  signal: AbortSignal,
  progress: (text: string) => void,
): Promise<string> {
  const script = await bundleWorker(fileURLToPath(new URL('once_worker.ts', import.meta.url)));
  const rows: string[][] = [];
  for (const comparison of COMPARISONS) {
    progress(comparison.name);
    const rounds = await withDeployment(script, comparison.members, (url) =>
      takeTurns(url, comparison, Math.ceil((1_000 * seconds) / TURN_MS), signal),
    );
    const rates = [0, 1].map((side) => whole(median(rounds.map((round) => round[side] ?? 0))));
    const ratio = median(rounds.map(([measured, reference]) => measured / reference));
    rows.push([comparison.name, `${comparison.members}`, ...rates, fixed(ratio, 2)]);
  }
  const titles = [`${CALLERS} callers`, 'members', 'a second', 'the other', 'ratio'];
  return renderRows([titles, ...rows]);
}

async function withDeployment<T>(
  script: string,
  members: number,
  use: (url: URL) => Promise<T>,
): Promise<T> {
  const resourcePersistencePath = mkdtempSync(join(tmpdir(), 'edgetcd-bench-once-'));
  const names = Array.from({ length: members }, (_, i) => `m${i + 1}=do://m${i + 1}`);
  const miniflare = launchMiniflare({
    ...{ script, modules: true, compatibilityDate, resourcePersistencePath },
    bindings: {
      ETCD_INITIAL_CLUSTER: names.join(),
      ETCD_LOG_LEVEL: 'error',
      EDGETCD_ACCESS_LOG: 'off',
      ALLOW_NONE_AUTHENTICATION: 'yes',
      EDGETCD_FEATURE_DELAY: '0',
    },
    durableObjects: {
      MEMBER: { className: 'EtcdMember', useSQLite: true },
      OWN: { className: 'OwnCounter', useSQLite: true },
    },
  });
  try {
    return await use(await miniflare.ready);
  } finally {
    await miniflare.dispose();
    rmSync(resourcePersistencePath, { recursive: true, force: true });
  }
}

/** @returns both rates of each round */
async function takeTurns(
  url: URL,
  { measured, reference }: Comparison,
  count: number,
  signal: AbortSignal,
): Promise<[number, number][]> {
  const agent = new Agent({ keepAlive: true });
  const rate = (next: () => Call) => rateOf(() => send(url, agent, next()));
  const rounds: [number, number][] = [];
  try {
    // The client waits until the cluster serves.
    await send(url, agent, { path: '/counter' });
    for (let round = 0; round < WARM_UP_ROUNDS + count; round++) {
      signal.throwIfAborted();
      const before = round % 2 === 0 ? await rate(reference) : null;
      rounds.push([await rate(measured), before ?? (await rate(reference))]);
    }
    return rounds.slice(WARM_UP_ROUNDS);
  } finally {
    agent.destroy();
  }
}

export async function rateOf(call: () => Promise<void>): Promise<number> {
  const startMs = performance.now();
  let done = 0;
  const caller = async () => {
    for (; performance.now() < startMs + TURN_MS; done++) await call();
  };
  await Promise.all(Array.from({ length: CALLERS }, caller));
  return (1_000 * done) / (performance.now() - startMs);
}

export function send(
  url: URL,
  agent: Agent,
  { path, headers = {}, body = '' }: Call,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const sent = request(new URL(path, url), { method: 'POST', headers, agent }, (response) => {
      const ended = (content: string) =>
        response.statusCode === 200 ? resolve() : reject(new Error(`${path}: ${content}`));
      text(response).then(ended, reject);
    });
    sent.on('error', reject).end(body);
  });
}
