import type { CallContext, MemberRpc } from '../../../shared/api/call.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { decodeError, encodeStreamError } from '../../../shared/api/errors/error_body.ts';
import type { Deployment } from '../members/deployment.ts';
import { callWithFailover, destinationOf } from '../members/member_call.ts';
import { headersOf, openStream } from './open_stream.ts';

interface WatchCreation {
  readonly create_request: { readonly key: string; readonly range_end: string };
}

/** A key of one zero byte, the smallest key. */
const LEAST_KEY = 'AA==';

/** The statuses of an overload or an outage. */
const PASSING: ReadonlySet<number> = new Set([429, 503, 504]);

/**
 * Opens a watch as server-sent events. An EventSource gives up for good after any status but 200,
 * so a page that reconnects gets a passing error as an event, and then tries again.
 * @throws EtcdError
 */
export async function openEvents(
  request: Request,
  site: Deployment,
  call: { readonly path: string; readonly body: string; readonly context: CallContext },
): Promise<Response> {
  const open = () => openStream(request, site, { ...call, delivery: 'events' });
  const seen = lastEventId(request);
  if (seen === null) return open();
  try {
    const response = (await lostEvents(request, site, call, seen)) ?? (await open());
    return PASSING.has(response.status) ? errorEvent(await response.text()) : response;
  } catch (error) {
    const answer = error instanceof EtcdError ? encodeStreamError(error) : null;
    if (answer === null || !PASSING.has(answer.status)) throw error;
    return errorEvent(answer.body);
  }
}

/**
 * A page reconnects with the last revision that it received. If the cluster is behind that
 * revision, for example after a restore from a backup, it has lost events, and the page would wait
 * for revisions that it has already seen. The page gets a compaction event instead, after which it
 * reads the keys again.
 * @returns null if the watch can continue from there @throws EtcdError if that is unknown
 */
async function lostEvents(
  request: Request,
  site: Deployment,
  { body, context }: { readonly body: string; readonly context: CallContext },
  seen: bigint,
): Promise<Response | null> {
  const { key, range_end } = (JSON.parse(body) as WatchCreation).create_request;
  const range = {
    key: key || LEAST_KEY,
    range_end,
    limit: '1',
    keys_only: true,
    without_count: true,
  };
  // The read is linearizable, so that a member that merely lags behind does not matter.
  const ask = (member: MemberRpc) => member.call('/v3/kv/range', JSON.stringify(range), context);
  const reply = await callWithFailover(site.cluster, destinationOf(request, true), ask);
  // A watch needs no quorum, so it would open unchecked.
  if (PASSING.has(reply.status)) throw decodeError(reply.body);
  // The watch itself reports any other error.
  if (reply.status !== 200) return null;
  const { header } = JSON.parse(reply.body) as { header?: { revision?: string } };
  const revision = BigInt(header?.revision ?? seen);
  if (seen <= revision) return null;
  const data = {
    header,
    canceled: true,
    compact_revision: String(revision + 1n),
    cancel_reason: `revision ${seen} is of another history: the cluster is at ${revision}`,
  };
  return lastEvent(`id: ${revision}\nevent: compacted\ndata: ${JSON.stringify(data)}`);
}

function errorEvent(json: string): Response {
  return lastEvent(`event: error\ndata: ${json}`);
}

/** A stream that ends after one event. The page then connects again. */
function lastEvent(fields: string): Response {
  const text = `retry: 1000\n\n${fields}\n\n`;
  const answer = new Response(text, { headers: { 'content-type': 'text/event-stream' } });
  return new Response(answer.body, { headers: headersOf(answer, 'events') });
}

function lastEventId(request: Request): bigint | null {
  const query = new URL(request.url).searchParams.get('lastEventId');
  const text = request.headers.get('last-event-id') ?? query ?? '';
  return /^\d{1,18}$/.test(text) ? BigInt(text) : null;
}
