/**
 * A unary call passes these steps, in this order:
 *
 * 1. `callMethod` ends it at the caller's deadline.
 * 2. `sendOnce` repeats a write that has an idempotency key.
 * 3. `route` lets a replica serve a bounded or leased read.
 * 4. `deliver` joins a batch, or sends the call alone.
 * 5. members/member_call.ts chooses the member, and another one if that one fails.
 */
import {
  type BatchedCall,
  type CallContext,
  type CallReply,
  discardContent,
  type LateCall,
  REPEAT_PREFIX,
} from '../../../shared/api/call.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { decodeError } from '../../../shared/api/errors/error_body.ts';
import { outcomeOfError } from '../../../shared/api/errors/outcome.ts';
import {
  type IdempotencyKey,
  REPEAT_MS_MAX,
  revisionBefore,
} from '../../../shared/api/idempotency.ts';
import { methodOf } from '../../../shared/api/methods.ts';
import {
  ANY_REQUEST,
  endsCall,
  type Repetition,
  repetitionOf,
} from '../../../shared/api/second_attempt.ts';
import { limits } from '../../../shared/config.ts';
import { mayWakeOthers } from '../../../shared/lib/cross_request.ts';
import { within } from '../../../shared/lib/timers.ts';
import {
  callAfter,
  type Repeat,
  type Send,
  type Share,
  shareOfBatch,
} from '../members/call_batches.ts';
import type { Cluster } from '../members/cluster_members.ts';
import {
  ANYWHERE,
  callWithFailover,
  failureOf,
  hedged,
  mayPass,
  type RoutingHints,
} from '../members/member_call.ts';
import { readNear } from '../members/read_near.ts';

const STATUS_PATH = '/v3/maintenance/status';

/**
 * Calls a unary method that does not wait for events. It ends at the caller's deadline even if no
 * member responds.
 * @throws EtcdError if there is no reply
 */
export async function callMethod(
  cluster: Cluster,
  to: RoutingHints,
  path: string,
  body: string,
  context: CallContext,
): Promise<CallReply> {
  if (to.upload && !to.read && body.length >= limits.largeBodyBytes) {
    // The member keeps a value decoded, and base64 has four characters for three bytes.
    await to.upload.awaitQueue(cluster, to.traits?.hasText ? undefined : (body.length * 3) / 4);
  }
  const { idempotency, timeoutMs } = context;
  const method = methodOf(path);
  const writes = () => to.traits?.writes ?? true;
  const facts = { ...ANY_REQUEST, hasKey: idempotency !== undefined, writes };
  const repetition = method && repetitionOf(method, facts);
  const call: BatchedCall = [path, body, context];
  const own = repetition === 'harmless' && !to.read ? { ...to, isHarmless: true } : to;
  const sent =
    repetition && idempotency && method.keyedAs
      ? sendOnce(cluster, own, call, repetition, idempotency)
      : route(cluster, own, call);
  // Within this time a member ends the call itself, or the platform the request.
  if (timeoutMs === null || timeoutMs > REPEAT_MS_MAX) return sent;
  const reply = await within(Math.max(0, timeoutMs) + limits.deadlineGraceMs, sent);
  if (reply !== 'late') return reply;
  sent.then(discardContent, () => {});
  throw EtcdError.of('deadlineExceeded');
}

/**
 * Sends a write with an idempotency key. The gateway repeats it if its member is silent, or if its
 * call or its batch may be lost.
 */
