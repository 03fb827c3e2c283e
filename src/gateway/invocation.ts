import type { Origin } from '../api/placement/origin.ts';

/** The event of the embedding Worker during which it calls the gateway. */
export interface Invocation {
  /** The request that the Worker serves. It says where the Worker runs. */
  readonly request?: object | undefined;
  /** The platform's context of the event, for work that outlasts a response. */
  readonly context?: Pick<ExecutionContext, 'waitUntil'> | undefined;
}

/** Only the gateway's own handler passes each request to `waitUntil`. */
type Known = Invocation & { readonly isKeptAlive?: true };

const INVOCATION = Symbol('invocation');

type Invoked = Request & { [INVOCATION]?: Known };

/** Attaches the invocation to a request, because only the request passes all routers. */
export function setInvocation(request: Invoked, invocation: Known): void {
  request[INVOCATION] = invocation;
}

export function invocationOf(request: Invoked): Known {
  return request[INVOCATION] ?? {};
}

/** Where the request comes from, if the platform or the embedding Worker says so. */
export function originOf(request: Request): Origin | undefined {
  const { cf } = (invocationOf(request).request ?? request) as { readonly cf?: Origin | null };
  return cf ?? undefined;
}
