import { Agent } from 'node:http';
import { Etcd } from '../src/client/index.ts';
import { must } from '../src/shared/lib/assert.ts';
import { startCluster } from './cluster.ts';
import { cpuGrowth, readCpuSeconds } from './cpu.ts';
import { startWorker } from './deployed/one_worker.ts';
import { rateOf, send, TURN_MS, WARM_UP_ROUNDS } from './once/once.ts';
import { median } from './summary.ts';
import type { System } from './system.ts';
import { fixed, renderRows, whole } from './table.ts';

const PASSWORD = 'a-password-of-thirty-two-letters';
const KEY = btoa('app/a');
const CALLS = {
  get: { path: '/v3/kv/range', body: JSON.stringify({ key: KEY }) },
  put: { path: '/v3/kv/put', body: JSON.stringify({ key: KEY, value: btoa('x'.repeat(256)) }) },
};
/** So many different wrong passwords show the time of one hash. */
const HASHES = 20;

const basic = (password: string) => `Basic ${btoa(`app:${password}`)}`;

/** Compares the CPU time of warm calls with a password and with a token, at three members. */
export async function measurePassword(
  seconds: number,
  signal: AbortSignal,
  progress: (text: string) => void,
): Promise<string> {
  const rows = [['CPU time of a call, µs', 'token', 'password', 'ratio']];
  const rounds = Math.ceil((1_000 * seconds) / TURN_MS);
  const starts = {
    'the Worker': () => startWorker(3, signal),
    'npm start': () => startCluster(signal),
  };
  for (const [name, start] of Object.entries(starts)) {
    const system = await start();
    const agent = new Agent({ keepAlive: true });
    try {
      const url = new URL(must(system.members[0], 'a cluster has a member').url);
      const tokens = [await secure(url), basic(PASSWORD)];
      for (const [method, call] of Object.entries(CALLS)) {
        progress(`${name}, ${method}`);
        const turns = tokens.map(
          (authorization) => () =>
            microsecondsOf(
              system,
              () => send(url, agent, { ...call, headers: { authorization } }),
              rateOf,
            ),
        );
        rows.push([`${name}, ${method}`, ...(await takeTurns(turns, rounds, signal))]);
      }
      rows.push([`${name}, a hash`, '', whole(await hashMicroseconds(system, url)), '']);
    } finally {
      agent.destroy();
      await system.stop();
    }
  }
  return renderRows(rows);
}

/** Enables authentication, with a user for one prefix. @returns the token of that user */
async function secure({ origin }: URL): Promise<string> {
  using etcd = new Etcd({ endpoints: origin, timeoutMs: 60_000 });
  const { auth } = etcd;
  await auth.role('app').create();
  await auth.role('app').grant('Readwrite', { prefix: 'app/' });
  for (const name of ['root', 'app']) {
    await auth.user(name).create(PASSWORD);
    await auth.user(name).addRole(name);
  }
  await auth.enable();
  return (await etcd.call('/v3/auth/authenticate', { name: 'app', password: PASSWORD })).token;
}

/** @returns the medians of both sides, and of their ratios */
async function takeTurns(
  turns: readonly (() => Promise<number>)[],
  count: number,
  signal: AbortSignal,
): Promise<string[]> {
  const rounds: [number, number][] = [];
  for (let round = -WARM_UP_ROUNDS; round < count; round++) {
    signal.throwIfAborted();
    const times: [number, number] = [0, 0];
    for (const side of round % 2 === 0 ? [0, 1] : [1, 0]) {
      times[side] = await must(turns[side], 'there are two sides')();
    }
    if (round >= 0) rounds.push(times);
  }
  const [tokenUs, passwordUs] = [rounds.map(([us]) => us), rounds.map(([, us]) => us)];
  const ratio = median(rounds.map(([token, password]) => password / token));
  return [whole(median(tokenUs)), whole(median(passwordUs)), fixed(ratio, 2)];
}

function hashMicroseconds(system: System, url: URL): Promise<number> {
  const { path, body } = CALLS.get;
  const wrong = async () => {
    const headers = { authorization: basic(crypto.randomUUID()) };
    await (await fetch(new URL(path, url), { method: 'POST', headers, body })).text();
  };
  return microsecondsOf(system, wrong, async (call) => {
    for (let i = 0; i < HASHES; i++) await call();
  });
}

/** The CPU time of all processes of the system for one call. @param repeat makes the calls */
async function microsecondsOf(
  system: System,
  call: () => Promise<void>,
  repeat: (call: () => Promise<void>) => Promise<unknown>,
): Promise<number> {
  const before = readCpuSeconds(system);
  let calls = 0;
  await repeat(() => call().then(() => void calls++));
  const seconds = [...cpuGrowth(before, readCpuSeconds(system)).values()];
  return (1e6 * seconds.reduce((sum, each) => sum + each, 0)) / calls;
}
