import { expect, it } from 'vitest';
import { FakeMembers } from '../../../../test/support/gateway/fake_members.ts';
import { PORT_HEADER } from '../../../shared/api/member_port.ts';
import { rejectAtPort } from './restricted_port.ts';

const PATHS = [
  ...['/raft', '/members', '/version', '/metrics', '/health', '/livez', '/readyz?verbose'],
  ...['/v3/kv/range', '/v3/session', '/v2/keys/a', '/clusters/a/health', '/restore', '/backups'],
  ...['/etcdserverpb.KV/Range', '/health/../v3/kv/range', '/raft/..%2fv3/kv/range', '/'],
  '/snapshot',
];

it.each([
  ['peers', ['/raft', '/members', '/version']],
  ['metrics', ['/metrics', '/health', '/livez', '/readyz?verbose']],
  ['constructor', []],
])('the port for %s serves only %j', (port, served) => {
  const isServed = (path: string) => rejectAtPort(new Request(`http://m1${path}`), port) === null;
  expect(PATHS.filter(isServed)).toEqual(served);
});

it.each([
  [{ EDGETCD_LOOPBACK_ONLY: 'yes' }, 403],
  [{ ETCD_HOST_WHITELIST: 'localhost' }, 421],
])('with %j, a scraper reaches the port for metrics by any name', async (variables, refusal) => {
  const members = new FakeMembers({ ...variables, EDGETCD_METRICS_TOKEN: 'of-the-port' });
  const statusWith = async (token: string): Promise<number> => {
    const headers = { [PORT_HEADER]: 'metrics', authorization: `Bearer ${token}` };
    return (await members.send(new Request('http://m1.example:2381/metrics', { headers }))).status;
  };
  expect([await statusWith('of-the-port'), await statusWith('guessed')]).toEqual([200, refusal]);
});

it.each([
  [{ EDGETCD_LOOPBACK_ONLY: 'yes' }, 403],
  [{ ETCD_HOST_WHITELIST: 'localhost' }, 421],
])('with %j, only a peer reaches the routes of peers by any name', async (variables, refusal) => {
  const PEER_SECRET = 'the-secret-of-the-peers-0123456789';
  const members = new FakeMembers({ ...variables, PEER_SECRET });
  const statusOf = async (path: string, secret: string, more = {}): Promise<number> => {
    const headers = { authorization: `Bearer ${secret}`, 'x-etcd-endpoint': 'unknown', ...more };
    const init = { method: 'POST', headers };
    return (await members.send(new Request(`http://m1.example:2380${path}`, init))).status;
  };
  // The route itself responds that it has no such member.
  expect(await statusOf('/raft', PEER_SECRET)).toBe(404);
  expect(await statusOf('/raft', 'guessed')).toBe(refusal);
  expect(await statusOf('/raft', PEER_SECRET, { origin: 'http://evil.example' })).toBe(refusal);
  expect(await statusOf('/v3/kv/range', PEER_SECRET)).toBe(refusal);
});
