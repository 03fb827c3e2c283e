import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import {
  failure,
  hang,
  header,
  refused,
  type Serve,
  Servers,
  stopped,
  well,
} from '../../test/support/client/fake_servers.ts';
import { type CallOptions, Code, type Etcd, EtcdLeaseInvalidError } from './index.ts';

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/** A healthy member whose lock is free. */
const lockable = (): Serve => {
  let lease: unknown;
  return (path, body, init) => {
    if (path === '/v3/lease/grant') lease = body['ID'];
    if (path === '/v3/lock/lock') return { header, key: 'YQ==' };
    if (path !== '/v3/kv/range') return well(path, body, init);
    return { header, kvs: [{ key: 'YQ==', lease, create_revision: '5' }] };
  };
};

/** Records when the signal fires, in milliseconds from the call. */
function firing(signal: AbortSignal): { atMs: number } {
  const started = performance.now();
  const fired = { atMs: Infinity };
  signal.addEventListener('abort', () => {
    fired.atMs = performance.now() - started;
  });
  return fired;
}

beforeEach(() => {
  vi.useFakeTimers();
});
afterEach(() => {
  vi.useRealTimers();
});

describe('a timeout', () => {
  it.each([
    ['a put', (etcd: Etcd) => etcd.put('a').options({ timeoutMs: 500 }).exec()],
    [
      'a put with a lease',
      (etcd: Etcd) => etcd.lease(9).put('a').options({ timeoutMs: 500 }).exec(),
    ],
    ['a put with a time to live', (etcd: Etcd) => etcd.put('a', 'b', { ttl: 9, timeoutMs: 500 })],
    ['a lock', (etcd: Etcd) => etcd.lock('a').acquire({ timeoutMs: 500 })],
    ['an attempt to lock', (etcd: Etcd) => etcd.lock('a').tryAcquire({ timeoutMs: 500 })],
    ['a lock that continues', (etcd: Etcd) => etcd.lock('a').resume(7n, { timeoutMs: 500 })],
    ['a snapshot', (etcd: Etcd) => etcd.maintenance.snapshot({ timeoutMs: 500 }).next()],
    ['an observation', (etcd: Etcd) => etcd.election('a').observe({ timeoutMs: 500 }).next()],
    ['a campaign', (etcd: Etcd) => etcd.election('a').campaign('b', { timeoutMs: 500 })],
    ['a renewal', (etcd: Etcd) => etcd.lease(9).keepaliveOnce({ timeoutMs: 500 })],
    ['a watch', (etcd: Etcd) => etcd.watch().create({ timeoutMs: 500 })],
  ])('covers every step of %s', async (_, run) => {
    for (const auth of [{}, { auth: { username: 'u', password: 'p' } }]) {
      for (const serve of [stopped, refused]) {
        const etcd = new Servers({ a: serve, b: serve }).open(auth);
        const ended = firing(AbortSignal.any([]));
        const started = performance.now();
        const error = failure(run(etcd)).then((thrown) => {
          ended.atMs = performance.now() - started;
          return thrown;
        });
        await vi.advanceTimersByTimeAsync(510);
        expect(ended.atMs).toBeLessThanOrEqual(502);
        expect(await error).toMatchObject({ name: 'EtcdError' });
        etcd.close();
        await vi.advanceTimersByTimeAsync(0);
        expect(vi.getTimerCount()).toBe(0);
      }
    }
  });

  it.each<[string, (abort: AbortController) => CallOptions, number]>([
    ['the timeout', () => ({ timeoutMs: 500 }), 500],
    ['the signal', (abort) => ({ signal: abort.signal }), 3_000],
  ])('covers the release after a function: %s', async (_, limits, ms) => {
    const servers = new Servers({ a: lockable() });
    const etcd = servers.open();
    const abort = new AbortController();
    const work = async (): Promise<string> => {
      await sleep(1_000);
      servers.become('a', stopped);
      return 'done';
    };
    const done = vi.fn();
    const ended = etcd.lock('a').do(work, limits(abort)).finally(done);
    await vi.advanceTimersByTimeAsync(1_100);
    expect(done).not.toHaveBeenCalled();
    abort.abort();
    await vi.advanceTimersByTimeAsync(ms);
    expect(done).toHaveBeenCalled();
    expect(servers.asked.at(-1)).toBe('a /v3/lease/revoke');
    // The work was done, so it is no failure that nothing confirms the release.
    expect(await ended).toBe('done');
    etcd.close();
  });

  it.each(['the wait', 'the work'])(
    'lets a lock be released after a signal in %s',
    async (when) => {
      const abort = new AbortController();
      const locking = lockable();
      const record: string[] = [];
      const serve: Serve = async (path, body, init) => {
        if (path === '/v3/lock/lock' && when === 'the wait') abort.abort();
        if (path === '/v3/lease/revoke') await sleep(100).then(() => record.push('revoked'));
        return locking(path, body, init);
      };
      using etcd = new Servers({ a: serve }).open();
      const done = etcd.lock('a').do(() => abort.abort(), { signal: abort.signal });
      void Promise.allSettled([done]).then(() => record.push('returned'));
      await vi.advanceTimersByTimeAsync(200);
      expect(record).toEqual(['revoked', 'returned']);
    },
  );

  it('of a release does not replace the error of the function', async () => {
    const servers = new Servers({ a: lockable() });
    const work = (): never => {
      servers.become('a', stopped);
      throw new Error('the work failed');
    };
    const error = failure(servers.open().lock('a').do(work, { timeoutMs: 500 }));
    await vi.advanceTimersByTimeAsync(500);
    expect(await error).toMatchObject({ message: 'the work failed' });
  });

  it('applies to each caller separately while several wait for one login', async () => {
    const servers = new Servers({ a: stopped, b: stopped });
    const etcd = servers.open({ auth: { username: 'u', password: 'p' } });
    const quick = failure(etcd.get('a').options({ timeoutMs: 100 }));
    const signalled = failure(etcd.get('a').options({ signal: AbortSignal.abort('mine') }));
    const slow = failure(etcd.get('a').options({ timeoutMs: 60_000 }));
    await vi.advanceTimersByTimeAsync(100);
    expect(await quick).toMatchObject({ code: Code.deadlineExceeded, outcome: 'none' });
    expect(await signalled).toBe('mine');
    servers.become('b', (path) => (path.endsWith('authenticate') ? { token: 't' } : {}));
    await vi.advanceTimersByTimeAsync(4_000);
    expect(await slow).toBe('no error');
  });

  it('is rejected if it is not a number', async () => {
    const etcd = new Servers({ a: well }).open();
    expect(await failure(etcd.get('a').options({ timeoutMs: Number.NaN }))).toMatchObject({
      message: expect.stringContaining('timeoutMs'),
    });
    expect(await failure(etcd.get('a').options({ timeoutMs: Infinity }))).toBe('no error');
  });
});

