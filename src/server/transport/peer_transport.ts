import { limits } from '../../shared/config.ts';
import { inBackground } from '../../shared/lib/background.ts';
import { messageOf } from '../../shared/lib/error.ts';
import type { MemberId, Message } from '../raft/message.ts';
import {
  decodeReply,
  encodeFrame,
  type FrameBody,
  type FrameReply,
  type PeerIdentity,
} from './frame.ts';
import { type PeerLink, PeerRefusal } from './peer_link.ts';
import type { PeerSender, SnapshotSource } from './peer_sender.ts';
import { SendQueue } from './send_queue.ts';

/** What the transport reports to the member. */
export interface PeerTransportEvents {
  received(messages: readonly Message[]): void;
  /** Messages to the peer were certainly lost, perhaps with proposals of clients. */
  unreachable(peer: MemberId, withProposals: boolean): void;
  /** @param refusal why the peer has taken not even the first chunk */
  snapshotStatus(to: MemberId, source: SnapshotSource, ok: boolean, refusal?: string): void;
  /** Sets a timer of the member. */
  after(callback: () => void, ms: number): void;
  /** Continues long work after the timers that are due. */
  nextSlice(callback: () => void, restMs: number): void;
  /** A request has ended, for metrics. */
  exchanged(peer: MemberId, sentBytes: number, receivedBytes: number, ms: number): void;
  failed(peer: MemberId, reason: string, isRefusal: boolean): void;
  /** Returns why the response cannot come from the peer, or null. */
  check(sender: PeerIdentity): string | null;
  /**
   * A peer reports that this member was removed.
   * @param successor the id of the peer's cluster, if that has replaced this member's
   */
  removed(successor: string | null): void;
}

interface Peer {
  readonly link: PeerLink;
  readonly lanes: Record<LaneName, SendQueue>;
}

type LaneName = 'raft' | 'entries' | 'propose' | 'read';

/**
 * Proposals keep their order, so only one request with them is in flight. A read index request
 * stays open until the read is confirmed, and must not block other messages. Entries may be large,
 * and must not hold up heartbeats and votes.
 */
function laneOf(message: Message): LaneName {
  if (message.type === 'propose') return 'propose';
  if (message.type === 'append' && message.entries.length > 0) return 'entries';
  return message.type === 'read' ? 'read' : 'raft';
}

/** Entries, proposals and chunks carry the data, and keep their order. */
function mayOvertake(body: FrameBody): boolean {
  if (body.kind !== 'messages') return body.kind !== 'chunk';
  const lane = body.messages[0] && laneOf(body.messages[0]);
  return lane !== 'entries' && lane !== 'propose';
}

/** The connections to all peers. Sending never fails; the core repairs what is lost. */
export class PeerTransport implements PeerSender {
  readonly #self: PeerIdentity;
  readonly #peers = new Map<MemberId, Peer>();
  readonly #events: PeerTransportEvents;
  readonly #nowMs: () => number;
  #isQuiescent = false;

  constructor(
    self: PeerIdentity,
    links: ReadonlyMap<MemberId, PeerLink>,
    events: PeerTransportEvents,
    nowMs: () => number,
  ) {
    this.#self = self;
    this.#events = events;
    this.#nowMs = nowMs;
    for (const [id, link] of links) this.open(id, link);
  }

