import { EtcdError } from '../../api/error.ts';
import { outcomeOfLoss } from '../../api/outcome.ts';
import { methodNumber, type SessionPath } from '../../api/session/methods.ts';
import { Action } from '../../api/session/request.ts';
import type { Answer } from '../../api/session/response.ts';
import { httpLimits } from '../../config/http.ts';
import { EMPTY_BYTES } from '../../lib/bytes.ts';
import { type Operation, SessionClient } from './session_client.ts';

const ANONYMOUS = { token: null, requireLeader: false } as const;

/** Receives the outcome of a call: exactly one of the methods is called, once. */
export interface CallListener {
  answered(response: Uint8Array): void;
  failed(error: EtcdError): void;
  /** The call has not reached the member, so the listener may send it by other means. */
  unsent(): void;
}

interface WaitingCall {
  readonly path: SessionPath;
  readonly request: Uint8Array;
  readonly listener: CallListener;
}

/**
 * Sends the calls of many clients to one member, over a few sessions (docs/PROTOCOL.md) that stay
 * open. Calls of the same turn of the event loop share a frame. No call waits long for a
 * connection.
 */
export class SessionCalls {
  readonly #url: string;
  /** Sessions that the member has accepted. */
  readonly #sessions: SessionClient[] = [];
  #opening: SessionClient | null = null;
  #waiting: WaitingCall[] = [];
  #connectTimer: NodeJS.Timeout | null = null;
  /** The earliest time of the next attempt to connect. */
  #retryMs = 0;

  constructor(url: string) {
    this.#url = url;
  }

  call(path: SessionPath, request: Uint8Array, listener: CallListener): void {
    const session = this.#leastBusy();
    if (session !== null) {
      if (session.openCount >= httpLimits.callsPerLink) this.#openAnother();
      begin(session, { path, request, listener });
      return;
    }
    this.#openAnother();
    if (this.#opening === null || this.#waiting.length >= httpLimits.waitingMax) {
      return listener.unsent();
    }
    this.#waiting.push({ path, request, listener });
    this.#connectTimer ??= setTimeout(() => this.#giveUp(), httpLimits.connectMs);
  }

  close(): void {
    this.#retryMs = Number.POSITIVE_INFINITY;
    this.#opening?.close();
    for (const session of [...this.#sessions]) session.close();
  }

  #leastBusy(): SessionClient | null {
    let least: SessionClient | null = null;
    for (const session of this.#sessions) {
      if (least === null || session.openCount < least.openCount) least = session;
    }
    return least;
  }

  #openAnother(): void {
    const isEnough = this.#sessions.length >= httpLimits.links;
    if (isEnough || this.#opening !== null || Date.now() < this.#retryMs) return;
    const session: SessionClient = new SessionClient(
      this.#url,
      ANONYMOUS,
      () => this.#ended(session),
      () => this.#opened(session),
    );
    this.#opening = session;
  }

  #opened(session: SessionClient): void {
    this.#opening = null;
    this.#sessions.push(session);
    for (const call of this.#takeWaiting()) begin(session, call);
  }

  #ended(session: SessionClient): void {
    const at = this.#sessions.indexOf(session);
    if (at >= 0) this.#sessions.splice(at, 1);
    if (this.#opening !== session) return;
    this.#opening = null;
    this.#retryMs = Math.max(this.#retryMs, Date.now() + httpLimits.retryMs);
    this.#giveUp();
  }

  #giveUp(): void {
    for (const { listener } of this.#takeWaiting()) listener.unsent();
  }

  #takeWaiting(): WaitingCall[] {
    if (this.#connectTimer !== null) clearTimeout(this.#connectTimer);
    this.#connectTimer = null;
    const waiting = this.#waiting;
    this.#waiting = [];
    return waiting;
  }
}

/** The request is the only one, also of a method that is a stream. */
function begin(session: SessionClient, { path, request, listener }: WaitingCall): void {
  session.begin(methodNumber(path), request, 0, new Call(listener), Action.finish);
}

/** A call in flight. */
class Call implements Operation {
  readonly #listener: CallListener;
  /** The response of a stream, until the stream ends. */
  #response: Uint8Array = EMPTY_BYTES;

  constructor(listener: CallListener) {
    this.#listener = listener;
  }

  answered({ response, failure, more }: Answer): void {
    if (response !== null) this.#response = response;
    if (more) return;
    if (failure === null) this.#listener.answered(this.#response);
    else this.#listener.failed(EtcdError.reported(failure.code, failure.message));
  }

  lost(sent: boolean): void {
    if (outcomeOfLoss(sent) === 'none') this.#listener.unsent();
    else this.#listener.failed(EtcdError.of('timeoutDueToConnectionLost'));
  }
}
