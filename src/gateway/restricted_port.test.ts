import { expect, it } from 'vitest';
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
