import { afterEach, describe, expect, it, vi } from 'vitest';
import {
  failure,
  hang,
  header,
  type Serve,
  Servers,
  well,
} from '../../test/support/client/fake_servers.ts';
import { REPEAT_MS_MAX } from '../shared/api/idempotency.ts';

const lost: Serve = () => {
  throw new TypeError('terminated');
};
const fails =
  (code: number): Serve =>
  () =>
    Response.json({ code, message: 'no' }, { status: 400 });
/** As etcd and earlier releases do, it takes only POST. */
const postOnly =
  (serve: Serve): Serve =>
  (path, body, init) =>
    init.method === 'POST' ? serve(path, body, init) : new Response('', { status: 405 });

/** A server that handles its requests in turn, and the last one from then on. */
function script(...steps: Serve[]) {
  const seen: { method: unknown; key: unknown; since: unknown }[] = [];
  const serve: Serve = (path, body, init) => {
    const headers = init.headers as Record<string, string>;
    const [key, since] = [headers['idempotency-key'], headers['idempotency-since']];
    const count = seen.push({ method: init.method, key, since });
    return steps[Math.min(count, steps.length) - 1]?.(path, body, init);
  };
  return { seen, open: (options = {}) => new Servers({ a: serve }).open(options) };
}

afterEach(() => vi.useRealTimers());

describe('a write whose response is lost', () => {
  it('is repeated under its key', async () => {
    const { seen, open } = script(well, lost, lost, well);
    using etcd = open();
    await etcd.put('a', '1');
    await etcd.increment('n');
    const [, { key } = {}] = seen;
    expect(key).not.toBe(seen[0]?.key);
    const repeat = { method: 'PUT', key, since: '1' };
    expect(seen.slice(1)).toEqual([{ method: 'PUT', key, since: undefined }, repeat, repeat]);
  });

  it.each([
    ['the same cluster', header.cluster_id, 'no error', [header.revision]],
    ['no restored cluster', '2', { outcome: 'unknown' }, []],
  ])('names the revision from before it to %s', async (_, cluster_id, result, sinces) => {
    const status = () => ({ header: { cluster_id, revision: '9' } });
    const hasDroppedKeys: Serve = (path, body, init) => {
      const isProven = new Headers(init.headers).get('idempotency-since') !== '1';
      return (isProven ? status : fails(2))(path, body, init);
    };
    const { seen, open } = script(well, lost, hasDroppedKeys);
    using etcd = open();
    await etcd.put('a', '1');
    expect([await failure(etcd.increment('n'))]).toMatchObject([result]);
    expect(seen.flatMap(({ since }) => since ?? [])).toEqual(['1', ...sinces]);
  });

  it('asks for a revision from before it, if the client has seen none', async () => {
    const asked: unknown[] = [];
    const status: Serve = (_, { ago_ms }) => {
      asked.push(ago_ms);
      return { header, earlier_revision: '4' };
    };
    const { seen, open } = script(lost, fails(2), (path, ...call) =>
      (path.endsWith('/status') ? status : well)(path, ...call),
    );
    using etcd = open();
    await etcd.increment('n');
    expect(seen.flatMap(({ since }) => since ?? [])).toEqual(['1', '4']);
    expect(Number(asked[0])).toBeGreaterThan(100);
  });

  it.each([403, 404, 413])('is repeated after a proxy has given another one %i', async (status) => {
    const { open } = script(() => new Response('no', { status }), well, lost, well);
    using etcd = open();
    await etcd.put('a', '1');
    expect(await failure(etcd.increment('n'))).toBe('no error');
  });

  const jwt = (claims: object) =>
    `e30.${Buffer.from(JSON.stringify(claims)).toString('base64url')}.x`;
  const ann = { role: 'guest', sub: 'ann???>>>', exp: 1 };

  it.each([
    ['the same user', jwt(ann), jwt({ ...ann, exp: 2 }), 'no error'],
    ['another role', jwt(ann), jwt({ ...ann, role: 'host' }), { outcome: 'unknown' }],
    ['another subject', jwt(ann), jwt({ ...ann, sub: 'bob' }), { outcome: 'unknown' }],
    ['another name', jwt({ username: 'a' }), jwt({ username: 'b' }), { outcome: 'unknown' }],
    ['an unknown user', 'abc.1', 'def.2', { outcome: 'unknown' }],
  ])('with a new token of %s', async (_, first, second, result) => {
    const tokens = [first, second];
    const { seen, open } = script(lost, fails(16), well);
    using etcd = open({ auth: { token: () => tokens.shift() } });
    expect([await failure(etcd.increment('n'))]).toMatchObject([result]);
    expect(seen).toHaveLength(result === 'no error' ? 3 : 2);
  });

  it('is no repeat after an attempt that did nothing', async () => {
    const busy = () =>
      Response.json({ code: 14, message: 'etcdserver: no leader' }, { status: 503 });
    const { seen, open } = script(busy, well);
    using etcd = open();
    await etcd.put('a', '1', { idempotencyKey: 'mine' });
    expect(seen).toEqual(Array(2).fill({ method: 'PUT', key: 'mine', since: undefined }));
  });

  it('keeps its own error at a server that knows no keys', async () => {
    const { seen, open } = script(postOnly(lost));
    using etcd = open();
    const message = expect.stringMatching(/connection was lost/);
    expect(await failure(etcd.put('a', '1'))).toMatchObject({ outcome: 'unknown', message });
    expect(seen.map(({ method }) => method)).toEqual(['PUT', 'POST']);
  });

  it('is not repeated at a new gateway if an old one may have dropped its key', async () => {
    const { seen, open } = script(postOnly(lost), postOnly(lost), well);
    using etcd = open();
    expect(await failure(etcd.put('a', '1'))).toMatchObject({ outcome: 'unknown' });
    expect(seen).toHaveLength(2);
  });

  it('is repeated again a minute after the upgrade of its server', async () => {
    vi.useFakeTimers();
    const { seen, open } = script(postOnly(well), well, well, lost, well);
    using etcd = open();
    await etcd.put('a', '1');
    await etcd.put('a', '2');
    await vi.advanceTimersByTimeAsync(60_000);
    const put = etcd.put('a', '3');
    await vi.advanceTimersByTimeAsync(1_000);
    await put;
    expect(seen.map(({ method }) => method)).toEqual(['PUT', 'POST', 'POST', 'PUT', 'PUT']);
  });

  it('keeps its key out of the check why a session does not open', async () => {
    const { seen, open } = script(well);
    const webSocket = () => ({
      readyState: 1,
      send: () => {},
      close: () => {},
      addEventListener: (type: string, listener: (event: object) => void) => {
        if (type === 'close') setTimeout(listener, 1, { code: 1006 });
      },
    });
    using etcd = open({ transport: 'session', cluster: 'room', webSocket });
    const failed = failure(etcd.put('a', '1'));
    await vi.waitFor(() => expect(seen).not.toEqual([]), 10_000);
    expect(seen[0]).toEqual({ method: 'POST', key: undefined, since: undefined });
    etcd.close();
    await failed;
  });

  it('is not sent again if the client has no keys', async () => {
    const { seen, open } = script(lost);
    using etcd = open({ idempotency: false });
    expect(await failure(etcd.put('a', '1'))).toMatchObject({ outcome: 'unknown' });
    expect(seen).toEqual([{ method: 'POST', key: undefined, since: undefined }]);
  });

  it.each([
    [11, 'none'],
    [9, 'none'],
    [7, 'unknown'],
    [3, 'unknown'],
    [2, 'unknown'],
  ])('and whose repeat fails with code %i has the outcome %s', async (code, outcome) => {
    using etcd = script(lost, fails(code)).open();
    expect(await failure(etcd.increment('n'))).toMatchObject({ code, outcome });
  });

  it('is not repeated for longer than the cluster remembers', async () => {
    vi.useFakeTimers();
    const { seen, open } = script(lost);
    using etcd = open({ timeoutMs: 0 });
    const failed = failure(etcd.put('a', '1'));
    await vi.advanceTimersByTimeAsync(REPEAT_MS_MAX);
    const count = seen.length;
    await vi.advanceTimersByTimeAsync(2_000);
    expect(await failed).toMatchObject({ outcome: 'unknown' });
    expect(seen.length).toBe(count);
  });
});

