import { ANONYMOUS, type MemberRpc } from '../../../shared/api/call.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { encodeStreamCall } from '../../../shared/api/stream_call.ts';
import type { KeysWait, V2Call } from '../../../shared/api/v2/v2_call.ts';
import { encodeV2Error, V2Error } from '../../../shared/api/v2/v2_error.ts';
import { textOf } from '../../../shared/lib/bytes.ts';
import { clientUrlOf } from '../../gateway/calls/client_url.ts';
import { type BodyBounds, readBuffer } from '../../gateway/http/body.ts';
import { CORS_HEADERS } from '../../gateway/http/cors.ts';
import { textError } from '../../gateway/http/responses.ts';
import { admitted, type Deployment } from '../../gateway/members/deployment.ts';
import {
  callWithFailover,
  destinationOf,
  type RoutingHints,
} from '../../gateway/members/member_call.ts';
import { idlePolicy } from '../../gateway/streams/heartbeats.ts';
import { askForStream, hangUp, OPEN_ENDED } from '../../gateway/streams/open_stream.ts';
import { basicCredentials } from './basic_credentials.ts';

const FORM = 'application/x-www-form-urlencoded';

const INDEX_HEADERS = ['X-Etcd-Cluster-Id', 'X-Etcd-Index', 'X-Raft-Index', 'X-Raft-Term'];

export function rejectMethod({ method }: Request, methods: readonly string[]): Response | null {
  if (methods.includes(method)) return null;
  return textError(405, 'Method Not Allowed', { Allow: methods.join(',') });
}

function contentType(request: Request): string {
  return (request.headers.get('content-type') ?? '').split(';')[0]?.trim().toLowerCase() ?? '';
}

/** Reads the body as bytes, because the runtime logs a warning if a form is read as text. */
export async function readBody(request: Request, bounds: BodyBounds): Promise<string> {
  return textOf(new Uint8Array(await readBuffer(request, bounds)));
}

/** The form of a request about keys; empty if there is none that etcd would read. */
export async function keysForm(request: Request, bounds: BodyBounds): Promise<string> {
  const mayHave = request.method === 'PUT' || request.method === 'POST';
  return mayHave && contentType(request) === FORM ? readBody(request, bounds) : '';
}

/** Returns a member's response to a request that does not wait. */
export async function deliverCall(
  request: Request,
  site: Deployment,
  call: V2Call,
  isRead: boolean,
): Promise<Response> {
  const credentials = basicCredentials(request.headers);
  const lists = call.kind === 'members' || call.kind === 'machines';
  const sent = lists ? { ...call, origin: clientUrlOf(request, site) } : call;
  const ask = (member: MemberRpc) => member.v2(sent, credentials, site.admission);
  const destination = placeOf(request, isRead);
  return guarded(async () => {
    if (destination.upload) await destination.upload.awaitQueue(site.cluster);
    const { status, headers, body } = await callWithFailover(site.cluster, destination, ask);
    const content = status === 204 ? null : body;
    return new Response(content, { status, headers: { ...CORS_HEADERS, ...headers } });
  });
}

/** Returns a member's response to a request that waits. */
export async function openLongPoll(
  request: Request,
  site: Deployment,
  wait: KeysWait,
): Promise<Response> {
  const init = { method: 'POST', body: JSON.stringify(wait), signal: request.signal };
  const context = { ...admitted(ANONYMOUS, site), ...idlePolicy(request, site.settings) };
  const ask = (member: MemberRpc) =>
    askForStream(member, encodeStreamCall({ delivery: 'keys', path: '/v2/keys', context }, init));
  return guarded(async () => {
    const { response } = await callWithFailover(site.cluster, placeOf(request, true), ask, hangUp);
    const headers = new Headers(CORS_HEADERS);
    for (const name of INDEX_HEADERS) {
      const value = response.headers.get(name);
      if (value !== null) headers.set(name, value);
    }
    headers.set('Content-Type', 'application/json');
    for (const [name, value] of Object.entries(OPEN_ENDED)) headers.set(name, value);
    return new Response(response.body, { status: response.status, headers });
  });
}

/**
 * Reads go to the same member as writes: a v2 client talks to one member and reads its own writes
 * there without a quorum.
 */
function placeOf(request: Request, isRead: boolean): RoutingHints {
  return { ...destinationOf(request, isRead), origin: undefined };
}

/** Converts errors of requests that never reached a member to the form of v2. */
async function guarded(answer: () => Promise<Response>): Promise<Response> {
  try {
    return await answer();
  } catch (error) {
    if (!(error instanceof EtcdError)) throw error;
    const told = new V2Error(300, error.message, 0);
    const headers = { 'Content-Type': 'application/json', 'X-Etcd-Index': '0' };
    const body = encodeV2Error(told);
    return new Response(body, { status: told.status, headers: { ...CORS_HEADERS, ...headers } });
  }
}
