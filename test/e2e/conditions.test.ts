import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { FAULT_PATH } from '../../src/cli/conditions/with_conditions.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { allowErrors } from '../support/error_logs.ts';
import { eventually, freeFirstPort, StartedCommand, Workshop } from './cluster.ts';
import { openTextSocket } from './text_socket.ts';

const workshop = new Workshop();
let command: StartedCommand | null = null;
afterEach(async () => {
  await command?.stop('SIGINT');
  await workshop.clear();
});

/** Runs `npm run dev -- --conditions`, with one member in each of three continents. */
async function start(conditions: object): Promise<number> {
  const directory = workshop.dataDir();
  const file = join(directory, 'conditions.json');
  writeFileSync(file, JSON.stringify(conditions));
  const port = await freeFirstPort();
  const flags = ['--port', String(port), '--inspector-port', '0', '--persist-to', directory];
  const hints = ['--var', 'ETCD_LOCATION_HINTS:m1=weur,m2=enam,m3=apac'];
  command = new StartedCommand(['--conditions', file, ...flags, ...hints], {}, 'dev');
  await command.waitFor(/Ready on/, 60_000);
  return port;
}

async function post(port: number, path: string, body: object, continent: string) {
  const startMs = performance.now();
  const headers = { 'cf-ipcontinent': continent };
  const init = { method: 'POST', body: JSON.stringify(body), headers };
  const response = await fetch(`http://127.0.0.1:${port}${path}?utf8=true`, init);
  const text = await response.text();
  return { status: response.status, text, ms: performance.now() - startMs };
}

const put = (port: number, key: string, continent = 'EU') =>
  post(port, '/v3/kv/put', { key_utf8: key, value_utf8: 'v' }, continent);

const isWritable = (port: number) =>
  eventually('writable', 60_000, async () => (await put(port, 'a')).status === 200);

describe('a local deployment under the conditions of the platform', () => {
  it('takes the time of every way', async () => {
    const port = await start({ syncMs: 30 });
    await isWritable(port);
    // Lower bounds only: the machine may be slow. Each continent reads at its nearest member.
    const range = { key_utf8: 'a', serializable: true };
    for (const [continent, ms] of [
      ['EU', 11],
      ['NA', 29],
      ['SA', 120],
    ] as const) {
      const read = await post(port, '/v3/kv/range', range, continent);
      expect(read.status).toBe(200);
      expect(read.ms).toBeGreaterThan(ms - 2);
    }
    // To the leader, which needs one more member in another continent and two durable writes.
    expect((await put(port, 'a')).ms).toBeGreaterThan(11 + 85 + 30 - 4);
    const unknown = await post(port, '/v3/kv/range', range, 'XX');
    expect(unknown).toMatchObject({ status: 400, text: expect.stringContaining('AF, AS, EU') });
  });

  it('serves through a stall, and through errors at a statement and at a commit', async () => {
    allowErrors(/Durable Object storage|SQLITE_NOMEM|Network connection lost/);
    const port = await start({});
    await isWritable(port);
    const inject = (fault: object) =>
      fetch(`http://127.0.0.1:${port}${FAULT_PATH}`, {
        method: 'POST',
        body: JSON.stringify(fault),
      });
    expect(await (await inject({ member: 'm9' })).text()).toContain('m1, m2, m3');
    for (const [fault, logged] of [
      [{ error: 'statement' }, /SQLITE_NOMEM|Network connection lost/],
      [{ error: 'commit' }, /Internal error in Durable Object storage/],
      [{ stallMs: 600_000 }, null],
    ] as const) {
      expect((await inject({ member: 'm1', ...fault })).status).toBe(204);
      const headers = { 'idempotency-key': JSON.stringify(Object.values(fault)[0]) };
      const url = `http://127.0.0.1:${port}/v3/keys/${Object.values(fault)[0]}`;
      const signal = AbortSignal.timeout(25_000);
      const written = async () =>
        (await fetch(url, { method: 'PUT', body: 'v', headers, signal })).ok;
      await eventually('a write', 25_000, written);
      // The others can commit before m1 writes, and the next fault would replace this one.
      if (logged) await command?.waitFor(logged, 25_000);
    }
  });

  it('delivers the messages of a WebSocket in order', { tags: ['nightly'] }, async () => {
    const port = await start({});
    await isWritable(port);
    const socket = await openTextSocket(port, '/v3/watch?utf8=true');
    socket.send(JSON.stringify({ create_request: { key_utf8: 'k', prefix: true } }));
    await eventually('the watch', 10_000, () => socket.messages.length === 1);
    const keys = Array.from({ length: 30 }, (_, i) => `k${i}`);
    const revisions = await Promise.all(
      keys.map(async (key) => Number(/"revision":"(\d+)"/.exec((await put(port, key)).text)?.[1])),
    );
    const events = () =>
      socket.messages.flatMap((text) =>
        [...text.matchAll(/"mod_revision":"(\d+)"/g)].map(([, revision]) => Number(revision)),
      );
    await eventually('every event', 10_000, () => events().length === keys.length);
    expect(events()).toEqual(revisions.sort((a, b) => a - b));
    socket.close();
  });

  it('loses no write when objects are replaced and calls refused', {
    tags: ['nightly'],
  }, async () => {
    allowErrors(/the platform replaces the object/);
    const port = await start({ crashIntervalMs: 4_000, overloadProbability: 0.05 });
    await isWritable(port);
    const written: string[] = [];
    const statuses = new Set<number>();
    await eventually('some writes in spite of faults', 80_000, async () => {
      const key = `w${written.length}`;
      const { status } = await put(port, key);
      statuses.add(status);
      if (status === 200) written.push(key);
      return written.length >= 25 && statuses.size > 1;
    });
    const all = { key_utf8: 'w', prefix: true, keys_only: true };
    let text = '';
    await eventually('readable', 20_000, async () => {
      const read = await post(port, '/v3/kv/range', all, 'EU');
      text = read.text;
      return read.status === 200;
    });
    const found = [...text.matchAll(/"key_utf8":"(w\d+)"/g)].map(([, key]) => must(key, 'a key'));
    expect(written.filter((key) => !found.includes(key))).toEqual([]);
    expect(must(command, 'it runs').output).toContain('crashIntervalMs');
  });
});
