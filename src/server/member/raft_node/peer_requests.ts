import type { Input } from '../../raft/input.ts';
import type { MemberId, Message } from '../../raft/message.ts';
import type { PeerSender } from '../node_environment.ts';

/**
 * What a pending request waits for: the turn that processes it, the commit of its proposals, or a
 * read index.
 */
type Wait = 'turn' | 'propose' | 'read';

export interface PeerRequest {
  readonly from: MemberId;
  readonly wait: Wait;
  readonly reply: (messages: readonly Message[]) => void;
  readonly sinceMs: number;
}

function waitOf(messages: readonly Message[]): Wait {
  if (messages.some(({ type }) => type === 'read')) return 'read';
  return messages.some(({ type }) => type === 'propose') ? 'propose' : 'turn';
}

/** Whether the message responds to one of the peer's; all others start an exchange. */
function isReply({ type }: Message): boolean {
  return (
    type === 'appendReply' ||
    type === 'voteReply' ||
    type === 'readReply' ||
    type === 'quorumReadReply'
  );
}

/**
 * Pending requests of peers. An append and its acknowledgement travel as one request and response:
 * a response to a peer with a pending request goes back on that request, and all other messages
 * through the peer sender.
 */
export class PendingPeerRequests {
  readonly #links: PeerSender;
  #open: PeerRequest[] = [];
  /** Proposals that peers have forwarded, until the core gets the next batch. */
  #proposals: Input[] = [];
  #proposalCount = 0;

  constructor(links: PeerSender) {
    this.#links = links;
  }

  /** Adds a peer's request with these messages, and queues its proposals. */
  open(
    from: MemberId,
    messages: readonly Message[],
    reply: PeerRequest['reply'],
    nowMs: number,
  ): void {
    this.#open.push({ from, wait: waitOf(messages), reply, sinceMs: nowMs });
    for (const message of messages) {
      if (message.type !== 'propose') continue;
      this.#proposals.push({ type: 'message', message });
      this.#proposalCount += message.proposals.length;
    }
  }

  /** The number of queued proposals. */
  get proposalCount(): number {
    return this.#proposalCount;
  }

  /** Moves the queued proposals to the inputs of the core. @returns their number */
  takeProposals(inputs: Input[]): number {
    const count = this.#proposalCount;
    inputs.push(...this.#proposals);
    this.#proposals = [];
    this.#proposalCount = 0;
    return count;
  }

  /** Removes and returns the requests that this turn processes. */
  take(): PeerRequest[] {
    return this.#takeAll('turn');
  }

  /**
   * Sends messages that need not wait for the disk. A read index completes the peer's read request,
   * a commit notice the request with its proposals, and any other response a request of this turn,
   * which is removed from `turnRequests`.
   */
  sendNow(messages: readonly Message[], turnRequests: PeerRequest[]): void {
    if (messages.length === 0) return;
    this.#send(
      messages.filter((message) => {
        if (message.type === 'readReply') return !answerFirst(this.#open, 'read', message);
        if (message.type === 'commit') return !answerFirst(this.#open, 'propose', message);
        return !isReply(message) || !answerFirst(turnRequests, 'turn', message);
      }),
    );
  }

  /** This member does not lead: the proposers learn of the commit from the leader. */
  endProposals(): void {
    for (const { reply } of this.#takeAll('propose')) reply([]);
  }

  /** Sends messages whose rows are durable, and completes the requests of the turn. */
  release(turnRequests: readonly PeerRequest[], messages: readonly Message[]): void {
    let rest = messages;
    for (const { from, reply } of turnRequests) {
      const mine = rest.filter((message) => message.to === from && isReply(message));
      if (mine.length > 0) rest = rest.filter((message) => !mine.includes(message));
      reply(mine);
    }
    this.#send(rest);
  }

  /**
   * Completes requests that have been pending since before `beforeMs`, because the peer repeats
   * them, and proposals since before `proposedBeforeMs`, because the next append tells the peer
   * which of them the leader has accepted.
   */
  expire(beforeMs: number, proposedBeforeMs: number): void {
    if (this.#open.length === 0) return;
    const isLate = ({ wait, sinceMs }: PeerRequest) =>
      sinceMs < (wait === 'propose' ? proposedBeforeMs : beforeMs);
    for (const { reply } of this.#takeWhere(isLate)) reply([]);
  }

  releaseAll(): void {
    const all = this.#open;
    this.#open = [];
    for (const { reply } of all) reply([]);
  }

  #takeAll(kind: Wait): PeerRequest[] {
    return this.#open.length === 0 ? [] : this.#takeWhere(({ wait }) => wait === kind);
  }

  #takeWhere(isTaken: (open: PeerRequest) => boolean): PeerRequest[] {
    const taken = this.#open.filter(isTaken);
    if (taken.length > 0) this.#open = this.#open.filter((open) => !isTaken(open));
    return taken;
  }

  #send(messages: readonly Message[]): void {
    const [first] = messages;
    if (first === undefined) return;
    if (messages.every(({ to }) => to === first.to)) return this.#links.send(first.to, messages);
    for (const to of new Set(messages.map((message) => message.to))) {
      this.#links.send(
        to,
        messages.filter((message) => message.to === to),
      );
    }
  }
}

/** Completes the peer's oldest request of that kind. Returns whether there was one. */
function answerFirst(requests: PeerRequest[], kind: Wait, message: Message): boolean {
  const at = requests.findIndex(({ wait, from }) => wait === kind && from === message.to);
  const [open] = at < 0 ? [] : requests.splice(at, 1);
  open?.reply([message]);
  return open !== undefined;
}