  /** From now on, the peer is reached by this link. */
  open(id: MemberId, link: PeerLink): void {
    const post = (messages: readonly Message[]) => this.#sendBatch(id, messages);
    const { peerRequestsInFlightMax, peerQueueMax } = limits;
    link.setQuiescent?.(this.#isQuiescent);
    this.#peers.set(id, {
      link,
      lanes: {
        raft: new SendQueue(post, peerRequestsInFlightMax, peerQueueMax),
        entries: new SendQueue(post, peerRequestsInFlightMax, peerQueueMax),
        propose: new SendQueue(post, 1, peerQueueMax),
        read: new SendQueue(post, peerRequestsInFlightMax, peerQueueMax),
      },
    });
  }

  /** Stops sending to the peer. Requests in flight may still get a response. */
  close(id: MemberId): void {
    this.#peers.delete(id);
  }

  /** The cluster has fallen asleep or woken up. */
  setQuiescent(isQuiescent: boolean): void {
    this.#isQuiescent = isQuiescent;
    for (const { link } of this.#peers.values()) link.setQuiescent?.(isQuiescent);
  }

  get peerIds(): readonly MemberId[] {
    return [...this.#peers.keys()];
  }

  send(to: MemberId, messages: readonly Message[]): void {
    const peer = this.#peers.get(to);
    if (!peer) return;
    for (const name of new Set(messages.map(laneOf))) {
      peer.lanes[name].send(messages.filter((message) => laneOf(message) === name));
    }
  }

  sendSnapshot(to: MemberId, source: SnapshotSource): void {
    inBackground(
      this.#stream(to, source).then(({ ok, refusal }) => {
        source.close();
        const tell = () => this.#events.snapshotStatus(to, source, ok, refusal);
        // The core times the next attempt after a refusal, because a timer here would be billed.
        if (ok || refusal !== undefined) tell();
        else this.#events.after(tell, limits.snapshotRetryMs);
      }),
    );
  }

  /**
   * @param waitMs for a call of a client that this member forwards: see {@link PeerLink.request}
   * @throws when the peer cannot be reached or rejects the request
   */
  async request(to: MemberId, body: FrameBody, waitMs = 0): Promise<FrameReply> {
    const peer = this.#peers.get(to);
    if (peer === undefined) throw new Error(`there is no link to ${to}`);
    const { link } = peer;
    const sentMs = this.#nowMs();
    const bytes = encodeFrame({ sender: this.#self, body });
    const answer = await link.request(bytes, mayOvertake(body), waitMs);
    this.#events.exchanged(to, bytes.length, answer.length, this.#nowMs() - sentMs);
    const reply = decodeReply(answer);
    const { memberId } = reply.sender;
    // A rejection is returned unchecked, even from another cluster: the operator needs the reason.
    if (reply.status === 'refused') return reply;
    if (reply.status === 'removed') {
      const { clusterId } = reply.sender;
      this.#events.removed(clusterId === this.#self.clusterId ? null : clusterId);
      return reply;
    }
    // A member that does not know its own id yet, for lack of settings, still reports the reason.
    if (reply.status === 'failed' || memberId === '') throw new Error(reply.reason);
    if (memberId !== to) throw new Error(`the address of ${to} leads to ${memberId}`);
    // A forwarded call may remove the very peer that serves it, and the client needs that response.
    const isOwnCluster = reply.sender.clusterId === this.#self.clusterId;
    if (waitMs > 0 && isOwnCluster && !this.#peers.has(to)) return reply;
    const mismatch = this.#events.check(reply.sender);
    if (mismatch !== null) throw new PeerRefusal(mismatch);
    return reply;
  }

  async #sendBatch(to: MemberId, messages: readonly Message[]): Promise<void> {
    const body = { kind: 'messages', messages } as const;
    try {
      const reply = await this.request(to, body);
      if (reply.status === 'refused') throw new PeerRefusal(reply.reason);
      if (reply.status !== 'ok') throw new Error(reply.reason);
      if (reply.messages.length > 0) this.#events.received(reply.messages);
    } catch (error) {
      this.#events.failed(to, messageOf(error), error instanceof PeerRefusal);
      // The core would repeat the entries that are still on their way. They report their own loss.
      const areEntriesInFlight = this.#peers.get(to)?.lanes.entries.isBusy;
      if (areEntriesInFlight && mayOvertake(body)) return;
      const isWrite = messages.some(({ type }) => type === 'propose');
      this.#events.unreachable(to, isWrite);
    }
  }

  /** Sends one chunk after another. A lost one ends the transfer, and the core requests another. */
  async #stream(to: MemberId, source: SnapshotSource): Promise<{ ok: boolean; refusal?: string }> {
    const { transferId, stateBytes } = source;
    try {
      for (let sequence = 0; ; sequence++) {
        const chunk = source.next();
        if (chunk === null) return { ok: true };
        const body = { kind: 'chunk', transferId, sequence, chunk, stateBytes } as const;
        const reply = await this.request(to, body);
        // The peer has no room for this state, or rejects this member. Neither changes soon.
        if (reply.status === 'refused' && sequence === 0)
          return { ok: false, refusal: reply.reason };
        if (reply.status !== 'ok') throw new Error(reply.reason);
        // Between members of one process, a chunk passes no socket. Without this pause the event
        // loop would never be idle, and workerd reads the sockets of clients only then.
        await new Promise<void>((resolve) =>
          this.#events.nextSlice(resolve, limits.snapshotPauseMs),
        );
      }
    } catch (error) {
      this.#events.failed(to, `snapshot: ${messageOf(error)}`, false);
      return { ok: false };
    }
  }
}
