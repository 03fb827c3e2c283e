import type { MemberRpc } from '../../api/call.ts';
import type { FeedRpc } from '../../api/feed.ts';
import type { MemberNamespace } from '../../gateway/gateway_config.ts';
import { type Delay, delayBody, delaySocket, pass, relayOf } from './delivery.ts';

/** The way from a caller to the objects. */
export interface Route {
  /** The caller uses an object that has a location hint. */
  created(name: string, hint: string): void;
  /** The writes of the caller that must be durable before it may send; null: all are. */
  durable(): Promise<void> | null;
  /** The round trip to the object with this name. */
  roundTripMs(name: string): number;
  /** Whether the platform refuses the next call. */
  isRefused(): boolean;
  /** Whether the caller passes sockets on to the runtime, which ignores delays. */
  readonly passesSockets: boolean;
}

/** The namespace of the members as a distant caller uses it. */
export function distantNamespace(namespace: MemberNamespace, route: Route): MemberNamespace {
  return {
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
      await pass(there());
      try {
        if (route.isRefused()) throw overloaded();
        return await call(...args);
      } finally {
        await pass(back());
      }
    };
  /** What the object sends from now on is on its way before the response has arrived. */
  const distant = (response: Response): Response => {
    const { webSocket, body } = response;
    if (webSocket) {
      delaySocket(webSocket, there, back);
      const value = route.passesSockets ? relayOf(webSocket) : webSocket;
      return Object.defineProperty(response, 'webSocket', { value });
    }
    return body === null ? response : new Response(delayBody(body, back), response);
  };
  return {
    call: far((path, body, context) => member.call(path, body, context)),
    v2: far((call, credentials, admission) => member.v2(call, credentials, admission)),
    inspect: far((...args) => member.inspect(...args)),
    raft: far((body) => member.raft(body)),
    cluster: far((request) => member.cluster(request)),
    restoreInPlace: far((step) => member.restoreInPlace(step)),
    pool: far((request) => member.pool(request)),
    feed: far((request) => object.feed(request)),
    push: far((push) => object.push(push)),
    snapshot: far(() => member.snapshot()),
    // Peers pass a URL and an init instead of a Request.
    fetch: far(async (...args) => distant(await member.fetch(...args))),
  };
}

/** As the platform reports it: see api/outcome.ts. */
function overloaded(): Error {
  const error = new Error('Durable Object is overloaded. Too many requests queued.');
  return Object.assign(error, { overloaded: true });
}
