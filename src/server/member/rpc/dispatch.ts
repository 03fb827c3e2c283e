import type { DescMessage, Message } from '@bufbuild/protobuf';
import {
  type CallContext,
  type CallReply,
  REPEAT_PREFIX,
  withoutPrefix,
} from '../../../shared/api/call.ts';
import type { CommandRequest } from '../../../shared/api/command.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { encodeError, messageTooLarge } from '../../../shared/api/errors/error_body.ts';
import { outcomeOfError } from '../../../shared/api/errors/outcome.ts';
import type { Provenance } from '../../../shared/api/freshness.ts';
import type { HistoryRequest } from '../../../shared/api/gen/history_pb.ts';
import type { RangeRequest } from '../../../shared/api/gen/rpc_pb.ts';
import { decodeJson } from '../../../shared/api/json/json.ts';
import {
  METHODS,
  type Method,
  methodOf,
  takesIdempotencyKey,
} from '../../../shared/api/methods.ts';
import { descriptorOf } from '../../../shared/api/protobuf/descriptors.ts';
import { marshalledSize } from '../../../shared/api/protobuf/message_size.ts';
import { decodeBinary } from '../../../shared/api/protobuf/protobuf.ts';
import { limits, requestTimeoutMs } from '../../../shared/config.ts';
import { inBackground } from '../../../shared/lib/background.ts';
import type { ActiveTime } from '../platform/active_time.ts';
import { awaitElection } from '../raft_node/wake_election.ts';
import type { Call, Route, StreamRoute } from '../requests/service.ts';
import type { StateReader } from '../state_reader.ts';
import { summaryOf } from './call_summary.ts';
import { LargeReads } from './large_reads.ts';
import { Pieces } from './pieces.ts';
import { type Encoded, ResponseEncoder, type Room, type ServedCall } from './response_encoder.ts';

/** A member or a replica with its methods, by full gRPC name. */
export interface ServingMember extends StateReader {
  readonly routes: ReadonlyMap<string, Route>;
  readonly streamRoutes: ReadonlyMap<string, StreamRoute>;
}

/** Why a member serves no clients. */
export interface Unavailable {
  readonly kind: string;
  readonly reason: string;
  /** The members to ask instead. */
  readonly members?: CallReply['members'] | undefined;
}

/** Counts calls and streams for the metrics. */
export interface CallMeter {
  /** @returns the start time, for `handled` */
  started(path: string): number;
  streamStarted(path: string): number;
  handled(path: string, code: Code, startMs: number, summary?: () => string): void;
  received(chars: number): void;
  sent(chars: number): void;
}

/** The object in which the member runs. */
export interface Host {
  readonly meter: CallMeter;
  /** Counts the time for which a call or a stream keeps the object active. */
  readonly active: Pick<ActiveTime, 'begin' | 'end'>;
  /** Null while the member serves. */
  readonly unavailable: Unavailable | null;
  /** Why the member serves only what a learner does, although it may be a voter. */
  readonly behind?: Unavailable | null;
  /** Logs a defect, and returns the error for the client. */
  unexpected(path: string, error: unknown): EtcdError;
}

type Body = string | Uint8Array;

/** How a transport encodes requests and responses. */
export interface Codec<In extends Body, Out extends Body> {
  /** @throws EtcdError if the request is malformed, or above gRPC's limit for a message */
  decode(input: DescMessage, body: In): Message;
  encode(responses: ResponseEncoder, call: ServedCall, response: Message): Encoded<Out>;
}

/** Requests in JSON. The gateway may ask for the response in protobuf. */
export const JSON_CODEC: Codec<string, Body> = {
  decode: (input, body) => measured(decodeJson(input, body), body.length),
  encode: (responses, call, response) =>
    call.context.pieces === 'protobuf'
      ? responses.binary(call, response)
      : responses.json(call, response),
};

/** @param room of the connection, if responses share one */
export function protobufCodec(room?: Room): Codec<Uint8Array, Uint8Array> {
  return {
    decode(input, body) {
      checkSize(body.length);
      return decodeBinary(input, body);
    },
    encode: (responses, call, response) => responses.binary(call, response, room),
  };
}

export const PROTOBUF_CODEC = protobufCodec();

/** What the reply to an internal call says about its caller. */
type CallerReport = Pick<CallReply, 'user' | 'subject' | 'receipt'>;

/** Called once, with the encoded response or with the error. */
export type OnResponse<Out> = (
  response: Out | Pieces | null,
  error: EtcdError | null,
  provenance?: Provenance,
) => void;

