import type { IncomingMessage, ServerResponse } from 'node:http';
import { json } from 'node:stream/consumers';
import { failureOfResponse } from '../../shared/api/errors/error_body.ts';
import { outcomeOfError } from '../../shared/api/errors/outcome.ts';
import { grpcTimeoutMs } from '../../shared/api/grpc_timeout.ts';
import {
  IDEMPOTENCY_KEY,
  IDEMPOTENCY_SINCE,
  revisionBefore,
} from '../../shared/api/idempotency.ts';
import {
  endsCall,
  type Failure,
  NO_REPLY,
  type Repetition,
  timeLeftMs,
  waiterKey,
} from '../../shared/api/second_attempt.ts';
import { silenceLimits } from '../../shared/config/calls/silence.ts';
import { type Endpoint, responsiveFirst } from './endpoints.ts';
import { Attempt, type Message, type Outcome, type Route } from './http_attempt.ts';
import { apiPathOf, awaitsEvents, calledBy, clusterPathOf } from './lasting_calls.ts';
import { peek, WaitRelay } from './relay_wait.ts';
import { mayMove, repetitionOfRequest } from './repetition.ts';

const STATUS_PATH = '/v3/maintenance/status';

/** Whether more than one member may serve the request. */
export function hasChoice(request: IncomingMessage, { endpoints }: Route): boolean {
  const { available, standby = [] } = endpoints;
  return available.length > 1 || (standby.length > 0 && mayMove(request));
}

/** The attempts of a forwarded request, by the rule of api/silence.ts. */
export class HttpAttempts {
  /** Not null if the head of a response may be sent before any attempt has its result. */
  readonly waiter: WaitRelay | null;
  readonly #request: IncomingMessage;
  readonly #route: Route;
  readonly #body: Buffer | null;
  readonly #repetition: Repetition | null;
  readonly #hasChoice: boolean;
  readonly #startMs = performance.now();
  readonly #open = new Map<Attempt, Outcome | null>();
  readonly #waiterHeaders: Readonly<Record<string, string>> = {};
  #isOver = false;

  /** @param isKept whether the request can be sent again */
  constructor(response: ServerResponse, route: Route, body: Buffer | null, isKept: boolean) {
    this.#request = response.req;
    this.#route = route;
    this.#body = body;
    this.#hasChoice = hasChoice(response.req, route);
    this.#repetition = this.#hasChoice && isKept ? repetitionOfRequest(response.req, body) : null;
    this.waiter = this.#repetition === 'waiter' ? new WaitRelay(response) : null;
    if (this.waiter === null) return;
    const given = { key: `${response.req.headers[IDEMPOTENCY_KEY]}`, since: 0 };
    this.#waiterHeaders = { [IDEMPOTENCY_KEY]: waiterKey(given, () => crypto.randomUUID()).key };
  }

