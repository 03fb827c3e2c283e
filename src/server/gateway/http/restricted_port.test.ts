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
