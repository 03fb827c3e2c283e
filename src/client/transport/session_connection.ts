import { CLIENT_ERRORS } from '../../shared/api/errors/client_errors.ts';
import type { Freshness } from '../../shared/api/freshness.ts';
import type { IdempotencyKey } from '../../shared/api/idempotency.ts';
import { SESSION_RECEIVED_EVERY_BYTES, SESSION_VERSION } from '../../shared/api/session/methods.ts';
import { Action, ClientFrameWriter } from '../../shared/api/session/request.ts';
import { type Answer, decodeServerFrame, type Welcome } from '../../shared/api/session/response.ts';
import { concatBytes, EMPTY_BYTES } from '../../shared/lib/bytes.ts';
import { nowMs } from '../limits.ts';

/** How often the client checks a connection with pending operations. */
const SWEEP_MS = 1_000;

/**
 * How much silence leads to a ping, and how much to a lost connection: while calls are pending, and
 * while only streams are open, which may be idle for long. More frequent pings would keep some
 * runtimes from hibernating the member.
 */
const CALLS = { pingAfterMs: 5_000, lostAfterMs: 10_000 } as const;
const STREAMS = { pingAfterMs: 20_000, lostAfterMs: 25_000 } as const;

/**
 * The pause between the checks of a sleeping member's quorum is half the time since a watch last
 * got a response, within these limits. Each check starts the member and one of its peers.
 */
const QUORUM_CHECK_MS_MIN = 10_000;
const QUORUM_CHECK_MS_MAX = 600_000;

/** The client sends a frame at this size, even before the end of the turn. */
const FRAME_BYTES = 256 * 1024;

/** The client on whose behalf the server executes operations. */
export interface SessionIdentity {
  readonly token: string | null;
  readonly requireLeader: boolean;
}

/** Receives the responses to an operation. */
export interface Operation {
  /** A stream may be idle for long. */
  readonly isStream?: boolean;
  /** A watch that the member ends if it has no leader, which it may notice only when asked. */
  readonly mayMove?: boolean;
  /**
   * The connection cancels the operation at this time, by the clock of {@link nowMs}, and reports
   * the failure that a server would.
   */
  readonly deadlineMs?: number;
  answered(answer: Answer): void;
  /** The connection is lost. @param sent the server may have executed the operation */
  lost(sent: boolean, why: string): void;
}

/** The socket of a connection. */
export interface SessionSocket {
  send(data: Uint8Array | string): void;
  close(): void;
}

export interface SessionOptions {
  readonly identity: SessionIdentity;
  /** Opens the socket, and reports its events to the connection. */
  readonly open: (connection: SessionConnection) => SessionSocket;
  /**
   * Calls back after all operations of this turn of the event loop, which share a frame.
   * @param frame grows with each operation
   */
  readonly afterTurn: (callback: () => void, frame: { readonly length: number }) => void;
  /** How long the server's welcome may take. */
  readonly welcomeMs: number;
  /** The connection closes when no operation has begun for this time and none is pending. */
  readonly idleMs: number;
  /** The connection accepts no more operations. The pending ones fail afterwards. */
  readonly ended?: (wasOpen: boolean) => void;
  /** The server has accepted the session. */
  readonly welcomed?: () => void;
}

/**
 * The client's end of a session (docs/reference/protocols.md). A lost connection is not reopened.
 */
export class SessionConnection {
  readonly #options: SessionOptions;
  readonly #socket: SessionSocket;
  #identity: SessionIdentity;
  #state: 'connecting' | 'open' | 'over' = 'connecting';
  #welcome: Welcome | null = null;
  readonly #operations = new Map<number, Operation>();
  /** The beginnings of large responses. */
  readonly #pieces = new WeakMap<Operation, Uint8Array[]>();
  /** The last operation in the writer, or in an earlier frame. */
  #lastId = 0;
  /** The operations up to this id have been sent. */
  #lastSentId = 0;
  readonly #writer = new ClientFrameWriter();
  /** Frames that became full before the socket was open. They precede that of the writer. */
  readonly #fullFrames: Uint8Array[] = [];
  #flushing = false;
  #receivedBytes = 0;
  #acknowledgedBytes = 0;
  #paused = false;
  readonly #openedMs = nowMs();
  /** When the client last sent a new operation. */
  #usedMs = this.#openedMs;
  /** The start of the server's silence. Infinity: the client has not sent the first operation. */
  #heardMs = Infinity;
  #pinged = false;
  #pingMs = this.#openedMs;
  /** When an operation that may move last began or got a response. */
  #changedMs = 0;
  #quorumCheckMs = Infinity;
  #timer: ReturnType<typeof setTimeout> | undefined;
  /** When the timer fires. */
  #checkMs = Infinity;

