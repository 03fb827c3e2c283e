import { callContext } from '../http/call_context.ts';
import { requestPath } from '../http/path.ts';
import { traitsOf } from '../members/body_traits.ts';
import { Cluster } from '../members/cluster_members.ts';
import { callDestination } from '../members/member_call.ts';
import { settingsOf } from '../options/gateway_config.ts';

/**
 * Runs those parts of a call that need no I/O, and drops the results. V8 compiles a function at its
 * first call. The platform allows a second for an isolate's start, but on the Free plan only 10 ms
 * for its first request.
 */
export function rehearse(router: { match(method: string, path: string): unknown }): void {
  const request = new Request('http://edgetcd/v3/kv/range');
  const path = requestPath(request);
  router.match('POST', path);
  callContext(request.headers);
  const { origin } = callDestination(request, path, traitsOf('{"key":""}'));
  const settings = settingsOf({ ETCD_INITIAL_CLUSTER: 'm1=do://m1' });
  new Cluster({ getByName: () => null as never }, settings).reader(origin);
}
