import { ERRORS } from '../../../shared/api/errors/error.ts';
import { SESSION_PATH } from '../../../shared/api/session/methods.ts';
import type { StreamCall } from '../../../shared/api/stream_call.ts';
import { limits } from '../../../shared/config.ts';
import type { AccessVariables } from '../../settings/access_variables.ts';
import type { SocketPings } from '../environment.ts';
import type { Schedule } from '../platform/timers.ts';
import {
  type Attachment,
  ClientSocket,
  type SocketClient,
  type SocketService,
} from './client_socket.ts';
import { SavedContexts } from './saved_contexts.ts';
import { contextsOf, Session, withContexts } from './session.ts';
import { CloseCode } from './websocket_sink.ts';

/** The part of the Durable Object's state that hibernation needs. */
export interface Hibernation {
  acceptWebSocket(socket: WebSocket, tags?: string[]): void;
  getWebSockets(tag?: string): WebSocket[];
  getWebSocketAutoResponseTimestamp(socket: WebSocket): Date | null;
}

/** Distinguishes the sockets of clients from those of peers. */
const TAG = 'client';

/**
 * The WebSockets of a member's clients. The platform keeps them open while the object hibernates or
 * is replaced, with an attachment from which the next instance continues their sessions.
 */
export class ClientSockets implements SocketPings {
  readonly #platform: Hibernation;
  readonly #sockets = new Map<WebSocket, SocketClient>();
  readonly #byId = new Map<number | undefined, WebSocket>();
  readonly #dirty = new Set<SocketClient>();
  readonly #contexts = new SavedContexts();
  /** Messages that arrived before the member started. */
  readonly #early = new Map<WebSocket, (string | ArrayBuffer)[]>();
  readonly #schedule: Schedule;
  readonly #accessDigest: string;
  #cancelSave: (() => void) | null = null;
  #saveMs: number = limits.socketSaveMs;
  /** When the outdated attachments are due; null: there are none. */
  #saveAtMs: number | null = null;
  #isResting = false;
  #service: SocketService | null = null;

  /**
   * Finds the sockets of an earlier instance. They continue at `start`, unless a deploy has changed
   * what let their clients in: those clients must pass the gateway again.
   */
  constructor(platform: Hibernation, schedule: Schedule, access: AccessVariables) {
    this.#accessDigest = access.digest;
    this.#schedule = schedule;
    this.#platform = platform;
    for (const socket of platform.getWebSockets(TAG)) {
      const attached = attachmentOf(socket);
      if (attached !== null && contextsOf(attached).every((each) => access.admits(each))) {
        this.#keep(socket, attached.path, attached.context);
      } else {
        attach(socket, null);
        socket.close(CloseCode.serviceRestart, 'etcdserver: server stopped');
      }
    }
  }

  get count(): number {
    return this.#sockets.size;
  }

