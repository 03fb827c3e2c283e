import type { MemberNamespace } from '../../server/gateway/options/gateway_config.ts';
import type { MemberRpc } from '../../shared/api/call.ts';
import type { FeedRpc } from '../../shared/api/feed.ts';
import { type Delay, delayBody, delaySocket, pass, relayOf } from './delivery.ts';
import type { Invocation } from './invocation.ts';

type Method = Exclude<keyof (MemberRpc & FeedRpc), 'fetch'>;
type Call = (...args: unknown[]) => Promise<unknown>;

/** The methods of a member. The type makes sure that a new one passes the output gate too. */
export const CALLS = Object.keys({
  ...{ call: 0, batch: 0, late: 0, abandon: 0, v2: 0, inspect: 0, raft: 0, cluster: 0 },
  ...{ restoreInPlace: 0, pool: 0, feed: 0, push: 0, snapshot: 0 },
} satisfies Record<Method, 0>) as Method[];

/** The way from a caller to the objects. */
export interface Route {
  /** The caller uses an object that has a location hint. */
  created(name: string, hint: string): void;
  /** The writes of the caller that must be durable before it may send; null: all are. */
  durable(): Promise<void> | null;
  /** The round trip to the object with this name. */
  roundTripMs(name: string): number;
  /** The one whose limits apply to the next call. */
  invocation(): Invocation;
  /** A call of this depth reaches the object. */
  arrives(name: string, depth: number): void;
  /** The caller has opened a socket. */
  opened(socket: WebSocket): void;
  /** Whether the platform refuses the next call. */
  isRefused(): boolean;
  /** Whether the caller passes sockets on to the runtime, which ignores delays. */
  readonly passesSockets: boolean;
}

/** The namespace of the members as a distant caller uses it. */
export function distantNamespace(namespace: MemberNamespace, route: Route): MemberNamespace {
  return {
    idFromName: (name) => namespace.idFromName?.(name),
    getByName(name, options) {
      if (options?.locationHint !== undefined) route.created(name, options.locationHint);
      return distantMember(namespace.getByName(name, options), name, route);
    },
  };
}

function distantMember(member: MemberRpc, name: string, route: Route): MemberRpc & FeedRpc {
  // The gateway's type of the namespace leaves out what only objects call.
  const object = member as MemberRpc & FeedRpc;
  const ms = route.roundTripMs(name);
  const there = (): Delay => ({ durable: route.durable(), ms: Math.ceil(ms / 2) });
  const back = (): Delay => ({ durable: null, ms: Math.floor(ms / 2) });
  const far =
    <A extends unknown[], R>(call: (...args: A) => Promise<R>) =>
    async (...args: A): Promise<R> => {
      const invocation = route.invocation();
      const depth = invocation.call();
      return invocation.open(async () => {
        await pass(there());
        try {
          if (route.isRefused()) throw overloaded();
          route.arrives(name, depth);
          return await call(...args);
        } finally {
          await pass(back());
        }
      });
    };
  /** What the object sends from now on is on its way before the response has arrived. */
  const distant = (response: Response): Response => {
    const { webSocket, body } = response;
    if (webSocket) {
      delaySocket(webSocket, there, back);
      route.opened(webSocket);
      const value = route.passesSockets ? relayOf(webSocket) : webSocket;
      return Object.defineProperty(response, 'webSocket', { value });
    }
    return body === null ? response : new Response(delayBody(body, back), response);
  };
  const calls = CALLS.map((method) => {
    return [method, far((...args: unknown[]) => (object[method] as Call)(...args))] as const;
  });
  return {
    ...(Object.fromEntries(calls) as unknown as MemberRpc & FeedRpc),
    // Peers pass a URL and an init instead of a Request.
    fetch: far(async (...args) => {
      // A call that was aborted in the queue must not keep its connection.
      args[0].signal?.throwIfAborted();
      return distant(await member.fetch(...args));
    }),
  };
}

/** As the platform reports it: see api/errors/outcome.ts. */
function overloaded(): Error {
  const error = new Error('Durable Object is overloaded. Too many requests queued.');
  return Object.assign(error, { overloaded: true });
}
