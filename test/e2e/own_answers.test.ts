import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { freePort } from '../../src/node/supervisor/ports.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { intBetween, type Prng, seededPrng } from '../../src/shared/lib/prng.ts';
import { allowErrors, LATE_BATCH } from '../support/error_logs.ts';
import { program } from '../support/node/program.ts';
import { Certificates, hasOpenssl } from './certificates.ts';
import { put } from './client.ts';
import { freeFirstPort, Workshop } from './cluster.ts';
import {
  GrpcClient,
  JsonClient,
  type Pace,
  type PacedClient,
  type Pair,
  SessionClient,
} from './paced_clients.ts';

/**
 * Every client gets complete responses to its own requests, regardless of the other clients. Each
 * value contains its key, which exposes bytes of another response. For a longer run:
 * `OWN_ANSWERS_ROUNDS=200 OWN_ANSWERS_SEED=7 npm run test:e2e own_answers`.
 */

const ROUNDS = Number(process.env['OWN_ANSWERS_ROUNDS'] ?? 2);
const SEED = Number(process.env['OWN_ANSWERS_SEED'] ?? 1);
const TIMEOUT_MS = 120_000 + ROUNDS * 5_000;
/** The clients of each kind. In total there are some hundreds of connections. */
const QUICK = 24;
const SLOW = 4;
const STOPPED = 4;
/** More than the socket buffers hold of an unread response. */
const LONG = { prefix: 'long/', keys: 12, valueBytes: 150_000 };

// On a busy machine, a call gives up its batch, or a second member serves it.
allowErrors(LATE_BATCH);

const workshop = new Workshop();
const urls = { member: '', named: '', proxy: '', tls: '' };
let authority: Buffer | undefined;
/** The first revision of the long values. */
let firstRevision = 0;

beforeAll(async () => {
  const port = await freeFirstPort();
  const env = { EDGETCD_CLUSTERS: 'open' };
  const cluster = await workshop.launch({ dataDir: workshop.dataDir(), port, env });
  urls.member = must(cluster.endpoints[0], 'a cluster has an endpoint');
  urls.named = `${urls.member}/clusters/named`;
  urls.proxy = await workshop.proxy(await freePort(), ['--endpoints', urls.member]);
  if (hasOpenssl) await startTls();
  for (let i = 0; i < LONG.keys; i++) {
    const key = `${LONG.prefix}${i}`;
    const revision = await put(urls.member, key, namedValue(key, LONG.valueBytes));
    await put(urls.named, key, namedValue(key, LONG.valueBytes));
    if (i === 0) firstRevision = revision;
  }
}, 120_000);

afterAll(() => workshop.clear());

async function startTls(): Promise<void> {
  const certificates = new Certificates(workshop.dataDir());
  const { cert, key } = certificates.issue('server');
  const port = await freePort();
  const flags = ['--cert-file', cert, '--key-file', key, '--listen', `127.0.0.1:${port}`];
  const command = [program, 'grpc-proxy', '--endpoints', urls.member, ...flags];
  await workshop.program(process.execPath, command).waitFor(/gRPC at/, 20_000);
  authority = readFileSync(certificates.ca);
  urls.tls = `https://127.0.0.1:${port}`;
}

function namedValue(key: string, bytes: number): string {
  return `${key}=`.repeat(Math.ceil(bytes / (key.length + 1)));
}

const BUSY = /timed out|too many requests|httpproxy: |status (4|8|14)$|socket hang up|ECONNRESET/;

/** Keys whose value is not their own, or that were not requested. */
function foreignPairs(pairs: readonly Pair[], prefix: string): string[] {
  return pairs
    .filter(({ key, value }) => !key.startsWith(prefix) || value !== namedValue(key, value.length))
    .map(({ key }) => key);
}

function rangeOf(prefix: string) {
  return { key: utf8(prefix), rangeEnd: utf8(`${prefix.slice(0, -1)}0`) };
}

/**
 * Retries a call until it succeeds: calls time out on a busy machine, and members close idle
 * connections. A response that cannot be parsed is a failure, and is not retried.
 */
async function insist<T>(call: () => Promise<T>): Promise<T> {
  const deadlineMs = performance.now() + 60_000;
  for (;;) {
    try {
      return await call();
    } catch (error) {
      if (!BUSY.test(String(error)) || performance.now() > deadlineMs) throw error;
      await sleep(100);
    }
  }
}

