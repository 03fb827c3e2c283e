import type { IncomingMessage, ServerResponse } from 'node:http';
import { json } from 'node:stream/consumers';
import { decodeError } from '../../shared/api/errors/error_body.ts';
import { outcomeOfError } from '../../shared/api/errors/outcome.ts';
import {
  IDEMPOTENCY_KEY,
  IDEMPOTENCY_SINCE,
  isDefinite,
  revisionBefore,
} from '../../shared/api/idempotency.ts';
import { silenceLimits } from '../../shared/config/calls/silence.ts';
import { type Endpoint, responsiveFirst } from './endpoints.ts';
import { Attempt, type Message, type Outcome, type Route } from './http_attempt.ts';
import { apiPathOf, awaitsEvents, calledBy, clusterPathOf } from './lasting_calls.ts';
import { peek, WaitRelay } from './relay_wait.ts';
import { mayMove, type Repetition, repetitionOf } from './repetition.ts';

const STATUS_PATH = '/v3/maintenance/status';

/** The meaning of an outcome while another attempt may still succeed. */
type Verdict = 'final' | 'nothing done' | 'unknown';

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
  /** The attempts of a waiter share an idempotency key, as they do at a gateway. */
  readonly #waiterHeaders: readonly string[];
  #isOver = false;

  /** @param isKept whether the request can be sent again */
  constructor(response: ServerResponse, route: Route, body: Buffer | null, isKept: boolean) {
    this.#request = response.req;
    this.#route = route;
    this.#body = body;
    this.#hasChoice = hasChoice(response.req, route);
    this.#repetition = this.#hasChoice && isKept ? repetitionOf(response.req, body) : null;
    this.waiter = this.#repetition === 'waiter' ? new WaitRelay(response) : null;
    const needsKey = this.waiter !== null && !(IDEMPOTENCY_KEY in response.req.headers);
    this.#waiterHeaders = needsKey ? [IDEMPOTENCY_KEY, crypto.randomUUID()] : [];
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
    const outcome = await this.#hedged(endpoint, message);
    this.end('another member has responded', outcome);
    return outcome;
  }

  end(reason: string, except?: Outcome): void {
    this.#isOver = true;
    for (const [attempt, outcome] of this.#open) if (outcome !== except) attempt.end(reason);
  }

  async #hedged(endpoint: Endpoint, message: Message): Promise<Outcome> {
    const tried = new Set([endpoint]);
    const other = () => this.order.find((each) => !tried.has(each) && !each.isSilent);
    let repeated: Verdict | null = null;
    const { outcome, verdict } = await this.#route.endpoints.hedges.run({
      first: async (silent) => {
        const outcome = await this.#watched(endpoint, message, silent);
        return { outcome, verdict: repeated === null ? 'final' : await this.#verdictOf(outcome) };
      },
      hasOther: () => other() !== undefined,
      second: async () => {
        for (let to = other(); to !== undefined; to = other()) {
          tried.add(to);
          const mayBeDone = repeated === 'unknown';
          repeated = 'unknown';
          const outcome = await this.#hedged(to, await this.#repeatFor(to));
          const verdict = await this.#verdictOf(outcome);
          if (verdict === 'final' || !mayBeDone) repeated = verdict;
          if (verdict === 'final') return { outcome, verdict };
          if ('answer' in outcome || this.#isOver) break;
          // That member is down, but a further one may serve.
          this.#route.endpoints.failed(to, outcome.reason);
        }
        return null;
      },
      isFinal: (reply) => reply.verdict === 'final',
    });
    // The error of one attempt must not deny the effect that another may have had.
    const isUnclear =
      verdict !== 'final' && repeated === 'unknown' && this.#repetition !== 'harmless';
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
    const attempt = new Attempt(endpoint, this.#request, this.#route, message);
    this.#open.set(attempt, null);
    if (this.#isOver) attempt.end('the request has ended');
    return attempt;
  }

  async #repeatFor(endpoint: Endpoint): Promise<Message> {
    const request = this.#request;
    const body = this.#body;
    if (this.#repetition !== 'keyed') return { body, headers: this.#waiterHeaders };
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
    return { body, method, headers: [IDEMPOTENCY_SINCE, `${since || 1}`] };
  }

  async #verdictOf(outcome: Outcome): Promise<Verdict> {
    if (!('answer' in outcome)) return outcome.isSent ? 'unknown' : 'nothing done';
    const status = outcome.answer.statusCode ?? 500;
    if (status < (this.#repetition === 'harmless' ? 429 : 400)) return 'final';
    try {
      const error = decodeError(`${await peek(outcome.answer)}`);
      if (isDefinite(error.code)) return 'final';
      return outcomeOfError(error) === 'none' ? 'nothing done' : 'unknown';
    } catch {
      return 'unknown';
    }
  }
}
