import { expect, test } from 'vitest';
import { FakeCluster } from '../../../test/support/node/fake_cluster.ts';
import { Code, EtcdError } from '../../shared/api/errors/error.ts';
import { methodOf } from '../../shared/api/methods.ts';
import { must } from '../../shared/lib/assert.ts';
import { NamedUpstream } from './named_upstream.ts';

const CONTEXT = { token: null, timeoutMs: null, requireLeader: false };
const REFUSED = new EtcdError(Code.unauthenticated, 'who are you?');

/** Sends a request. @returns the outcomes that its client receives */
function begin(path: string) {
  const [cluster, deployment] = [new FakeCluster(), new FakeCluster()];
  const received: unknown[] = [];
  const call = new NamedUpstream(cluster, deployment).open(
    must(methodOf(path), 'a method'),
    CONTEXT,
    { message: (bytes) => received.push([...bytes]), end: (error) => received.push(error) },
  );
  call.send(Uint8Array.of(7));
  call.finish();
  return { cluster, deployment, received };
}

test('a login that the cluster does not allow goes to the deployment', () => {
  const { cluster, deployment, received } = begin('/v3/auth/authenticate');
  expect([cluster.last.requests, deployment.calls]).toEqual([[Uint8Array.of(7)], []]);
  cluster.last.end(REFUSED);
  expect([deployment.last.requests, deployment.last.finished]).toEqual([[Uint8Array.of(7)], true]);
  deployment.last.message(Uint8Array.of(8));
  deployment.last.end(null);
  expect(received).toEqual([[8], null]);
});

test.each([
  ['/v3/auth/authenticate', EtcdError.of('authFailed')],
  ['/v3/kv/range', REFUSED],
])('any other error is the one of the cluster: %s, %s', (path, error) => {
  const { cluster, deployment, received } = begin(path);
  cluster.last.end(error);
  expect([received, deployment.calls]).toEqual([[error], []]);
});
