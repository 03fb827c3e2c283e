import { tryDecodeFrame } from '../../member/peer_handler.ts';
import { answerClose } from '../../member/streams/client_sockets.ts';
import { CloseCode } from '../../member/streams/websocket_sink.ts';
import { encodeReply } from '../../transport/frame.ts';
import { DEPTH_HEADER } from '../../transport/peer_link.ts';
import { type Receiver, receiverOf, serveSocket } from '../../transport/peer_socket.ts';
import type { MemberLifecycle } from './member_lifecycle.ts';

/** Tells the sockets of peers from those of clients, also after hibernation. */
const TAG = 'peer';

/** Receives the frames of peers by RPC, POST or WebSocket, and counts them. */
export class PeerEndpoint {
  readonly #lifecycle: MemberLifecycle;
  readonly #receivers = new WeakMap<WebSocket, Receiver>();

  constructor(lifecycle: MemberLifecycle) {
    this.#lifecycle = lifecycle;
    // An earlier instance may have had the first pieces of a frame, so its sockets cannot go on.
    for (const socket of lifecycle.platform.ctx.getWebSockets(TAG)) {
      this.#receivers.set(socket, () => {});
      answerClose(socket, CloseCode.normal);
    }
  }

  async fetch(request: Request): Promise<Response> {
    // Only a peer of the same deployment states a depth.
    const depth = request.headers.get(DEPTH_HEADER);
    this.#lifecycle.platform.depth.received(Number(depth) || 0);
    if (request.headers.get('upgrade') === 'websocket') return this.#upgrade(depth !== null);
    if (request.method !== 'POST') return new Response('Method Not Allowed\n', { status: 405 });
    const body = await request.arrayBuffer().catch(() => null);
    if (body === null) return new Response('unexpected EOF\n', { status: 400 });
    const reply = await this.handleFrame(new Uint8Array(body), 'request');
    return new Response(reply, { headers: { 'content-type': 'application/cbor' } });
  }

  /**
   * Opens a peer's WebSocket, which carries the same frames as POST.
   * @param mayHibernate the platform holds the socket, and bills nothing between two messages
   */
  #upgrade(mayHibernate: boolean): Response {
    const { 0: client, 1: server } = new WebSocketPair();
    const answer = (body: Uint8Array) => this.handleFrame(body, 'socket');
    if (mayHibernate) {
      this.#lifecycle.platform.ctx.acceptWebSocket(server, [TAG]);
      this.#receivers.set(server, receiverOf(server, answer));
    } else {
      this.#countWhileOpen(server);
      serveSocket(server, answer);
    }
    return new Response(null, { status: 101, webSocket: client });
  }

  #countWhileOpen(socket: WebSocket): void {
    const { active } = this.#lifecycle;
    let isOpen = true;
    const closed = () => {
      if (isOpen) active.end();
      isOpen = false;
    };
    active.begin();
    socket.addEventListener('close', closed);
    socket.addEventListener('error', closed);
  }

  /** The handler for a peer's socket that the platform holds; undefined for a client's socket. */
  receiverFor(socket: WebSocket): Receiver | undefined {
    return this.#receivers.get(socket);
  }

  /** Handles a frame of a peer. @returns the frame that responds to it */
  async handleFrame(bytes: Uint8Array, transport: 'request' | 'socket'): Promise<Uint8Array> {
    const { peerFrames, peerRequests } = this.#lifecycle.meter.metrics.edge;
    (transport === 'socket' ? peerFrames : peerRequests).inc();
    this.#lifecycle.active.touch();
    const frame = tryDecodeFrame(bytes);
    const reply = await this.#lifecycle.handleFrame(frame);
    const replyBytes = encodeReply(reply);
    if (typeof frame !== 'string') {
      const isAccepted = reply.status === 'ok' || reply.status === 'starting';
      const { memberId } = frame.sender;
      this.#lifecycle.meter.answeredPeer(memberId, bytes.length, replyBytes.length, isAccepted);
    }
    return replyBytes;
  }
}
