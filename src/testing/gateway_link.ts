/**
 * The key under which the namespace of a test's cluster has its gateway. The entry of `edgetcd` for
 * Node finds it there. That is another bundle, so the symbol is a registered one.
 */
export const GATEWAY = Symbol.for('edgetcd.gateway');

/** The method of the gateway that the Worker has called. */
export type Door = 'fetch' | 'binding' | 'operate';

/** Serves a request as the gateway of a Worker with this environment. */
export type LinkedGateway = (
  input: string | URL | Request,
  init: RequestInit | undefined,
  env: object,
  context: object | undefined,
  door: Door,
) => Promise<Response>;
