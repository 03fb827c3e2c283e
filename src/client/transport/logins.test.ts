import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { failure, header, type Serve, Servers } from '../../../test/support/client/fake_servers.ts';
import { Code } from '../index.ts';
import { sleep } from '../limits.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const USER = { username: 'ann', password: 'secret' };
const LOGIN = '/v3/auth/authenticate';
const refusal = (message: string, code: Code = Code.unauthenticated) =>
  Response.json({ code, message }, { status: 401 });

it.each(['a password', 'a function'])(
  'an observer of a vacant election outlasts many deploys with %s',
  async (kind) => {
    let [tokens, deploys, valid] = [0, 0, ''];
    const token = (): string => {
      valid = `t${++tokens}`;
      return valid;
    };
    const serve: Serve = async (path, _, { headers }) => {
      if (path === LOGIN) return { token: token() };
      if (new Headers(headers).get('authorization') !== valid) return refusal('no credential');
      if (++deploys > 8) return { result: { header, kv: { key: 'YQ==' } } };
      await sleep(10_000);
      valid = '';
      throw new Error('the member restarts');
    };
    const auth = kind === 'a password' ? USER : { token };
    using etcd = new Servers({ a: serve }).open({ auth, cluster: 'x' });
    const leader = failure(etcd.election('job').observe().next());
    await vi.advanceTimersByTimeAsync(100_000);
    expect([await leader, tokens]).toEqual(['no error', 9]);
  },
);

it.each([
  ['its user lacks the permission', () => ({ token: 't' }), 'etcdserver: permission denied: why'],
  [
    'the deployment has no users',
    () => refusal('etcdserver: authentication is not enabled', Code.failedPrecondition),
    'no credential',
  ],
])('a watch of a named cluster ends after one more login if %s', async (_, logIn, message) => {
  const servers = new Servers({ a: (path) => (path === LOGIN ? logIn() : refusal(message)) });
  const error = failure(servers.open({ auth: USER, cluster: 'x' }).watch().create());
  await vi.advanceTimersByTimeAsync(10_000);
  expect(await error).toMatchObject({ code: Code.unauthenticated, message });
  expect(servers.asked.filter((it) => it === `a ${LOGIN}`)).toHaveLength(2);
});

it('a watch without the permission ends at a gateway that does not name the cause', async () => {
  let tokens = 0;
  const a: Serve = (path) => (path === LOGIN ? { token: `t${++tokens}` } : refusal('refused'));
  using etcd = new Servers({ a }).open({ auth: USER, cluster: 'x' });
  const error = failure(etcd.watch().create());
  await vi.advanceTimersByTimeAsync(10_000);
  expect(tokens).toBe(5);
  expect(await error).toMatchObject({ code: Code.unauthenticated });
});

it('a watch ends if a slow server rejects each token of its function', async () => {
  let tokens = 0;
  const a: Serve = () => sleep(9_000).then(() => refusal('refused'));
  using etcd = new Servers({ a }).open({ auth: { token: () => `t${++tokens}` } });
  const error = failure(etcd.watch()[Symbol.asyncIterator]().next());
  await vi.advanceTimersByTimeAsync(100_000);
  expect(tokens).toBe(5);
  expect(await error).toMatchObject({ code: Code.unauthenticated });
});