describe('a write at an endpoint that is silent', () => {
  it('is repeated at another one', async () => {
    vi.useFakeTimers();
    using etcd = new Servers({ a: (_path, _body, init) => hang(init), b: well }).open();
    const put = etcd.put('a', '1');
    await vi.advanceTimersByTimeAsync(3_100);
    expect(await put).toMatchObject({ revision: 5 });
  });

  it('leaves no request open there, which would keep the process running', async () => {
    vi.useFakeTimers();
    let signal: AbortSignal | null | undefined;
    const a: Serve = (_path, _body, init) => {
      ({ signal } = init);
      return hang(init);
    };
    const put = new Servers({ a, b: well }).open({ timeoutMs: 0 }).put('a', '1');
    await vi.advanceTimersByTimeAsync(1_100);
    await put;
    expect(signal?.aborted).toBe(true);
  });

  const slow: Serve = () => new Promise((resolve) => setTimeout(resolve, 8_000, { header }));

  it.each([
    ['knows no keys', postOnly(slow)],
    ['has not kept the result', fails(2)],
  ])('still gets its late response if the next one %s', async (_, b) => {
    vi.useFakeTimers();
    using etcd = new Servers({ a: postOnly(slow), b }).open();
    const put = etcd.put('a', '1');
    await vi.advanceTimersByTimeAsync(8_000);
    expect(await put).toMatchObject({ revision: 5 });
  });
});