function sendOnce(
  cluster: Cluster,
  to: RoutingHints,
  [path, body, context]: BatchedCall,
  repetition: Repetition,
  { since, ...key }: IdempotencyKey,
): Promise<CallReply> {
  const startMs = Date.now();
  const elapsedMs = () => Date.now() - startMs;
  const leftMs = () => Math.min(context.timeoutMs ?? REPEAT_MS_MAX, REPEAT_MS_MAX) - elapsedMs();
  const existing = { ...to, mustExist: true };
  const isFinal = (reply: CallReply) => endsCall(repetition, failureOf(reply));
  const both = { repetition, discard: discardContent };
  const sendRepeat = (own: number): Promise<CallReply> => {
    const marked = { ...context, idempotency: { ...key, since: own }, timeoutMs: leftMs() };
    const call: BatchedCall = [REPEAT_PREFIX + path, body, marked];
    // Of five members, two may be silent.
    const send = (whenSilent?: () => boolean) => route(cluster, { ...existing, whenSilent }, call);
    return hedged(cluster, existing, { ...both, first: send, second: () => sendRepeat(own) });
  };
  const ask = async (agoMs: number): Promise<number> => {
    const own = { ...context, idempotency: undefined, timeoutMs: leftMs() };
    const call: BatchedCall = [STATUS_PATH, `{"ago_ms":${agoMs}}`, own];
    const reply = await deliver(cluster, { ...existing, isHarmless: true }, call);
    return Number(JSON.parse(reply.body).earlier_revision ?? 0);
  };
  const repeat = async (): Promise<CallReply | null> => {
    if (leftMs() <= 0) return null;
    // A revision that this gateway has seen may be from before a restore.
    let reply = await sendRepeat(since || 1);
    if (since === 0 && codeOf(reply) === Code.unknown) {
      const earlier = await revisionBefore(elapsedMs, ask);
      if (earlier > 1) reply = await sendRepeat(earlier);
    }
    return reply;
  };
  const ifFinal = (repeated: Promise<CallReply | null>) =>
    repeated.then((reply) => (reply && isFinal(reply) ? reply : null)).catch(() => null);
  /** The repeat that runs beside the first attempt. */
  let beside: Promise<CallReply | null> | null = null;
  const repeatBeside: Repeat = () => {
    beside ??= repeat();
    return ifFinal(beside);
  };
  const first: BatchedCall = [since ? REPEAT_PREFIX + path : path, body, context];
  const sendFirst = (whenSilent?: () => boolean) =>
    route(cluster, whenSilent ? { ...to, whenSilent } : to, first, repeatBeside).then(
      async (reply) => (beside && !isFinal(reply) && (await overruling(beside, isFinal))) || reply,
      async (lost: unknown) => {
        const mayBeDone = lost instanceof EtcdError && outcomeOfError(lost) === 'unknown';
        const reply = await (mayBeDone ? ifFinal(repeat()) : beside && overruling(beside, isFinal));
        if (reply === null) throw lost;
        return reply;
      },
    );
  return hedged(cluster, to, { ...both, first: sendFirst, second: repeatBeside });
}

/**
 * The failure of a first attempt stands only if its repeat has had no effect either.
 * @returns the result of the repeat; null if it was refused @throws EtcdError if it is unknown
 */
async function overruling(
  repeated: Promise<CallReply | null>,
  isFinal: (reply: CallReply) => boolean,
): Promise<CallReply | null> {
  const unknown = () => Promise.reject(EtcdError.of('timeoutDueToConnectionLost'));
  const reply = await repeated.catch(unknown);
  if (reply === null || isFinal(reply)) return reply;
  return outcomeOfError(decodeError(reply.body), reply.retry) === 'none' ? null : unknown();
}

function codeOf({ status, body }: CallReply): Code {
  return status === 200 ? Code.ok : decodeError(body).code;
}

function route(
  cluster: Cluster,
  to: RoutingHints,
  call: BatchedCall,
  repeat?: Repeat,
): Promise<CallReply> {
  if (call[2].freshness === undefined) return deliver(cluster, to, call, repeat);
  return readNear(cluster, to, call, (rest) => deliver(cluster, to, rest, repeat));
}

/**
 * Sends a call, together with concurrent ones if it can.
 * @param callsMax for a call that a member has returned from a batch without room for it
 */
