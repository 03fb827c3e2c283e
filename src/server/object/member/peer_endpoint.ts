import { tryDecodeFrame } from '../../member/peer_handler.ts';
import { encodeReply } from '../../transport/frame.ts';
import { DEPTH_HEADER } from '../../transport/peer_link.ts';
import { serveSocket } from '../../transport/peer_socket.ts';
import type { MemberLifecycle } from './member_lifecycle.ts';

/** Receives the frames of peers by RPC, POST or WebSocket, and counts them. */
export class PeerEndpoint {
  readonly #lifecycle: MemberLifecycle;

  constructor(lifecycle: MemberLifecycle) {
    this.#lifecycle = lifecycle;
  }

  async fetch(request: Request): Promise<Response> {
    this.#lifecycle.platform.depth.received(Number(request.headers.get(DEPTH_HEADER)) || 0);
    if (request.headers.get('upgrade') === 'websocket') return this.#upgrade();
    if (request.method !== 'POST') return new Response('Method Not Allowed\n', { status: 405 });
    const body = await request.arrayBuffer().catch(() => null);
    if (body === null) return new Response('unexpected EOF\n', { status: 400 });
    const reply = await this.handleFrame(new Uint8Array(body), 'request');
    return new Response(reply, { headers: { 'content-type': 'application/cbor' } });
  }

  /** Opens a peer's WebSocket, which carries the same frames as POST. */
  #upgrade(): Response {
    const { 0: client, 1: server } = new WebSocketPair();
    const { active } = this.#lifecycle;
    let isOpen = true;
    const closed = () => {
      if (isOpen) active.end();
      isOpen = false;
    };
    active.begin();
    server.addEventListener('close', closed);
    server.addEventListener('error', closed);
    serveSocket(server, (body) => this.handleFrame(body, 'socket'));
    return new Response(null, { status: 101, webSocket: client });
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
