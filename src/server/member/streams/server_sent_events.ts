import type { EtcdError } from '../../../shared/api/errors/error.ts';
import { encodeStreamError } from '../../../shared/api/errors/error_body.ts';
import { WatchRequestSchema, type WatchResponse } from '../../../shared/api/gen/rpc_pb.ts';
import { decodeJson } from '../../../shared/api/json/json.ts';
import type { Format } from './http_sink.ts';

/** The delay before a page connects again. */
const RETRY_MS = 1_000;

/**
 * Formats a watch as server-sent events. The id of an event is a revision up to which everything
 * has been sent. A page that reconnects with it in Last-Event-ID therefore misses no event and
 * receives none twice.
 * @param delayMs how much longer than usual the page waits before that
 */
export function serverSentEvents(request: string, delayMs = 0): Format {
  const startRevision = startOf(request);
  return {
    contentType: 'text/event-stream',
    preamble: `retry: ${RETRY_MS + delayMs}\n\n`,
    frame: (json, message) => eventOf(json, message as WatchResponse, startRevision),
    error: (error: EtcdError) => `event: error\ndata: ${encodeStreamError(error).body}\n\n`,
    blank: ':\n\n',
  };
}

/** The start revision of the watch; 0 for the next one. */
function startOf(request: string): bigint {
  try {
    const { requestUnion } = decodeJson(WatchRequestSchema, request);
    return requestUnion.case === 'createRequest' ? requestUnion.value.startRevision : 0n;
  } catch {
    return 0n; // The stream reports the error.
  }
}

function eventOf(json: string, response: WatchResponse, startRevision: bigint): string {
  const id = idOf(response, startRevision);
  const type = typeOf(response);
  const head = type === 'message' ? '' : `event: ${type}\n`;
  return `${id === null ? '' : `id: ${id}\n`}${head}data: ${json}\n\n`;
}

/** Only responses with events have the default type, so a page may ignore all others. */
function typeOf(response: WatchResponse): string {
  if (response.canceled) return response.compactRevision > 0n ? 'compacted' : 'canceled';
  if (response.created) return 'created';
  return response.events.length > 0 ? 'message' : 'progress';
}

/** The last revision that the member need not send again; null if the response does not tell. */
function idOf(response: WatchResponse, startRevision: bigint): bigint | null {
  const { canceled, created, compactRevision, events, fragment, header } = response;
  // The page has been notified of the compaction. When it reconnects, it gets the remaining
  // history.
  if (canceled) return compactRevision > 0n ? compactRevision - 1n : null;
  const last = events.at(-1)?.kv?.modRevision;
  // The rest of this revision follows in the next fragment.
  if (last !== undefined) return fragment ? last - 1n : last;
  if (header === undefined) return null;
  if (!created || startRevision === 0n) return header.revision;
  // The history follows this response, although the header has the current revision. No id names a
  // future revision, which the gateway would take for one that a restore has lost.
  return startRevision - 1n <= header.revision ? startRevision - 1n : null;
}