describe('an unresponsive endpoint', () => {
  it('does not cost a lease while another endpoint responds', async () => {
    const servers = new Servers({ a: well, b: well });
    const lease = servers.open().lease(9);
    await lease.grant();
    servers.become('a', stopped);
    await vi.advanceTimersByTimeAsync(60_000);
    expect(lease.signal.aborted).toBe(false);
    await lease.revoke();
  });

  it('is skipped by writes that start while an earlier one waits for it', async () => {
    const servers = new Servers({ a: stopped, b: well });
    const etcd = servers.open({ idempotency: false });
    const first = failure(etcd.put('a').value('1'));
    await vi.advanceTimersByTimeAsync(3_100);
    expect(await failure(etcd.put('a').value('2'))).toBe('no error');
    await vi.advanceTimersByTimeAsync(7_000);
    expect(await first).toMatchObject({ outcome: 'unknown' });
    expect(servers.asked).toEqual(['a /v3/kv/put', 'a /v3/maintenance/status', 'b /v3/kv/put']);
  });

  it('blocks neither a new watch nor a waiting lock', async () => {
    const servers = new Servers({ a: well, b: well });
    const etcd = servers.open();
    servers.become('a', (path, body, init) =>
      path === '/v3/lease/grant' ? well(path, body, init) : hang(init),
    );
    const lock = failure(etcd.lock('x').ttl(9).acquire({ timeoutMs: 20_000 }));
    const watch = failure(etcd.watch().create());
    await vi.advanceTimersByTimeAsync(20_100);
    await Promise.all([lock, watch]);
    expect(servers.asked).toContain('b /v3/lock/lock');
    expect(servers.asked).toContain('b /v3/watch');
    etcd.close();
  });
});

describe('a lease that cannot be renewed', () => {
  it.each([
    ['no server responds', stopped],
    ['no server listens', refused],
    [
      'the token has expired and the login hangs',
      ((path, _, init) =>
        path.endsWith('authenticate')
          ? hang(init)
          : Response.json(
              { code: 16, message: 'etcdserver: invalid auth token' },
              { status: 401 },
            )) as Serve,
    ],
  ])('expires at the client before the server revokes it: %s', async (_, serve) => {
    for (const ttl of [3, 30]) {
      const servers = new Servers({ a: well, b: well });
      const lease = servers.open({ auth: { username: 'u', token: 't' } }).lease(ttl);
      await lease.grant();
      const fired = firing(lease.signal);
      servers.become('a', serve);
      servers.become('b', serve);
      // A change of the wall clock has no effect.
      vi.setSystemTime(Date.now() - 3_600_000);
      await vi.advanceTimersByTimeAsync(ttl * 1_000);
      expect(fired.atMs).toBeLessThan(ttl * 1_000);
      expect(fired.atMs).toBeGreaterThan(ttl * 800);
      expect(lease.signal.reason).toBeInstanceOf(EtcdLeaseInvalidError);
    }
  });
});

describe('a token rejected by a watch', () => {
  const watched = (right: string): Serve => {
    let tokens = 0;
    return (path, _, { headers }) => {
      if (path.endsWith('authenticate')) return { token: `t${++tokens}` };
      const isRight = new Headers(headers).get('authorization') === right;
      const why = 'rpc error: code = Unauthenticated desc = etcdserver: invalid auth token';
      const refusal = isRight ? {} : { canceled: true, cancel_reason: why };
      return { result: { header, created: true, ...refusal } };
    };
  };

  it('is replaced if there is a password, and otherwise reported', async () => {
    const create = (serve: Serve, auth: object): Promise<unknown> =>
      failure(new Servers({ a: serve }).open({ auth }).watch().create());
    const user = { username: 'u', password: 'p', token: 'old' };
    const replaced = create(watched('t1'), user);
    const reported = create(watched('t1'), { token: 'old' });
    await vi.advanceTimersByTimeAsync(1_000);
    expect(await replaced).toBe('no error');
    expect(String(await reported)).toContain('invalid auth token');
  });
});