/** Writes keys of its own, and reads them one by one and together. */
async function work(client: PacedClient, prefix: string, pace: Pace, prng: Prng): Promise<void> {
  for (let round = 0; round < ROUNDS; round++) {
    const key = `${prefix}${round % 8}`;
    const value = namedValue(key, 10 ** intBetween(prng, 1, 4));
    await answerOf(client, '/v3/kv/put', { key: utf8(key), value: utf8(value) }, pace);
    expect(await answerOf(client, '/v3/kv/range', { key: utf8(key) }, pace)).toEqual([
      { key, value },
    ]);
    const all = await answerOf(client, '/v3/kv/range', rangeOf(prefix), pace);
    expect([all.length, foreignPairs(all, prefix)]).toEqual([Math.min(round + 1, 8), []]);
  }
}

function answerOf(client: PacedClient, ...call: Parameters<PacedClient['call']>) {
  return insist(() => client.call(...call));
}

async function readLong(client: PacedClient, pace: Pace): Promise<void> {
  const all = await answerOf(client, '/v3/kv/range', rangeOf(LONG.prefix), pace);
  expect([all.length, foreignPairs(all, LONG.prefix)]).toEqual([LONG.keys, []]);
}

/**
 * The events of a watch from the first revision. The client reads nothing until `until` resolves.
 */
async function watch(client: JsonClient, until: Promise<void>): Promise<void> {
  const { key, rangeEnd: end } = rangeOf(LONG.prefix);
  const range = {
    key: Buffer.from(key).toString('base64'),
    range_end: Buffer.from(end).toString('base64'),
  };
  const request = { create_request: { ...range, start_revision: String(firstRevision) } };
  const lines = await insist(() => client.open('/v3/watch', request));
  await until;
  // The test ends the stream by closing the connection.
  const reader = createInterface({ input: lines }).on('error', () => undefined);
  let count = 0;
  for await (const line of reader) {
    if (line === '') continue;
    const { result } = JSON.parse(line);
    expect(result, line.slice(0, 200)).toBeDefined();
    for (const { kv } of result.events ?? []) {
      const [name, value] = [kv.key, kv.value].map((text) =>
        Buffer.from(text, 'base64').toString(),
      );
      expect(foreignPairs([{ key: name ?? '', value: value ?? '' }], LONG.prefix)).toEqual([]);
      count++;
    }
    if (count === LONG.keys) break;
  }
  expect(count).toBe(LONG.keys);
}

const kinds: Readonly<Record<string, () => PacedClient>> = {
  http: () => new JsonClient(urls.member),
  named: () => new JsonClient(urls.named),
  'named session': () => new SessionClient(urls.named),
  proxy: () => new JsonClient(urls.proxy),
  session: () => new SessionClient(urls.member),
  grpc: () => new GrpcClient(urls.member),
  ...(hasOpenssl ? { tls: () => new GrpcClient(urls.tls, authority) } : {}),
};

it(
  `each client gets the responses to its own requests (seed ${SEED}, ${ROUNDS} rounds)`,
  async () => {
    const prng = seededPrng(SEED);
    const clients: PacedClient[] = [];
    const open = <C extends PacedClient>(client: C): C => {
      clients.push(client);
      return client;
    };
    let release = (): void => undefined;
    const end = new Promise<void>((resolve) => {
      release = resolve;
    });
    const busy: Promise<void>[] = [];
    const stopped = [urls.member, urls.proxy].map((url) => watch(open(new JsonClient(url)), end));
    for (const [kind, create] of Object.entries(kinds)) {
      for (let i = 0; i < STOPPED; i++) stopped.push(readLong(open(create()), end));
      for (let i = 0; i < SLOW; i++) busy.push(readLong(open(create()), 'slow'));
      for (let i = 0; i < QUICK + SLOW; i++) {
        busy.push(work(open(create()), `own/${kind}/${i}/`, i < QUICK ? 'quick' : 'slow', prng));
      }
    }
    const failures: unknown[] = [];
    const note = (results: readonly PromiseSettledResult<void>[]): void => {
      for (const result of results) if (result.status === 'rejected') failures.push(result.reason);
    };
    // Handles the rejections of paused readers, too, which would otherwise be reported as
    // unhandled.
    const late = Promise.allSettled(stopped);
    note(await Promise.allSettled(busy));
    release();
    note(await late);
    for (const client of clients) client.close();
    expect(failures).toEqual([]);
  },
  TIMEOUT_MS,
);
