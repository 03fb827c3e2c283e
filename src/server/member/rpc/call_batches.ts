import {
  type BatchedCall,
  type BatchResult,
  type CallContext,
  type CallReply,
  discardContent,
  IF_ROOM_PREFIX,
  type LateCall,
  withoutPrefix,
} from '../../../shared/api/call.ts';
import type { CommandRequest } from '../../../shared/api/command.ts';
import { isRead } from '../../../shared/api/methods.ts';
import { batchLimits } from '../../../shared/config/batches.ts';
import { limits } from '../../../shared/config.ts';
import { inBackground } from '../../../shared/lib/background.ts';
import type { StateMachine } from '../../state/state_machine.ts';
import type { MemberEnvironment } from '../environment.ts';
import { BatchRoom } from './batch_room.ts';

/** The part of the dispatcher that a batch needs. */
interface Calls {
  readonly member: { readonly leaderName: string | null; readonly machine: StateMachine };
  call(path: string, body: string, context: CallContext): Promise<CallReply>;
}

type Environment = Pick<MemberEnvironment, 'config' | 'prng' | 'setTimer' | 'nowMs'>;

/** A call that has left its batch. */
interface Late {
  readonly reply: Promise<CallReply>;
  readonly isRead: boolean;
  /** Of a finished read. */
  kept?: CallReply;
}

/**
 * Serves the calls of a batch, each like one that came alone. They may be of different clients, so
 * a slow or large one must not hold up the others.
 */
export class CallBatches {
  readonly #environment: Environment;
  readonly #dispatcher: Calls;
  readonly #late = new Map<string, Late>();
  /** When the tickets of finished calls expire, in order. A timer would keep the member billed. */
  readonly #expiriesMs = new Map<string, number>();
  #keptChars = 0;

  constructor(environment: Environment, dispatcher: Calls) {
    this.#environment = environment;
    this.#dispatcher = dispatcher;
  }

  serve(calls: readonly BatchedCall[]): Promise<CallReply> {
    this.#forgetExpired();
    return new Promise((resolve) => {
      const results: (BatchResult | undefined)[] = [];
      const room = new BatchRoom();
      let isEnding = false;
      let open = calls.length;
      let chars = 0;
      let isOver = false;
      const end = () => {
        if (isOver) return;
        isOver = true;
        const all = served.map(({ path, reply }, i) =>
          results[i] === undefined ? this.#defer(path, reply) : results[i],
        );
        resolve(refusalOf(all) ?? this.#replyOf(all));
      };
      // Reads may be long, and a write that is kept waits for read leases.
      let mayBeSlow = isRead(withoutPrefix(calls[0]?.[0] ?? '', IF_ROOM_PREFIX));
      const endSoon = () => {
        if (!isEnding) this.#endLate(end, () => (mayBeSlow ? 0 : open));
        isEnding = true;
      };
      const served = calls.map(([given, body, context], i) => {
        const path = withoutPrefix(given, IF_ROOM_PREFIX);
        const takeRoom = (request: CommandRequest) => {
          // After the reply, the call has a ticket, and so a reply of its own.
          if (isOver || room.admits(request, this.#dispatcher.member.machine)) return true;
          results[i] = null;
          return false;
        };
        const onKept = () => {
          mayBeSlow = true;
          // The gateway gets the room of a large write back while that waits for read leases.
          if (body.length >= limits.largeBodyBytes) endSoon();
        };
        const own = isRead(path) ? context : { ...context, onKept };
        const checked = path === given ? own : { ...own, takeRoom };
        const reply = this.#dispatcher.call(path, body, checked);
        inBackground(
          reply.then((done) => {
            const isServed = results[i] !== null;
            // A stream belongs to the request that receives it, which may be another client's.
            if (isServed && !isOver && !(done.content?.body instanceof ReadableStream)) {
              chars += charsOf(done);
              const charsMax = isRead(path) ? batchLimits.replyCharsMax : batchLimits.valueCharsMax;
              // A read that comes again counts as within the limit on requests, so a refusal stays.
              if (chars <= charsMax || done.status !== 200) results[i] = done;
            }
            if (--open === 0) end();
            else if (isServed) endSoon();
          }),
        );
        return { path, reply };
      });
    });
  }

  /** Serves a write that may be deferred. */
  serveAlone([path, body, context]: BatchedCall): Promise<CallReply> {
    return new Promise<CallReply | { reply: Promise<CallReply> }>((resolve) => {
      const onKept = () => resolve({ reply });
      const reply = this.#dispatcher.call(path, body, { ...context, onKept });
      inBackground(reply.then(resolve));
    }).then((first) =>
      'reply' in first ? this.#replyOf([this.#defer(path, first.reply)]) : first,
    );
  }

  /** The result of a late call; null if this instance does not know the ticket, or no longer. */
  async late(ticket: string): Promise<CallReply> {
    this.#forgetExpired();
    const late = this.#late.get(ticket);
    this.#forget(ticket);
    return this.#replyOf([(await late?.reply) ?? null]);
  }

  /** Each ticket costs a request, so many open writes are worth waiting for their commit. */
  #endLate(end: () => void, openWrites: () => number, waits = 1): void {
    this.#environment.setTimer(() => {
      if (openWrites() <= waits * batchLimits.lateWrites) end();
      else this.#endLate(end, openWrites, waits + 1);
    }, batchLimits.lateMs);
  }

  /** The gateway takes the hints of a batch from its outer reply. */
  #replyOf(results: readonly BatchResult[]): CallReply {
    const done = results.find((result): result is CallReply => result !== null && 'body' in result);
    const { leaderName: leader } = this.#dispatcher.member;
    const { content: _, ...hints } = done ?? { leader, content: null };
    return { ...hints, status: 200, body: '', retry: false, results };
  }

  #forgetExpired(): void {
    for (const [ticket, expiryMs] of this.#expiriesMs) {
      if (this.#environment.nowMs() < expiryMs) return;
      const kept = this.#forget(ticket);
      if (kept) discardContent(kept);
    }
  }

  #forget(ticket: string): CallReply | undefined {
    const kept = this.#late.get(ticket)?.kept;
    if (kept) this.#keptChars -= charsOf(kept);
    this.#expiriesMs.delete(ticket);
    this.#late.delete(ticket);
    return kept;
  }

  #defer(path: string, reply: Promise<CallReply>): LateCall {
    const environment = this.#environment;
    const ticket = `${environment.prng.next()}/${environment.prng.next()}`;
    this.#late.set(ticket, { reply, isRead: isRead(path) });
    this.#forgetExpired();
    inBackground(reply.then((done) => this.#keep(ticket, done)));
    return { member: environment.config.name, ticket };
  }

  #keep(ticket: string, done: CallReply): void {
    const late = this.#late.get(ticket);
    if (late === undefined) return;
    this.#expiriesMs.set(ticket, this.#environment.nowMs() + batchLimits.ticketMs);
    if (!late.isRead || done.status !== 200) return;
    late.kept = done;
    this.#keptChars += charsOf(done);
    if (this.#keptChars > batchLimits.keptCharsMax) this.#forget(ticket);
  }
}

/** The gateway tries another member only if the whole reply says so. */
function refusalOf(all: readonly BatchResult[]): CallReply | undefined {
  const isRefusal = (it: BatchResult): it is CallReply => it !== null && 'retry' in it && it.retry;
  return all.every(isRefusal) ? all[0] : undefined;
}

/** A stream has its own budget: see response_encoder.ts. */
function charsOf({ body, content }: CallReply): number {
  return content?.body instanceof Uint8Array ? content.bytes : body.length;
}
