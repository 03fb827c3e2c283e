import type { CallContext } from '../../shared/api/call.ts';
import { clusterUrl } from '../../shared/api/clusters/url.ts';
import { Code } from '../../shared/api/errors/error.ts';
import type { Method } from '../../shared/api/methods.ts';
import { type Dial, FixedEndpoints } from '../front/endpoints.ts';
import { SessionPool } from '../front/session_pool.ts';
import type { CallListener, Upstream, UpstreamCall } from '../front/upstream.ts';

/**
 * Connects to the named clusters of a deployment.
 * @param urls of the deployment @param deployment relays calls to it
 */
export function namedUpstreams(
  urls: readonly string[],
  deployment: Upstream,
  dial?: Dial,
  standby?: readonly Dial[],
): (name: string) => Upstream {
  return (name) => {
    const endpoints = new FixedEndpoints(
      urls.map((url) => clusterUrl(url, name)),
      dial,
      standby,
    );
    return new NamedUpstream(new SessionPool(endpoints), deployment);
  };
}

/**
 * A deployment may open its clusters only to its own users, and not even let others log in there.
 * Then they log in at the deployment itself, as `etcdctl --user` does at a cluster of its own.
 */
export class NamedUpstream implements Upstream {
  readonly #cluster: Upstream;
  readonly #deployment: Upstream;

  /** @param deployment stays open when this object is closed */
  constructor(cluster: Upstream, deployment: Upstream) {
    this.#cluster = cluster;
    this.#deployment = deployment;
  }

  get isIdle(): boolean {
    return this.#cluster.isIdle;
  }

  open(method: Method, context: CallContext, listener: CallListener): UpstreamCall {
    if (method.path !== '/v3/auth/authenticate') {
      return this.#cluster.open(method, context, listener);
    }
    let request = new Uint8Array(0);
    let call = this.#cluster.open(method, context, {
      message: (bytes) => listener.message(bytes),
      end: (error) => {
        if (error?.code !== Code.unauthenticated) return listener.end(error);
        call = this.#deployment.open(method, context, listener);
        call.send(request);
        call.finish();
      },
    });
    return {
      send: (bytes) => {
        request = new Uint8Array(bytes);
        call.send(bytes);
      },
      finish: () => call.finish(),
      cancel: () => call.cancel(),
      pause: () => call.pause(),
      resume: () => call.resume(),
    };
  }

  close(): void {
    this.#cluster.close();
  }
}
