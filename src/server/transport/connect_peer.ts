import { peerLinkLimits, timeoutsForWhole } from '../../shared/config/peer_link.ts';
import {
  DEPTH_HEADER,
  type Fetcher,
  type LinkOptions,
  PEER_PATH,
  type PeerLink,
  PeerRefusal,
} from './peer_link.ts';
import { WebSocketLink } from './websocket_link.ts';

/**
 * Likely causes when a deployment rejects all peers with these statuses: see
 * gateway/routes/peer_route.ts.
 */
const ACCESS: Readonly<Record<number, string>> = {
  401: 'PEER_SECRET is not set here',
  403: 'PEER_SECRET has another value there; all members need the same',
  404: 'PEER_SECRET is not set there, or another member is at that address',
};

function errorOf(status: number, url: string): Error {
  const cause = ACCESS[status];
  const answer = `the peer answered HTTP ${status}`;
  if (cause === undefined) return new Error(answer);
  return new PeerRefusal(`${answer} at ${new URL(url).origin}: ${cause}`);
}

/**
 * A peer in the same deployment, an object of the same namespace. Each request needs a new stub:
 * one that has seen a reset repeats that error forever.
 * @param depth that of a call which the object makes now
 */
export function durableObjectLink(
  stub: () => Fetcher,
  options: LinkOptions,
  depth = () => 1,
): PeerLink {
  const headers = () => ({ [DEPTH_HEADER]: `${depth()}` });
  const isSteady = () => options.isSteady() || depth() >= peerLinkLimits.socketDepth;
  return link(stub, `http://member${PEER_PATH}`, headers, { ...options, isSteady });
}

/** A peer in another deployment, by URL, with the secret that all members share. */
export function httpLink(
  fetcher: Fetcher,
  url: string,
  secret: string,
  options: LinkOptions,
): PeerLink {
  const headers = () => ({ authorization: `Bearer ${secret}` });
  return link(() => fetcher, `${url.replace(/\/+$/, '')}${PEER_PATH}`, headers, options);
}

function link(
  fetcher: () => Fetcher,
  url: string,
  headers: () => Record<string, string>,
  options: LinkOptions,
): PeerLink {
  const single: PeerLink = {
    request: (body, _, waitMs = 0) => post(fetcher(), url, headers(), { body, waitMs }, options),
  };
  return new WebSocketLink(() => upgrade(fetcher(), url, headers(), options), single, options);
}

async function post(
  fetcher: Fetcher,
  url: string,
  headers: Record<string, string>,
  { body, waitMs: askedMs }: { readonly body: Uint8Array; readonly waitMs: number },
  { timeoutMs, after }: LinkOptions,
): Promise<Uint8Array> {
  const late = new AbortController();
  const waitMs = Math.max(timeoutMs * timeoutsForWhole(body.length), askedMs);
  const cancel = after(() => late.abort(new Error(`no response within ${waitMs} ms`)), waitMs);
  try {
    const response = await fetcher.fetch(url, {
      method: 'POST',
      headers: { 'content-type': 'application/cbor', ...headers },
      body,
      signal: late.signal,
    });
    // Always read the body: an unread one occupies one of the platform's few connections.
    const answer = new Uint8Array(await response.arrayBuffer());
    if (response.status !== 200) throw errorOf(response.status, url);
    return answer;
  } finally {
    cancel();
  }
}

async function upgrade(
  fetcher: Fetcher,
  url: string,
  headers: Record<string, string>,
  { timeoutMs, after }: LinkOptions,
): Promise<WebSocket | null> {
  // The signal would also end the open socket, so it must not fire after the response.
  const late = new AbortController();
  const cancel = after(() => late.abort(), peerLinkLimits.upgradeTimeouts * timeoutMs);
  const init = { headers: { upgrade: 'websocket', ...headers }, signal: late.signal };
  const response = await fetcher.fetch(url, init).finally(cancel);
  const { webSocket } = response;
  if (webSocket) webSocket.accept();
  else await response.body?.cancel();
  return webSocket ?? null;
}
