import { type Door, GATEWAY, type LinkedGateway } from '../testing/gateway_link.ts';

/**
 * `edgetcd` in Node, which has no `cloudflare:workers`. A test can import a Worker that contains
 * edgetcd, and run it with `cluster.env`: its gateway is then that of the test's cluster.
 */

/** A framework may resolve packages as Node does, and then deploy its bundle to Workers. */
const real = 'WebSocketPair' in globalThis ? await import('../index.ts') : null;

const ADVICE =
  'outside of Workers, edgetcd needs cluster.env of edgetcd/testing as its environment';

interface Env {
  readonly MEMBER?: { readonly [GATEWAY]?: LinkedGateway };
}

/** @throws TypeError at once, because a client would repeat a failed request until its deadline */
function link(door: Door, env: Env | undefined, context?: object) {
  const gateway = env?.MEMBER?.[GATEWAY];
  if (env === undefined || gateway === undefined) throw new TypeError(ADVICE);
  return {
    fetch: (input: string | URL | Request, init?: RequestInit) =>
      gateway(input, init, env, context, door),
  };
}

const linked = {
  fetch: async (request: Request, env: Env, context?: object) =>
    link('fetch', env, context).fetch(request),
  binding: (env: Env, options?: object) => link('binding', env, options),
  operate: async (request: Request, env: Env, context?: object) =>
    link('operate', env, context).fetch(request),
};

/**
 * The test's cluster runs the standalone Worker, which has the owner's route. As a mount at the
 * root it has none, like the gateway of an app.
 */
const embedded = {
  ...linked,
  fetch(request: Request, env: Env, context?: object) {
    const given = context ?? { waitUntil: () => {} };
    const options = 'waitUntil' in given ? { context: given } : given;
    return linked.fetch(request, env, { path: '', ...options });
  },
};

export const createGateway = real?.createGateway ?? (() => embedded);

/** Only the platform creates members and entrypoints. */
export const EtcdMember = real?.EtcdMember ?? class {};
export const EtcdService = real?.EtcdService ?? class {};

export default real?.default ?? linked;