/**
 * The one way from a transport to a method. A unary call passes these rules, in this order:
 *
 *  1. the limit on the requests of a second;
 *  2. the size and the form of the request;
 *  3. what a learner may serve, or a member that stays behind;
 *  4. the admission of the deployment, the token, and the rule of the method;
 *  5. in the method: permissions for keys, and for writes the quota (requests/raft_requests.ts);
 *  6. the memory for the response.
 *
 * A write with an idempotency key that fails after 4 gets the result of an earlier attempt, if the
 * record has one. So the refusal by 1 waits until 4 has determined its caller.
 *
 * A stream passes 1, 3 and 4 when it opens, and 1 and 2 with its requests. The dispatcher uses
 * callbacks, because the calls of a session arrive and end by the hundred.
 */
export class Dispatcher {
  readonly member: ServingMember;
  readonly host: Host;
  readonly largeReads: LargeReads;
  readonly responses: ResponseEncoder;
  readonly #unary = new Map<string, { readonly method: Method; readonly route: Route }>();
  /** The open calls that have an id. */
  readonly #awaited = new Map<string, { hasLeft: boolean }>();

  constructor(member: ServingMember, host: Host) {
    this.member = member;
    this.host = host;
    this.largeReads = new LargeReads(member.environment);
    this.responses = new ResponseEncoder(member.environment);
    for (const method of METHODS) {
      const route = member.routes.get(`${method.service}/${method.name}`);
      if (route) this.#unary.set(method.path, { method, route });
    }
  }

  /**
   * Serves a unary call. It never throws.
   * @param signal aborted when the client stops waiting; only methods that wait need one
   */
  begin<In extends Body, Out extends Body>(
    codec: Codec<In, Out>,
    path: string,
    body: In,
    context: CallContext,
    signal: AbortSignal | undefined,
    done: OnResponse<Out>,
  ): { readonly caller: CallerReport | null; readonly provenance?: Provenance | undefined } {
    const call = new UnaryCall(this, codec, path, body, context, signal, done);
    try {
      call.count();
      const served = this.#unary.get(path);
      if (!served) throw notServed(path);
      const request = codec.decode(descriptorOf(served.method.input), body);
      this.#checkLearner(served.method, context.freshness ? null : request);
      call.serve(served, request, this.#admitAwake(served.method, context));
    } catch (error) {
      call.fail(error);
    }
    return call;
  }

  /** Like `begin`, for a request in JSON, with the hints that the gateway routes by. */
  async call(
    path: string,
    body: string,
    context: CallContext,
    signal?: AbortSignal,
  ): Promise<CallReply> {
    const { member, host } = this;
    if (host.unavailable !== null) return unavailableReply(host.unavailable);
    host.active.begin();
    let call: ReturnType<Dispatcher['begin']> | undefined;
    const result = await new Promise<Body | Pieces | EtcdError | null>((resolve) => {
      const own = withoutPrefix(path, REPEAT_PREFIX);
      call = this.begin(JSON_CODEC, own, body, this.#watched(context), signal, (response, error) =>
        resolve(error ?? response),
      );
    });
    host.active.end();
    if (context.callId) this.#awaited.delete(context.callId);
    // Read after the call, during which another member may have been elected.
    const { leaderName: leader } = member;
    if (result instanceof BehindError) return unavailableReply(result.why);
    if (result instanceof EtcdError) return { ...encodeError(result), leader, retry: false };
    const hints = { leader, retry: false, featureLevel: member.machine.version.featureLevel };
    const stated = call?.provenance && { provenance: call.provenance };
    const reply = { status: 200, ...contentOf(result ?? ''), ...hints, ...stated };
    if (call?.caller) return { ...reply, ...call.caller };
    const { memberHints: members } = member.membership;
    return members === null ? reply : { ...reply, members };
  }

  abandon(callId: string): void {
    const caller = this.#awaited.get(callId);
    if (caller) caller.hasLeft = true;
  }

  #watched(context: CallContext): CallContext {
    const { callId } = context;
    if (!callId) return context;
    const caller = { hasLeft: false };
    this.#awaited.set(callId, caller);
    return { ...context, hasLeft: () => caller.hasLeft };
  }

  /** The route of a stream that this member may open. @throws EtcdError */
  streamRoute(method: Method): StreamRoute {
    const { path, service, name } = method;
    const route = this.member.streamRoutes.get(`${service}/${name}`);
    if (!route) throw notServed(path);
    this.#checkLearner(method, null);
    return route;
  }

  /** Counts a request of a client. @throws EtcdError if there were too many */
  count(
    path: string,
    { isInternal, isCounted }: Pick<CallContext, 'isInternal' | 'isCounted'>,
  ): void {
    const { requestLimit, urgentLimit } = this.member;
    if (isInternal || isCounted || !requestLimit) return;
    (methodOf(path)?.urgent ? urgentLimit : requestLimit)?.count();
  }