  /** In a sleeping cluster, only the delay of the save would keep the member billed. */
  setQuiescent(isQuiescent: boolean): void {
    this.#saveMs = isQuiescent ? limits.loneWakeMs : limits.socketSaveMs;
    if (!isQuiescent || this.#saveAtMs === null) return;
    this.#clearTimer();
    this.#saveAtMs = this.#nowMs;
    this.#saveLater();
  }

  /** The same holds at a resting follower, which calls this for each message of its leader. */
  setResting(isResting: boolean): void {
    this.#isResting = isResting;
    this.#saveLater();
  }

  /** The member has started. */
  start(service: SocketService): void {
    this.#service = service;
    for (const [socket, client] of this.#sockets) client.start(service, attachmentOf(socket));
    for (const [socket, early] of this.#early) {
      for (const data of early) this.received(socket, data);
    }
    this.#early.clear();
  }

  /** The member stops. Its streams have ended with an error; this closes the remaining sockets. */
  stop(): void {
    this.#service = null;
    this.#isResting = false;
    this.#saveAtMs = null;
    this.#clearTimer();
    this.#dirty.clear();
    this.#early.clear();
    const clients = [...this.#sockets.values()];
    this.#sockets.clear();
    this.#byId.clear();
    for (const client of clients) {
      attach(client.socket, null);
      client.stop();
    }
  }

  /** Accepts a client's connection for one method. */
  accept({ path, context }: StreamCall): Response {
    const { 0: theirs, 1: ours } = new WebSocketPair();
    this.#platform.acceptWebSocket(ours, [TAG]);
    const own = { ...context, socketId: randomId(), accessDigest: this.#accessDigest };
    const client = this.#keep(ours, path, own);
    ours.serializeAttachment(this.#storable(client, client.provisional()));
    if (this.#service !== null) client.start(this.#service, null);
    return new Response(null, { status: 101, webSocket: theirs });
  }

  received(socket: WebSocket, data: string | ArrayBuffer): void {
    const client = this.#sockets.get(socket);
    if (client === undefined || this.#service !== null) return client?.receive(data);
    const early = this.#early.get(socket) ?? [];
    this.#early.set(socket, early);
    if (early.push(data) <= limits.socketQueueMessagesMax) return;
    socket.close(CloseCode.tryAgainLater, ERRORS.tooManyEarlyMessages[1]);
    this.closed(socket, null);
  }

  pingedMs(socketId: number): number | null {
    const socket = this.#byId.get(socketId);
    if (socket === undefined) return null;
    return this.#platform.getWebSocketAutoResponseTimestamp(socket)?.getTime() ?? 0;
  }

  /** @param code the client's close code; null if the connection broke and no reply can arrive */
  closed(socket: WebSocket, code: number | null): void {
    this.#byId.delete(socketIdOf(socket));
    if (code !== null) answerClose(socket, code);
    const client = this.#sockets.get(socket);
    if (!client) return;
    this.#sockets.delete(socket);
    this.#dirty.delete(client);
    this.#early.delete(socket);
    client.closed();
  }

  #keep(socket: WebSocket, path: string, context: StreamCall['context']): SocketClient {
    const changed = () => this.#changed(client);
    const client: SocketClient =
      path === SESSION_PATH
        ? new Session(socket, context, changed)
        : new ClientSocket(socket, path, context, changed);
    this.#sockets.set(socket, client);
    this.#byId.set(context.socketId, socket);
    return client;
  }

  /**
   * Marks the attachment as outdated at once, so that no instance continues from an older state,
   * and saves the new one after a delay, so that a busy stream is not saved for every frame. The
   * platform does not hibernate an object with a pending timer.
   */
  #changed(client: SocketClient): void {
    if (this.#dirty.has(client) || !this.#sockets.has(client.socket)) return;
    this.#dirty.add(client);
    attach(client.socket, this.#storable(client, client.provisional()));
    if (this.#saveAtMs !== null) return;
    this.#saveAtMs = this.#nowMs + this.#saveMs;
    this.#saveLater();
  }

  get #nowMs(): number {
    return this.#service?.nowMs() ?? 0;
  }

  /** Even a save that is due has a timer, because the current turn may not have sent its events. */
  #saveLater(): void {
    if (this.#saveAtMs === null) return;
    const leftMs = Math.max(0, this.#saveAtMs - this.#nowMs);
    if (this.#isResting && leftMs > 0) this.#clearTimer();
    else this.#cancelSave ??= this.#schedule(() => this.#save(), leftMs);
  }

  #clearTimer(): void {
    this.#cancelSave?.();
    this.#cancelSave = null;
  }

  #save(): void {
    this.#cancelSave = null;
    this.#saveAtMs = null;
    const dirty = [...this.#dirty];
    this.#dirty.clear();
    for (const client of dirty) attach(client.socket, this.#storable(client, client.attachment()));
  }

  #storable(client: SocketClient, attachment: Attachment): Attachment {
    const dispatcher = this.#service?.dispatcher;
    const changed = () => this.#changed(client);
    return withContexts(attachment, (context) => this.#contexts.of(context, dispatcher, changed));
  }
}

/**
 * When a session is too large to attach, or the socket is closed, the provisional attachment stays:
 * the next instance then ends the stream with an error after which the client connects again.
 * @param attachment null for a socket that the member closes. Its close event then ends no lease,
 * because the client has not left
 */
function attach(socket: WebSocket, attachment: Attachment | null): void {
  try {
    socket.serializeAttachment(attachment);
  } catch {
    // The previous attachment stays in place.
  }
}

/**
 * The platform does not complete the closing handshake of a hibernating socket, and the client
 * keeps its connection open until the member does. Codes that only report how a connection ended
 * must not be sent.
 */
export function answerClose(socket: WebSocket, code: number): void {
  const isSendable = code === CloseCode.normal || (code >= 3000 && code <= 4999);
  try {
    socket.close(isSendable ? code : CloseCode.normal, '');
  } catch {
    // The member closed it first.
  }
}

/** Undefined for a socket that an earlier release has accepted, or a member has closed. */
export function socketIdOf(socket: WebSocket): number | undefined {
  return attachmentOf(socket)?.context.socketId;
}

/** Never 0, and unlike those of earlier instances. */
function randomId(): number {
  const [high = 0, low = 0] = crypto.getRandomValues(new Uint32Array(2));
  return (high >>> 12) * 2 ** 32 + low + 1;
}

function attachmentOf(socket: WebSocket): Attachment | null {
  return socket.deserializeAttachment() as Attachment | null;
}
