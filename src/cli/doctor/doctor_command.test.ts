import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { runHere } from '../../../test/support/cli/run.ts';
import { builtModule } from '../../../test/support/testing/build.ts';
import { pause } from '../../shared/lib/timers.ts';
import { renderBackups } from '../../shared/metrics/backups.ts';

const { createCluster } = await builtModule();
const cluster = await createCluster();
afterAll(() => cluster.close());

type Filter = (path: string, body: string, forward: () => Promise<Response>) => Promise<Response>;

/** The URL of the cluster behind a filter, and a function that waits for the requests so far. */
async function behind(filter: Filter) {
  const served: Promise<unknown>[] = [];
  const server = createServer(async (request, out) => {
    const { method = '', url = '' } = request;
    const body = await text(request);
    const init = { method, headers: request.headers as HeadersInit, body: body || null };
    const filtered = filter(url, body, () => cluster.binding.fetch(`http://etcd${url}`, init));
    served.push(filtered);
    const response = await filtered;
    // A client ends a watch by closing its connection.
    await pipeline(response.body ?? [], out.writeHead(response.status)).catch(() => {});
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close().closeAllConnections());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { url, settled: () => Promise.all(served) };
}

const refusal = (code: number, message: string, status: number) =>
  Response.json({ error: message, code, message }, { status });

it('a user who may read only some keys gets a note instead of the comparison', async () => {
  const { url } = await behind(async (path, _, forward) =>
    path === '/v3/kv/range' ? refusal(7, 'etcdserver: permission denied', 403) : forward(),
  );
  const { code, output } = await runHere(['doctor', '--endpoints', `${url},${url}/`]);
  expect([code, output]).toEqual([0, expect.stringMatching(/^note .*permission denied/m)]);
});

it('Ctrl-C during a slow write leaves no key, also if npm repeats the signal', async () => {
  let listeners = 0;
  const before = process.listenerCount('SIGINT');
  const { url, settled } = await behind(async (_, body, forward) => {
    if (body.length < 1_000_000) return forward();
    process.emit('SIGINT', 'SIGINT');
    listeners = process.listenerCount('SIGINT');
    return pause(100).then(forward);
  });
  const { output } = await runHere(['doctor', '--thorough', '--endpoints', url]);
  await settled();
  expect(output).toContain('interrupted');
  expect(await cluster.client().getAll().keys()).toEqual([]);
  // Without a listener, the next signal ends the process.
  expect(listeners).toBeGreaterThan(before);
});

it('a first write with an unknown outcome leaves no key', async () => {
  const { url } = await behind(async (path, _, forward) => {
    const response = await forward();
    return path === '/v3/kv/put' ? refusal(2, 'lost', 500) : response;
  });
  const { code } = await runHere(['doctor', '--thorough', '--endpoints', url]);
  expect([code, await cluster.client().getAll().keys()]).toEqual([1, []]);
});

it('fails while the backups do', async () => {
  const metrics = renderBackups([{ lastMs: 0, failures: 2, overdueMs: 0 }]);
  const { url } = await behind(async (path, _, forward) =>
    path === '/metrics' ? new Response(metrics) : forward(),
  );
  const { code, output } = await runHere(['doctor', '--endpoints', url]);
  expect([code, output]).toEqual([1, expect.stringMatching(/^FAIL +backups.*failed 2 times/m)]);
});

it.each([
  ['history', () => 'doc', /^ok +the cluster drops old history/m],
  ['live data', String, /^note +the store is nearly full.*raise the quota/m],
])('tells when to raise a quota that %s fills', async (_, keyOf, line) => {
  await using small = await createCluster({ variables: { ETCD_QUOTA_BACKEND_BYTES: '1000000' } });
  for (let i = 0; i < 42; i++) await small.client().put(keyOf(i), 'v'.repeat(20_000));
  const { url } = await behind(async (path, body) =>
    small.binding.fetch(`http://etcd${path}`, body ? { method: 'POST', body } : {}),
  );
  expect((await runHere(['doctor', '--endpoints', url])).output).toMatch(line);
});

describe('the soak', () => {
  async function soak(filter: Filter, duration = '1ms') {
    const { url } = await behind(filter);
    const flags = ['--endpoints', url, '--command-timeout=30s', '-w', 'json'];
    const { code, output } = await runHere(['doctor', '--soak', duration, ...flags]);
    expect(await cluster.client().getAll().keys()).toEqual([]);
    return { code, ...JSON.parse(output).soak };
  }
  const isSecond = (text: string) => text.includes(`"${btoa('write 2')}"`);

  it.each([true, false])('counts an unknown outcome, whose write is done: %s', async (isDone) => {
    const result = await soak(async (_, body, forward) => {
      if (!isSecond(body)) return forward();
      if (isDone) await forward();
      return refusal(2, 'lost', 500);
    });
    expect(result).toMatchObject({ code: 0, writes: { unknown: 1 }, faults: [] });
    expect(result.events).toBe(result.writes.succeeded + +isDone);
    expect(result.usage.rows_written).toBeGreaterThan(0);
  });

  const post = (path: string, body: string) =>
    cluster.binding.fetch(`http://etcd${path}`, { method: 'POST', body });
  const cache = new Map<string, string>();

  it.each(
    Object.entries<Filter>({
      'a lost write': async (_, body, forward) =>
        isSecond(body) ? Response.json({ header: { revision: '2' } }) : forward(),
      'a doubled write': async (path, body, forward) => {
        const { key, value } = isSecond(body) ? JSON.parse(body) : { key: '', value: '' };
        if (key) await post(path, JSON.stringify({ key, value }));
        return forward();
      },
      'a stale read': async (path, body, forward) => {
        if (path !== '/v3/kv/range') return forward();
        if (!cache.has(body)) cache.set(body, await (await forward()).text());
        return new Response(cache.get(body));
      },
      'a missed event': async (path, _, forward) => {
        if (path !== '/v3/watch') return forward();
        const transform = (chunk: Uint8Array, out: TransformStreamDefaultController) => {
          if (!isSecond(`${Buffer.from(chunk)}`)) out.enqueue(chunk);
        };
        return new Response(
          (await forward()).body?.pipeThrough(new TransformStream({ transform })),
        );
      },
      'two holders': async (path, body, forward) => {
        if (path !== '/v3/lock/lock') return forward();
        const { name, lease } = JSON.parse(body);
        return post(path, JSON.stringify({ name: btoa(atob(name) + lease), lease }));
      },
    }),
  )('fails for %s', async (fault, filter) => {
    const { code, faults } = await soak(filter, fault === 'two holders' ? '3s' : '1ms');
    expect([code, faults.join()]).toEqual([1, expect.stringContaining(fault)]);
  });

  it('ends at Ctrl-C, and leaves no key and no lease', async () => {
    const { code } = await soak(async (path, _, forward) => {
      const response = await forward();
      if (path === '/v3/lock/lock') process.emit('SIGINT', 'SIGINT');
      return response;
    }, '1h');
    expect([code, (await cluster.client().call('/v3/lease/leases', {})).leases]).toEqual([1, []]);
  });
});
