import { INVOCATION_HEADER } from '../../../shared/api/invocation_header.ts';
import type { Origin } from '../../../shared/api/placement/origin.ts';
import { silenceLimits } from '../../../shared/config/calls/silence.ts';
import { Cache } from '../../../shared/lib/lru_cache.ts';
import { OpenCalls } from './open_calls.ts';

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
const CALLS = Symbol('calls');

/** An embedding Worker may pass any object as its request. */
interface Served {
  readonly cf?: Origin | null;
  readonly headers?: Partial<Pick<Headers, 'get'>>;
}

type Invoked = Request & { [INVOCATION]?: Invocation; [CALLS]?: OpenCalls };

/** The events of the Worker that have called one gateway. */
export class Invocations {
  readonly #calls = new WeakMap<object, OpenCalls>();
  /** Each call through a service binding is a new event, so the client names its request. */
  readonly #bound = new Cache<OpenCalls>(silenceLimits.boundRequestsMax, Infinity);

  /** Attaches the invocation to a request, because only the request passes all routers. */
  attach(request: Invoked, invocation: Invocation): void {
    request[INVOCATION] = invocation;
    const event = workerContext(invocation) ?? invocation.request;
    const id = 'bindingProps' in invocation ? request.headers.get(INVOCATION_HEADER) : null;
    if (id !== null) {
      request[CALLS] = this.#bound.get(id) ?? new OpenCalls(true);
      this.#bound.set(id, request[CALLS], 0);
    } else if (event) {
      request[CALLS] = this.#calls.get(event) ?? new OpenCalls();
      this.#calls.set(event, request[CALLS]);
    }
  }
}

/** Those of the request's event. Undefined if the embedding Worker has not named that. */
export function openCallsOf(request: Invoked): OpenCalls | undefined {
  return request[CALLS];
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
