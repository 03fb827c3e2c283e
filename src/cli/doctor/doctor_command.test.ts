import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterAll, expect, it, onTestFinished } from 'vitest';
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
    out.writeHead(response.status).end(await response.text());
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
