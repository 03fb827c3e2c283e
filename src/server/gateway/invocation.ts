import type { Origin } from '../../shared/api/placement/origin.ts';

/** The event of the embedding Worker during which it calls the gateway. */
export interface Invocation {
  /** The request that the Worker serves. It says where the Worker runs. */
  readonly request?: object | undefined;
  /** The platform's context of the event, for work that outlasts a response. */
  readonly context?: Pick<ExecutionContext, 'waitUntil'> | undefined;
}

/**
 * The context, unless it is that of a Durable Object, whose calls must pass its own output gate.
 * The gateway passes each request to its `waitUntil`.
 */
export function workerContext({ context }: Invocation): Invocation['context'] {
  return context !== undefined && !('storage' in context) ? context : undefined;
}

const INVOCATION = Symbol('invocation');

/** An embedding Worker may pass any object as its request. */
interface Served {
  readonly cf?: Origin | null;
  readonly headers?: Partial<Pick<Headers, 'get'>>;
}

type Invoked = Request & { [INVOCATION]?: Invocation };

/** Attaches the invocation to a request, because only the request passes all routers. */
export function setInvocation(request: Invoked, invocation: Invocation): void {
  request[INVOCATION] = invocation;
}

export function invocationOf(request: Invoked): Invocation {
  return request[INVOCATION] ?? {};
}

/** Where the request comes from, if the platform or the embedding Worker says so. */
export function originOf(request: Request): Origin | undefined {
  const { cf, headers } = (invocationOf(request).request ?? request) as Served;
  const placement = headers?.get?.('cf-placement');
  return placement?.startsWith('remote-') ? { isPlaced: true } : (cf ?? undefined);
}