  /** See `authenticate` in auth/authenticator.ts. */
  admit(method: Method, context: CallContext, isOpen = false): CallContext | Promise<CallContext> {
    this.#endRest(method);
    const { access } = this.member.authentication;
    return access.authenticate(method.rule, context, isOpen);
  }

  /** Checks the admission of a request that lasts: see `confirm` in auth/admissions.ts. */
  confirm(context: CallContext): Promise<void> | null {
    return this.member.authentication.access.admissions.confirm(context, true);
  }

  /** The error for the client. Any other than an EtcdError is a defect. */
  known(path: string, error: unknown): EtcdError {
    return error instanceof EtcdError ? error : this.host.unexpected(path, error);
  }

  /** The node knows of pending reads and writes itself, but not of other calls that wait. */
  #endRest({ needs }: Method): void {
    const { node, environment } = this.member;
    if (needs !== 'quorum') node.rouse?.(requestTimeoutMs(environment.config.electionTimeoutMs));
    else if (node.wakeElectionMs > 0) node.rouse?.();
  }

  /** Most methods need the leader, which a sleeping cluster may have lost. */
  #admitAwake(method: Method, context: CallContext): CallContext | Promise<CallContext> {
    const { node } = this.member;
    const wakesItself = method.needs === 'quorum';
    const needsLeader = method.needs === 'leader';
    if (needsLeader && node.isQuiescent) {
      return this.member.wake().then(() => this.admit(method, context));
    }
    // Another request has woken the cluster. If that fails, this one is certainly not done.
    if ((needsLeader || (wakesItself && context.requireLeader)) && node.wakeElectionMs > 0) {
      return awaitElection(node, context).then(() => this.admit(method, context));
    }
    return this.admit(method, context);
  }

  /** @throws EtcdError */
  #checkLearner({ learner }: Method, request: Message | null): void {
    const { behind } = this.host;
    if (!(behind || this.member.membership.isLearner) || learner === true) return;
    const read = request as RangeRequest | HistoryRequest | null;
    if (learner === 'serializable' && read?.serializable) return;
    throw behind ? new BehindError(behind) : EtcdError.of('learnerUnsupported');
  }
}

/** The call has had no effect, and another member may serve it. */
class BehindError extends EtcdError {
  readonly why: Unavailable;

  constructor(why: Unavailable) {
    super(Code.unavailable, `etcdserver: ${why.reason}`);
    this.why = why;
  }
}

/** A unary call from its arrival to its encoded response. */
class UnaryCall<In extends Body, Out extends Body> implements Call, ServedCall {
  context: CallContext;
  readonly signal: AbortSignal | undefined;
  readonly encoded: Uint8Array | undefined;
  /** Known from `serve` on, before which no method can respond. */
  method!: Method;
  again: ServedCall['again'] = null;
  /** Of an internal call. */
  caller: CallerReport | null = null;
  provenance: Provenance | undefined = undefined;
  readonly #dispatcher: Dispatcher;
  readonly #codec: Codec<In, Out>;
  readonly #path: string;
  readonly #done: OnResponse<Out>;
  readonly #startMs: number;
  readonly #requestBytes: number;
  #request: Message | null = null;
  /** Of a write with an idempotency key: the refusal by the limit on requests. */
  #limited: unknown = null;
  /** Of such a write, from its admission until the member has consulted the record. */
  #keyed: CommandRequest | null = null;

  constructor(
    dispatcher: Dispatcher,
    codec: Codec<In, Out>,
    path: string,
    body: In,
    context: CallContext,
    signal: AbortSignal | undefined,
    done: OnResponse<Out>,
  ) {
    this.context = context;
    this.signal = signal;
    this.encoded = typeof body === 'string' ? undefined : body;
    this.#dispatcher = dispatcher;
    this.#codec = codec;
    this.#path = path;
    this.#done = done;
    this.#startMs = dispatcher.host.meter.started(path);
    this.#requestBytes = body.length;
    dispatcher.host.meter.received(body.length);
  }

