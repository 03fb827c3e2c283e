import {
  type CallContext,
  type CallReply,
  contextAfter,
  type MemberRpc,
} from '../../../shared/api/call.ts';
import { isError } from '../../../shared/api/errors/classify.ts';
import { ERRORS, EtcdError } from '../../../shared/api/errors/error.ts';
import { encodeError } from '../../../shared/api/errors/error_body.ts';
import type { IdempotencyKey } from '../../../shared/api/idempotency.ts';
import { methodOf } from '../../../shared/api/methods.ts';
import {
  ANY_REQUEST,
  type Failure,
  repetitionOf,
  waiterKey,
} from '../../../shared/api/second_attempt.ts';
import { decodeHints, EARLY_HEAD, encodeStreamCall } from '../../../shared/api/stream_call.ts';
import { limits } from '../../../shared/config.ts';
import { utf8 } from '../../../shared/lib/bytes.ts';
import { disconnect } from '../../../shared/lib/disconnect.ts';
import { pause, within } from '../../../shared/lib/timers.ts';
import { methodResponse } from '../http/responses.ts';
import { namesLease } from '../members/body_traits.ts';
import type { Cluster } from '../members/cluster_members.ts';
import type { Deployment } from '../members/deployment.ts';
import {
  callWithFailover,
  destinationOf,
  failureOf,
  hedged,
  type RoutingHints,
} from '../members/member_call.ts';
import { idlePolicy } from './heartbeats.ts';
import { openEndedHeaders } from './open_stream.ts';

interface WaitingCall {
  readonly path: string;
  readonly body: string;
  readonly context: CallContext;
}

/** White space, which JSON allows before and after a value. */
const BLANK_BYTE = 0x0a;

/**
 * The limit of blanks: enough for almost four days at one every five seconds, longer than any
 * client waits.
 */
const BLANKS_MAX = 64 * 1024;

/**
 * How long the text of an error is on its way before its body is aborted. The runtime, proxies and
 * `fetch` drop what they have not passed on at that moment.
 */
const ERROR_LINGER_MS = 500;

/**
 * The length of a response with room for blanks and the result, which contains ids and twice the
 * name from the request.
 */
function lengthFor(requestBody: string): number {
  return BLANKS_MAX + 2 * requestBody.length + 1_024;
}

/**
 * Serves a unary method that may take long to respond, such as a lock. The member must learn if the
 * client disconnects while it waits. The platform reports that through the request's signal, or
 * detects it when something is written. Where an idle stream gets nothing, so does a waiter, whose
 * status is then its outcome, as in etcd. Otherwise the gateway sends the head of a success after a
 * while, followed by blanks.
 */
export async function respondWhenDone(
  request: Request,
  site: Deployment,
  call: WaitingCall,
): Promise<Response> {
  const hungUp = new AbortController();
  request.signal.addEventListener('abort', () => hungUp.abort());
  // The event does not fire again for a client that disconnected while its request was read.
  if (request.signal.aborted) hungUp.abort();
  const reply = callWaiting(site.cluster, destinationOf(request, false), call, hungUp.signal);
  const isSilent = idlePolicy(request, site.settings).whenIdle === 'nothing';
  const first = await (isSilent ? reply : within(limits.streamHeartbeatMs, reply));
  if (first !== 'late') return methodResponse(first.status, first.body);
  const lengthBytes = lengthFor(call.body);
  const { readable, writable } = new FixedLengthStream(lengthBytes);
  void writeWhenDone(writable.getWriter(), reply, hungUp, lengthBytes);
  return new Response(readable, { headers: openEndedHeaders() });
}

/**
 * Waits for a lock or an election. If its member is silent, the call also waits at a second one,
 * for the same key. Both stay open until one has won, because either may be the one to respond.
 * @throws EtcdError if there is no reply
 */