  /** The members to try, in order. */
  get order(): readonly Endpoint[] {
    const { endpoints } = this.#route;
    return this.#hasChoice
      ? responsiveFirst(endpoints, mayMove(this.#request))
      : endpoints.available;
  }

  /** Sends the request to this member, and to a second one if that is silent. */
  async send(endpoint: Endpoint): Promise<Outcome> {
    const message = { body: this.#body, headers: this.#waiterHeaders };
    if (!this.#hasChoice) return this.#start(endpoint, message).outcome;
    if (this.#repetition === null) return this.#watched(endpoint, message, () => true);
    this.#isOver = false;
    const outcome = await this.#hedged(this.#repetition, endpoint, message);
    this.end('another member has responded', outcome);
    return outcome;
  }

  end(reason: string, except?: Outcome): void {
    this.#isOver = true;
    for (const [attempt, outcome] of this.#open) if (outcome !== except) attempt.end(reason);
  }

  async #hedged(repetition: Repetition, endpoint: Endpoint, message: Message): Promise<Outcome> {
    const tried = new Set([endpoint]);
    const other = () => this.order.find((each) => !tried.has(each) && !each.isSilent);
    /** Whether a later attempt may have had an effect. */
    let mayBeDone = false;
    const { outcome, failure } = await this.#route.endpoints.hedges.run({
      repetition,
      first: async (silent) => {
        const outcome = await this.#watched(endpoint, message, silent);
        return { outcome, failure: tried.size > 1 ? await this.#failureOf(outcome) : null };
      },
      hasOther: () => other() !== undefined,
      second: async () => {
        for (let to = other(); to !== undefined; to = other()) {
          tried.add(to);
          const before = mayBeDone;
          mayBeDone = true;
          const outcome = await this.#hedged(repetition, to, await this.#repeatFor(to));
          const failure = await this.#failureOf(outcome);
          const isSent = 'answer' in outcome || outcome.isSent;
          mayBeDone = before || (isSent && (!failure || outcomeOfError(failure) === 'unknown'));
          if ('answer' in outcome || this.#isOver) return { outcome, failure };
          // That member is down, but a further one may serve.
          this.#route.endpoints.failed(to, outcome.reason);
        }
        return null;
      },
      failureOf: (reply) => reply.failure,
    });
    // The error of one attempt must not deny the effect that another may have had.
    const isUnclear = mayBeDone && repetition !== 'harmless' && !endsCall(repetition, failure);
    return isUnclear ? { isSent: true, reason: 'the member is silent' } : outcome;
  }

  async #watched(endpoint: Endpoint, message: Message, silent: () => boolean): Promise<Outcome> {
    const { responsiveness } = endpoint;
    const attempt = this.#start(endpoint, message);
    const ended = responsiveness.watch({
      isRead: this.#repetition === 'harmless',
      waits: awaitsEvents(this.#request),
      probe: async () => (await endpoint.get('/version', silenceLimits.stallMsMax)).status < 500,
      silent: () => {
        endpoint.fellSilent(responsiveness);
        return silent();
      },
    });
    const head = await attempt.outcome;
    const outcome = (await this.waiter?.resultOf(head, () => responsiveness.heard())) ?? head;
    ended('answer' in outcome);
    this.#open.set(attempt, outcome);
    return outcome;
  }

  #start(endpoint: Endpoint, message: Message): Attempt {
    const headers = { ...message.headers, ...(this.#open.size > 0 && this.#timeLeft()) };
    const attempt = new Attempt(endpoint, this.#request, this.#route, { ...message, headers });
    this.#open.set(attempt, null);
    if (this.#isOver) attempt.end('the request has ended');
    return attempt;
  }

  /** The client's timeouts, for an attempt that begins now. The member refuses a malformed one. */
  #timeLeft(): Record<string, string> {
    const { 'grpc-timeout': grpc, 'connect-timeout-ms': connect } = this.#request.headers;
    const left = (timeoutMs: number) => timeLeftMs(timeoutMs, performance.now() - this.#startMs);
    const grpcMs = grpcTimeoutMs(`${grpc}`, /^\d{1,12}$/) ?? 0;
    return {
      ...(grpcMs >= 1 && { 'grpc-timeout': `${Math.floor(left(grpcMs))}m` }),
      ...(/^\d{1,10}$/.test(`${connect}`) && { 'connect-timeout-ms': `${left(Number(connect))}` }),
    };
  }

  async #repeatFor(endpoint: Endpoint): Promise<Message> {
    const request = this.#request;
    const body = this.#body;
    if (this.#repetition === 'harmless') return { body };
    if (this.waiter) return { body, headers: { ...this.#waiterHeaders, [IDEMPOTENCY_SINCE]: '1' } };
    // A server that would ignore the key rejects a PUT.
    const method = calledBy(request)?.path === apiPathOf(request) ? 'PUT' : request.method;
    if (request.headers[IDEMPOTENCY_SINCE] !== undefined) return { body, method };
    const ask = async (agoMs: number): Promise<number> => {
      const url = clusterPathOf(request) + STATUS_PATH;
      const status = { method: 'POST', url, body: Buffer.from(`{"ago_ms":${agoMs}}`) };
      const outcome = await this.#watched(endpoint, status, () => true);
      const reply = 'answer' in outcome ? await json(outcome.answer).catch(() => null) : null;
      return Number((reply as { earlier_revision?: string } | null)?.earlier_revision ?? 0);
    };
    const since = await revisionBefore(() => performance.now() - this.#startMs, ask);
    return { body, method, headers: { [IDEMPOTENCY_SINCE]: `${since || 1}` } };
  }

  async #failureOf(outcome: Outcome): Promise<Failure | null> {
    if (!('answer' in outcome)) return NO_REPLY;
    const status = outcome.answer.statusCode ?? 500;
    if (status < 400 && this.waiter === null) return null;
    const body = `${await peek(outcome.answer)}`;
    // A waiter's error may follow the head of a success.
    const isLate = status === 200 && body.trimStart().startsWith('{"error"');
    return failureOfResponse(isLate ? 500 : status, body);
  }
}