  /** @throws EtcdError */
  count(): void {
    try {
      this.#dispatcher.count(this.#path, this.context);
    } catch (error) {
      if (!this.context.idempotency || !takesIdempotencyKey(this.#path)) throw error;
      this.#limited = error;
    }
  }

  /** Starts the method once the caller is admitted. @throws EtcdError */
  serve(
    served: { readonly method: Method; readonly route: Route },
    request: Message,
    admitted: CallContext | Promise<CallContext>,
  ): void {
    if (admitted instanceof Promise) {
      admitted.then((own) => this.serve(served, request, own)).catch((error) => this.fail(error));
      return;
    }
    const { method, route } = served;
    this.method = method;
    this.#request = request;
    this.context = admitted;
    if (admitted.isInternal) this.caller = reportOf(this.#dispatcher.member, admitted);
    const command = method.keyedAs && ({ case: method.keyedAs, value: request } as CommandRequest);
    if (admitted.idempotency) this.#keyed = command;
    if (this.#limited) throw this.#limited;
    if (command && admitted.takeRoom?.(command) === false) {
      return this.#finish(null, EtcdError.of('canceled'));
    }
    if (route.start) return route.start(request as never, this);
    const serve = () => route.serve(request as never, admitted, this.signal);
    if (method.effect === 'read') this.again = serve;
    this.#respondLater(serve());
  }

  read(read: () => Message | Promise<Message>): void {
    this.#keyed = null;
    this.again = read;
    let response: Message | Promise<Message>;
    try {
      response = this.#dispatcher.largeReads.run(read, this.context);
    } catch (error) {
      return this.fail(error);
    }
    if (response instanceof Promise) this.#respondLater(response);
    else this.respond(response);
  }

  respond(response: Message): void {
    this.#keyed = null;
    let encoded: Encoded<Out>;
    try {
      encoded = this.#codec.encode(this.#dispatcher.responses, this, response);
    } catch (error) {
      return this.fail(error);
    }
    if (!(encoded instanceof Promise)) return this.#finish(encoded, null, response);
    inBackground(
      encoded.then(
        (later) => this.#finish(later, null),
        (error) => this.fail(error),
      ),
    );
  }

  fail(error: unknown, isApplied = false): void {
    if (isApplied) this.#keyed = null;
    const known = this.#dispatcher.known(this.#path, this.#limited ?? error);
    const { member } = this.#dispatcher;
    const recalled = this.#keyed && member.requests.recall?.(this.#keyed, this.context, known);
    this.#keyed = null;
    this.#limited = null;
    if (!recalled) return this.#finish(null, known);
    inBackground(
      recalled.then(
        (first) => {
          if (!first?.response) return this.fail(first?.error ?? known);
          const header = member.header(first.firstRevision);
          this.respond(Object.assign(first.response as Message, { header }));
        },
        (other) => this.fail(outcomeOfError(known) === 'none' ? other : known),
      ),
    );
  }

  #respondLater(response: Promise<Message>): void {
    inBackground(
      response.then(
        (message) => this.respond(message),
        (error) => this.fail(error),
      ),
    );
  }

  #finish(
    response: Out | Pieces | null,
    error: EtcdError | null,
    message: Message | null = null,
  ): void {
    const { meter } = this.#dispatcher.host;
    const bytes = response instanceof Pieces ? response.bytes : (response?.length ?? 0);
    meter.handled(this.#path, error?.code ?? Code.ok, this.#startMs, () =>
      summaryOf({
        ...this.#request,
        ...message,
        requestBytes: this.#requestBytes,
        responseBytes: bytes,
      }),
    );
    meter.sent(bytes);
    this.#done(response, error, this.provenance);
  }
}

/** The response of a member that cannot serve. The gateway may try another one. */
export function unavailableReply({ kind, reason, members }: Unavailable): CallReply {
  const error = new EtcdError(Code.unavailable, `etcdserver: ${reason}`);
  const hints = { leader: null, retry: true, isAbsent: kind === 'absent' };
  return { ...encodeError(error), ...hints, ...(members && { members }) };
}

/** @throws EtcdError if the credential is invalid */
function reportOf(member: ServingMember, context: CallContext): CallerReport {
  const { username: user, subject } = member.caller(context);
  const { credential } = context;
  return { user, subject, ...(credential?.kind === 'password' && { receipt: credential.receipt }) };
}

function contentOf(response: Body | Pieces): Pick<CallReply, 'body' | 'content'> {
  if (typeof response === 'string') return { body: response };
  if (response instanceof Pieces) {
    return { body: '', content: { body: response.stream(), bytes: response.bytes } };
  }
  return { body: '', content: { body: response, bytes: response.length } };
}

/** Checks the size of a request that had this many characters in JSON. @throws EtcdError */
export function measured(request: Message, chars: number): Message {
  // A character becomes at most three bytes, so a short text needs no exact measurement.
  if (3 * chars > limits.messageBytesMax) checkSize(marshalledSize(request));
  return request;
}

function checkSize(bytes: number): void {
  if (bytes > limits.messageBytesMax) throw messageTooLarge(bytes);
}

function notServed(path: string): EtcdError {
  return new EtcdError(Code.unimplemented, `${path} is not served yet`);
}