export async function callWaiting(
  cluster: Cluster,
  to: RoutingHints,
  { path, body, context }: WaitingCall,
  signal: AbortSignal,
): Promise<CallReply> {
  const startMs = Date.now();
  if (to.upload) {
    await to.upload.awaitQueue(cluster);
    to.upload.releaseAfterWrite();
  }
  const send = (own: RoutingHints, given: CallContext, left: AbortSignal) =>
    callWithFailover(cluster, { ...own, waits: true }, (member, _, heard) => {
      const call = { path, body, context: contextAfter(given, Date.now() - startMs) };
      return Promise.race([askWaiting(member, call, left, heard), canceled(left)]);
    });
  const method = methodOf(path);
  const facts = { ...ANY_REQUEST, namesLease: () => namesLease(body) };
  const repetition = method && repetitionOf(method, facts);
  if (!repetition) return send(to, context, signal);
  const over = new AbortController();
  const hangUp = () => over.abort();
  if (signal.aborted) hangUp();
  signal.addEventListener('abort', hangUp);
  const shared = waiterKey(context.idempotency, () => crypto.randomUUID());
  /** The attempts that have ended by themselves. */
  let ended = 0;
  const attempt = (idempotency: IdempotencyKey): Promise<CallReply> =>
    hedged(cluster, to, {
      repetition,
      first: (whenSilent) =>
        send({ ...to, whenSilent }, { ...context, idempotency }, over.signal).finally(() => {
          if (!over.signal.aborted) ended++;
        }),
      // A second attempt has written the key last, so the first could not remove it without one.
      second: () =>
        repeat().catch((lost) => (over.signal.aborted ? Promise.reject(lost) : repeat())),
    });
  const repeat = () => attempt({ ...shared, since: 1 });
  const reply = await attempt(shared).finally(hangUp);
  // An attempt that fails cannot know that an earlier one still waits, and takes their key along.
  // With a key from another door, the client may have got the lock there, and released it.
  const mayRejoin = ended > 1 && shared !== context.idempotency && !signal.aborted;
  if (!mayRejoin || !isOutOfQueue(failureOf(reply))) return reply;
  const left = contextAfter(context, Date.now() - startMs);
  return callWaiting(cluster, { ...to, upload: undefined }, { path, body, context: left }, signal);
}

function isOutOfQueue(failure: Failure | null): boolean {
  return isError(failure, ERRORS.sessionExpired) || isError(failure, ERRORS.electionNotLeader);
}

/**
 * Ends an attempt that nobody waits for. Its member sends nothing more, and the platform may abort
 * its body. Neither shows that the member is silent or has failed.
 */
async function canceled(signal: AbortSignal): Promise<CallReply> {
  if (!signal.aborted) await new Promise((resolve) => signal.addEventListener('abort', resolve));
  return { ...encodeError(EtcdError.of('canceled')), leader: null, retry: false };
}

/** Calls the member in a way that tells it when the client has disconnected. */
async function askWaiting(
  member: MemberRpc,
  { path, body, context }: WaitingCall,
  signal: AbortSignal,
  heard: () => void,
): Promise<CallReply> {
  const call = encodeStreamCall(
    { delivery: 'wait', path, context },
    { method: 'POST', body, signal, headers: [[...EARLY_HEAD]] },
  );
  const response = await member.fetch(call);
  if (response.headers.has(EARLY_HEAD[0])) return afterHeartbeats(response, heard);
  const hints = decodeHints(response.headers);
  return { status: response.status, body: await response.text(), ...hints };
}

async function afterHeartbeats({ body }: Response, heard: () => void): Promise<CallReply> {
  const decoder = new TextDecoder();
  const reader = body?.getReader();
  // A loop over the chunks would keep the last one, and so 4 KiB for each waiter.
  const next = () =>
    reader?.read().then(({ value }) => value && decoder.decode(value, { stream: true }));
  let text = '';
  for (let part = await next(); part !== undefined; part = await next()) {
    heard();
    text = (text + part).trimStart();
  }
  return JSON.parse(text) as CallReply;
}

/**
 * Writes the body of a response whose 200 was sent before the outcome was known. The head declared
 * its length, and blanks fill the rest. An error is written as a line and the body then aborted,
 * which leaves it incomplete, so that no client can mistake it for a lock. (Without a length, a
 * proxy in between may make an aborted body look like a complete one.)
 */
async function writeWhenDone(
  writer: WritableStreamDefaultWriter<Uint8Array>,
  reply: Promise<CallReply>,
  hungUp: AbortController,
  lengthBytes: number,
): Promise<void> {
  let writtenBytes = 0;
  const write = (bytes: Uint8Array): Promise<void> => {
    writtenBytes += bytes.length;
    return writer.write(bytes).catch(() => hungUp.abort());
  };
  const beat = setInterval(() => {
    if (writtenBytes < BLANKS_MAX) void write(blanks(1));
    else hungUp.abort();
  }, limits.streamHeartbeatMs);
  void write(blanks(1));
  const { status, body } = await reply.catch((error: unknown) =>
    encodeError(error instanceof EtcdError ? error : EtcdError.of('internal')),
  );
  clearInterval(beat);
  await write(utf8(`${body}\n`));
  if (status === 200 && writtenBytes <= lengthBytes) {
    await write(blanks(lengthBytes - writtenBytes));
    return writer.close().catch(() => {});
  }
  await pause(ERROR_LINGER_MS);
  await writer.abort(disconnect(body)).catch(() => {});
}

function blanks(count: number): Uint8Array {
  return new Uint8Array(count).fill(BLANK_BYTE);
}