async function deliver(
  cluster: Cluster,
  to: RoutingHints,
  call: BatchedCall,
  repeat?: Repeat,
  callsMax?: number,
): Promise<CallReply> {
  const { whenSilent } = to;
  const send: Send = (ask, own) => {
    const destination = own === whenSilent ? to : { ...to, whenSilent: own };
    return callWithFailover(cluster, destination, ask, discardContent);
  };
  const direct = (own: BatchedCall) =>
    send((member, elapsedMs) => member.call(...callAfter(own, elapsedMs)), whenSilent);
  const alone: typeof direct =
    to.upload && !to.read ? (large) => deliverLarge(cluster, to, large, direct) : direct;
  const { batches, load, preferred, hasPeers } = cluster;
  const isBusy = callsMax !== undefined || batches.isInBurst(hasPeers) || to.calls?.isBusy === true;
  let share = shareOfBatch(call, to.traits, isBusy, callsMax);
  if (share === null) return alone(call);
  const way = [
    to.read,
    to.needsLeader,
    to.isHarmless,
    to.confirms,
    to.mustExist,
    JSON.stringify(to.endpoint),
  ].join();
  const startMs = Date.now();
  const isKeptAlive = mayJoinOthers(to, share, repeat);
  const member = load.responsivenessOf(preferred);
  const { calls } = to;
  // Calls that wait for a connection share the next free one. Those behind a service binding are
  // requests of their own, so they can do that only where one may wake another.
  if (calls && to.endpoint === null && !mayPass(to) && (mayWakeOthers() || !calls.isBound)) {
    const isCrowded = calls.isCrowded(member);
    if (isCrowded || calls.mustShare(member)) {
      await (isCrowded ? calls.turn(to.read ? null : member, null) : calls.gather(member));
      if (!mayWakeOthers()) share = { ...share, pollers: calls.id };
    }
  }
  const own = callAfter(call, Date.now() - startMs);
  const result = await batches.call(way, isKeptAlive, own, send, repeat, whenSilent, share);
  if (result && 'body' in result) return result;
  const counted: BatchedCall = [call[0], call[1], { ...call[2], isCounted: true }];
  const rest = () => callAfter(result === undefined ? call : counted, Date.now() - startMs);
  const again = () => alone(rest());
  if (!result) return again();
  if ('callsMax' in result) return deliver(cluster, to, rest(), repeat, result.callsMax);
  if (!to.read && !to.isHarmless) return lateReply(cluster, to, result);
  const first = async (silent?: () => boolean) =>
    (await lateResult(cluster, { ...to, whenSilent: silent }, result)) ?? again();
  return hedged(cluster, to, {
    repetition: 'harmless',
    first,
    second: again,
    discard: discardContent,
  });
}

/**
 * Whether a call may join the batch of another request. That reply may never reach it, so a call
 * that cannot be sent again saves a connection only within its own request. Behind a service
 * binding it has no choice, because each call is a request of its own.
 */
function mayJoinOthers(to: RoutingHints, share: Share, repeat: Repeat | undefined): boolean {
  if (!to.isKeptAlive) return false;
  const isRepeatable = to.read || to.isHarmless || repeat !== undefined;
  return isRepeatable || !share.savesConnection || to.calls?.isBound === true;
}

/** A write that waits for read leases takes the member's room, and no longer the gateway's. */
async function deliverLarge(
  cluster: Cluster,
  to: RoutingHints,
  [path, body, context]: BatchedCall,
  send: (call: BatchedCall) => Promise<CallReply>,
): Promise<CallReply> {
  const reply = await send([path, body, { ...context, mayDefer: true }]);
  const late = reply.results?.[0];
  return late && 'ticket' in late ? lateReply(cluster, to, late) : reply;
}

/** The write has begun, so no failure may say that it had no effect. */
async function lateReply(cluster: Cluster, to: RoutingHints, late: LateCall): Promise<CallReply> {
  to.upload?.release();
  const reply = await lateResult(cluster, to, late);
  if (reply === null) throw EtcdError.of('timeoutDueToConnectionLost');
  return reply;
}

/** Null if the member has lost the call, or cannot be reached. */
async function lateResult(
  cluster: Cluster,
  { background, calls, whenSilent }: RoutingHints,
  { member, ticket }: LateCall,
): Promise<CallReply | null> {
  const to = { ...ANYWHERE, endpoint: member, mustExist: true, background, calls, whenSilent };
  const reply = await callWithFailover(cluster, to, (object) => object.late(ticket)).catch(
    () => null,
  );
  const result = reply?.results?.[0];
  return result && 'body' in result ? result : null;
}
