import { Agent } from 'node:http';
import { Etcd } from '../src/client/index.ts';
import { must } from '../src/shared/lib/assert.ts';
import { startCluster } from './cluster.ts';
import { microsecondsOf, takeTurns } from './cpu_turns.ts';
import { startWorker } from './deployed/one_worker.ts';
import { rateOf, send } from './once/once.ts';
import type { System } from './system.ts';
import { renderRows, whole } from './table.ts';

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
        rows.push([`${name}, ${method}`, ...(await takeTurns(turns, seconds, signal))]);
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
