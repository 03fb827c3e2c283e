import { Agent } from 'node:http';
import { must } from '../src/shared/lib/assert.ts';
import { microsecondsOf, takeTurns } from './cpu_turns.ts';
import { startWorker } from './deployed/one_worker.ts';
import { rateOf, send } from './once/once.ts';
import { encodedValue, putPath } from './requests.ts';
import { renderRows } from './table.ts';

/** So few keys fit a member's cache, and nearly every put of a run renews a TTL. */
const KEYS = 1_000;
const VALUE = encodedValue(256);

function putOf(prefix: string, fields: object) {
  const key = btoa(`${prefix}/${Math.floor(Math.random() * KEYS)}`);
  return { path: putPath, body: JSON.stringify({ key, value: VALUE, ...fields }) };
}

/** Compares the CPU time of a put that renews a TTL with that of a plain put, at three members. */
export async function measureTtl(
  seconds: number,
  against: string | null,
  signal: AbortSignal,
): Promise<string> {
  const rows = [['CPU time of a call, µs', 'put', 'ttl-put', 'ratio']];
  for (const checkout of against === null ? [undefined] : [undefined, against]) {
    const system = await startWorker(3, signal, checkout);
    const agent = new Agent({ keepAlive: true });
    try {
      const url = new URL(must(system.members[0], 'a cluster has a member').url);
      const turns = [() => putOf('plain', {}), () => putOf('timed', { ttl: 3_000 })].map(
        (put) => () => microsecondsOf(system, () => send(url, agent, put()), rateOf),
      );
      rows.push([checkout ?? 'this checkout', ...(await takeTurns(turns, seconds, signal))]);
    } finally {
      agent.destroy();
      await system.stop();
    }
  }
  return renderRows(rows);
}
