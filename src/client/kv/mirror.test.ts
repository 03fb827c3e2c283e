import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import {
  failure,
  refused,
  type Serve,
  Servers,
  stopped,
} from '../../../test/support/client/fake_servers.ts';
import { Code, type EtcdOptions, type View, type ViewOptions } from '../index.ts';

const FORGIVING = { maxStalenessMs: 1_000, staleIfErrorMs: 60_000 };

/** A server whose only key was put at this revision, and has that number as its value. */
const serving =
  (revision: number, source = 'member'): Serve =>
  () => {
    const kvs = [{ key: btoa('pool'), value: btoa(`${revision}`), mod_revision: revision }];
    const stated = { revision: `1.${revision}`, age: '0', source };
    const headers = Object.entries(stated).map(([name, text]) => [`x-edgetcd-${name}`, text]);
    const body = { header: { cluster_id: '1', revision }, kvs, count: 1 };
    return Response.json(body, { headers: Object.fromEntries(headers) });
  };

const denying: Serve = () =>
  Response.json({ code: 7, message: 'etcdserver: permission denied' }, { status: 403 });

let servers: Servers;
let held: View;

/** Runs the call in virtual time. */
async function timed<T>(call: Promise<T>) {
  const startMs = performance.now();
  const ended = call.then(
    (view) => ({ view, error: null, ms: performance.now() - startMs }),
    (error: unknown) => ({ view: null, error, ms: performance.now() - startMs }),
  );
  await vi.runAllTimersAsync();
  return ended;
}

/** As a Worker does, with a new client. */
const request = (options: ViewOptions = {}, client: EtcdOptions = {}) =>
  timed(servers.open(client).view('', { ...FORGIVING, previous: held, ...options }));

const shown = (view: View | null) => `${view?.get('pool')?.string()} ${view?.source}`;

beforeEach(async () => {
  vi.useFakeTimers();
  servers = new Servers({ a: serving(5) });
  held = await servers.open().view('', FORGIVING);
  await vi.advanceTimersByTimeAsync(10_000);
});
afterEach(() => void vi.useRealTimers());

describe('in an outage, a held view', () => {
  it.each<[string, Serve]>([
    ['is silent', stopped],
    ['is down', refused],
    ["is behind a proxy's error page", () => new Response('Bad Gateway', { status: 502 })],
    ['has only an older copy', serving(4, 'stale')],
  ])('answers with its true age if the server %s', async (_, serve) => {
    servers.become('a', serve);
    const startMs = performance.now() - held.ageMs;
    const first = await request();
    expect(first.ms).toBeLessThanOrEqual(2_000);
    const { view } = await request({ previous: first.view ?? undefined });
    expect([shown(view), view?.ageMs]).toEqual(['5 stale', Math.ceil(performance.now() - startMs)]);
  });

  it('answers within a short timeout', async () => {
    servers.become('a', stopped);
    const { view, ms } = await request({ timeoutMs: 300 });
    expect([shown(view), ms]).toEqual(['5 stale', 300]);
  });

  it('gives way to a newer copy of the gateway', async () => {
    servers.become('a', serving(6, 'stale'));
    expect(shown((await request()).view)).toBe('6 stale');
  });

  it('is what refresh() returns, and stays the snapshot', async () => {
    servers.become('a', stopped);
    expect(shown((await timed(held.refresh())).view)).toBe('5 stale');
    expect(held.getSnapshot()).toBe(held);
  });

  it('is no longer stale once the cluster has confirmed it', async () => {
    servers.become('a', stopped);
    const { view } = await request();
    servers.become('a', serving(5));
    const refreshed = [await view?.refresh(), await view?.refresh()];
    expect(refreshed.map((each) => shown(each ?? null))).toEqual(['5 member', '5 member']);
  });

  it.each<[string, ViewOptions, EtcdOptions]>([
    ['without staleIfErrorMs', { staleIfErrorMs: undefined }, {}],
    ['that gets too old while the call waits', { staleIfErrorMs: 11_000 }, {}],
    ['below the lowest revision that the caller accepts', { minRevision: '1.6' }, {}],
    ['of another cluster', {}, { cluster: 'other' }],
    ['of another user', {}, { auth: { username: 'ann', password: 'secret' } }],
  ])('%s does not answer, nor shorten the timeout', async (_, options, client) => {
    servers.become('a', stopped);
    const { error, ms } = await request(options, client);
    expect([error, ms]).toMatchObject([{ code: Code.deadlineExceeded }, 10_000]);
  });

  it('does not answer after a refusal, until a read succeeds again', async () => {
    servers.become('a', denying);
    expect((await request()).error).toMatchObject({ code: Code.permissionDenied });
    servers.become('a', refused);
    expect((await request()).error).toMatchObject({ code: Code.unavailable });
    servers.become('a', serving(5));
    await held.refresh();
    servers.become('a', refused);
    expect(shown((await request()).view)).toBe('5 stale');
  });

  it('does not answer a caller who has given up', async () => {
    servers.become('a', stopped);
    const caller = new AbortController();
    const failed = failure(held.refresh({ signal: caller.signal }));
    caller.abort('gone');
    expect(await failed).toBe('gone');
  });
});

it('a held view waits for changed values that arrive slowly', async () => {
  servers.become('a', async (path, body, init) => {
    if (!JSON.stringify(body).match(/keys_?only/i)) await new Promise((r) => setTimeout(r, 5_000));
    return serving(6)(path, body, init);
  });
  const { view, ms } = await request();
  expect([shown(view), ms]).toEqual(['6 member', 5_000]);
});
