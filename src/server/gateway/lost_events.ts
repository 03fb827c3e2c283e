import type { CallContext, MemberRpc } from '../../shared/api/call.ts';
import type { Deployment } from './deployment.ts';
import { callWithFailover, destinationOf } from './member_call.ts';
import { headersOf } from './open_stream.ts';

interface WatchCreation {
  readonly create_request: { readonly key: string; readonly range_end: string };
}

/** A key of one zero byte, the smallest key. */
const LEAST_KEY = 'AA==';

/**
 * A page reconnects with the last revision that it received. If the cluster is behind that
 * revision, for example after a restore from a backup, it has lost events, and the page would wait
 * for revisions that it has already seen. The page gets a compaction event instead, after which it
 * reads the keys again.
 * @param body the watch request of the page
 * @returns null if the watch can continue from there
 */
export async function lostEvents(
  request: Request,
  site: Deployment,
  body: string,
  context: CallContext,
): Promise<Response | null> {
  const seen = lastEventId(request);
  if (seen === null) return null;
  const { key, range_end } = (JSON.parse(body) as WatchCreation).create_request;
  const range = { key: key || LEAST_KEY, range_end, limit: '1', keys_only: true };
  // The read is linearizable, so that a member that merely lags behind does not matter.
  const ask = (member: MemberRpc) => member.call('/v3/kv/range', JSON.stringify(range), context);
  const reply = await callWithFailover(site.cluster, destinationOf(request, true), ask);
  // The watch itself reports the error.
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
  const event = `retry: 1000\n\nid: ${revision}\nevent: compacted\ndata: ${JSON.stringify(data)}\n\n`;
  const answer = new Response(event, { headers: { 'content-type': 'text/event-stream' } });
  return new Response(answer.body, { headers: headersOf(answer, 'events') });
}

function lastEventId(request: Request): bigint | null {
  const query = new URL(request.url).searchParams.get('lastEventId');
  const text = request.headers.get('last-event-id') ?? query ?? '';
  return /^\d{1,18}$/.test(text) ? BigInt(text) : null;
}