  constructor(options: SessionOptions) {
    this.#options = options;
    this.#identity = options.identity;
    this.#hello();
    this.#socket = options.open(this);
    this.#checkAt(this.#openedMs + SWEEP_MS);
  }

  /** Whether the connection has ended. It then takes no more operations. */
  get over(): boolean {
    return this.#state === 'over';
  }

  /** The server's welcome; null before it arrives. */
  get welcome(): Welcome | null {
    return this.#welcome;
  }

  /** The number of operations without a final response. */
  get openCount(): number {
    return this.#operations.size;
  }

  /** The server executes the next operations under this token. */
  useToken(token: string | null): void {
    if (token === this.#identity.token) return;
    this.#identity = { ...this.#identity, token };
    this.#flush();
    this.#hello();
  }

  /**
   * @param method its number in the protocol
   * @param timeoutMs the server's limit; 0: only its own
   * @returns the id of the operation
   */
  begin(
    method: number,
    request: Uint8Array,
    timeoutMs: number,
    to: Operation,
    action: number = Action.send,
    idempotency?: IdempotencyKey,
    freshness?: Freshness,
  ): number {
    const id = this.#lastId + 1;
    // Silence before the first pending operation does not count, because no response was due.
    if (this.#operations.size === 0) this.#heardMs = Infinity;
    this.#operations.set(id, to);
    if (to.mayMove) this.#changed();
    const own = idempotency?.since ? Action.repeat : action;
    this.#write({ id, method, request, timeoutMs, action: own, idempotency, freshness });
    this.#lastId = id;
    if (to.deadlineMs !== undefined) this.#checkAt(to.deadlineMs);
    return id;
  }

  /** Continues a stream: sends another request, finishes the requests, or both. */
  more(id: number, request: Uint8Array, action: number = Action.send): void {
    if (this.#operations.has(id)) this.#write({ id, method: 0, request, timeoutMs: 0, action });
  }

  /** Cancels an operation. It gets no further responses. */
  cancel(id: number): void {
    this.more(id, EMPTY_BYTES, Action.cancel);
    this.#operations.delete(id);
  }

  /** While paused, the client acknowledges no bytes, so the server soon stops sending. */
  pause(paused: boolean): void {
    this.#paused = paused;
    this.#flushSoon();
  }

  /** Shows the server that the client is alive, without waking its member. */
  ping(): void {
    this.#pingMs = nowMs();
    if (this.#state === 'open') this.#socket.send('ping');
  }

  close(): void {
    this.lost('the client is closed');
  }

  /** The socket is open. */
  opened(): void {
    if (this.#state !== 'connecting') return;
    this.#state = 'open';
    // A socket may be open from the start. Then the call that opened it is about to begin its
    // operation.
    this.#flushSoon();
  }

  /** A message has arrived. @param frame null: a text message */
  received(frame: Uint8Array | null): void {
    if (this.#state !== 'open') return;
    this.#heardMs = nowMs();
    this.#pinged = false;
    if (frame === null) return;
    this.#receivedBytes += frame.length;
    try {
      const { welcome, answers } = decodeServerFrame(frame);
      if (welcome !== null) {
        this.#welcome = welcome;
        this.#options.welcomed?.();
      }
      for (const answer of answers) this.#answered(answer);
    } catch (error) {
      return this.lost(error instanceof Error ? error.message : String(error));
    }
    const unacknowledged = this.#receivedBytes - this.#acknowledgedBytes;
    if (unacknowledged >= SESSION_RECEIVED_EVERY_BYTES) this.#flushSoon();
  }

  /** The socket is closed, or of no more use. */
  lost(why: string): void {
    if (this.#state === 'over') return;
    const wasOpen = this.#state === 'open';
    this.#state = 'over';
    clearTimeout(this.#timer);
    // No check is scheduled any more.
    this.#checkMs = -Infinity;
    this.#options.ended?.(wasOpen);
    this.#socket.close();
    const operations = [...this.#operations];
    this.#operations.clear();
    for (const [id, to] of operations) to.lost(id <= this.#lastSentId, why);
  }

  #hello(): void {
    this.#writer.hello({ version: SESSION_VERSION, takesPieces: true, ...this.#identity });
  }

  #write(operation: Parameters<ClientFrameWriter['operation']>[0]): void {
    if (this.#writer.length + operation.request.length > FRAME_BYTES) {
      if (this.#state !== 'connecting') this.#flush();
      else if (this.#writer.length > 0) this.#fullFrames.push(this.#writer.take());
    }
    this.#writer.operation(operation);
    this.#flushSoon();
  }

  #flushSoon(): void {
    if (this.#flushing) return;
    this.#flushing = true;
    this.#options.afterTurn(this.#endTurn, this.#writer);
  }

  readonly #endTurn = (): void => {
    this.#flushing = false;
    this.#flush();
  };

  #flush(): void {
    if (this.#state !== 'open') return;
    if (this.#receivedBytes > this.#acknowledgedBytes && !this.#paused) {
      this.#acknowledgedBytes = this.#receivedBytes;
      this.#writer.received(this.#acknowledgedBytes);
    }
    if (this.#writer.length === 0) return;
    if (this.#lastSentId < this.#lastId) {
      this.#lastSentId = this.#lastId;
      this.#usedMs = nowMs();
      this.#heardMs = Math.min(this.#heardMs, this.#usedMs);
      this.#checkAt(this.#usedMs + SWEEP_MS);
    }
    if (this.#fullFrames.length > 0) {
      for (const frame of this.#fullFrames.splice(0)) this.#socket.send(frame);
    }
    this.#socket.send(this.#writer.take());
  }

  #answered(answer: Answer): void {
    const operation = this.#operations.get(answer.id);
    // The client has canceled the operation.
    if (operation === undefined) return;
    if (operation.mayMove) this.#changed();
    const { response, isPiece } = answer;
    const pieces = this.#pieces.get(operation);
    if (isPiece) {
      this.#pieces.set(operation, [...(pieces ?? []), response ?? EMPTY_BYTES]);
      return;
    }
    if (!answer.more) this.#operations.delete(answer.id);
    if (pieces === undefined || response === null) return operation.answered(answer);
    this.#pieces.delete(operation);
    operation.answered({ ...answer, response: concatBytes([...pieces, response]) });
  }

  #changed(): void {
    this.#changedMs = nowMs();
    this.#quorumCheckMs = Math.min(this.#quorumCheckMs, this.#changedMs + QUORUM_CHECK_MS_MIN);
  }

  /** A further hello makes a sleeping member check its quorum. An alarm would cost it a row. */
  #checkQuorum(atMs: number): void {
    const pauseMs = Math.max(QUORUM_CHECK_MS_MIN, (atMs - this.#changedMs) / 2);
    this.#quorumCheckMs = atMs + Math.min(pauseMs, QUORUM_CHECK_MS_MAX);
    const isAtMember = this.#welcome !== null && !this.#welcome.replicaReconnectMs;
    if (!isAtMember || ![...this.#operations.values()].some(({ mayMove }) => mayMove)) return;
    this.#flush();
    this.#hello();
    this.#flush();
  }

  /** Schedules the next check. One timer serves all of them. */
  #checkAt(atMs: number): void {
    if (atMs >= this.#checkMs) return;
    this.#checkMs = atMs;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#check(nowMs()), Math.max(0, Math.ceil(atMs - nowMs())));
  }

  #check(atMs: number): void {
    this.#checkMs = Infinity;
    const { welcomeMs, idleMs } = this.#options;
    const isLate = this.#welcome === null && atMs - this.#openedMs > welcomeMs;
    if (isLate) return this.lost('no welcome');
    if (this.#operations.size === 0) {
      const idleAtMs = this.#usedMs + idleMs;
      return atMs < idleAtMs ? this.#checkAt(idleAtMs) : this.lost('unused');
    }
    const silentMs = atMs - this.#heardMs;
    const hasCalls = [...this.#operations.values()].some(({ isStream }) => !isStream);
    const { pingAfterMs, lostAfterMs } = hasCalls ? CALLS : STREAMS;
    // Without a ping, silence does not prove that the connection is lost.
    if (silentMs > lostAfterMs && this.#pinged) return this.lost('the server fell silent');
    if (silentMs > pingAfterMs && !this.#pinged && this.#state === 'open') {
      this.#pinged = true;
      this.ping();
    }
    // A lease that the socket holds needs pings also while the server is not silent.
    if (atMs - this.#pingMs > STREAMS.lostAfterMs && !this.#pinged) this.ping();
    if (atMs >= this.#quorumCheckMs) this.#checkQuorum(atMs);
    let nextMs = atMs + SWEEP_MS;
    const [code, message] = CLIENT_ERRORS.deadlineExceeded;
    for (const [id, to] of this.#operations) {
      const { deadlineMs = Infinity } = to;
      if (deadlineMs > atMs) {
        nextMs = Math.min(nextMs, deadlineMs);
        continue;
      }
      this.cancel(id);
      to.answered({ id, response: null, more: false, failure: { code, message } });
    }
    this.#checkAt(nextMs);
  }
}
