import { fromBinary } from '@bufbuild/protobuf';
import { type ResponseHeader, WatchResponseSchema } from '../../shared/api/gen/rpc_pb.ts';
import { grpcProxyLimits } from '../../shared/config/node/bridge.ts';
import { concatBytes } from '../../shared/lib/bytes.ts';
import { Backlog, lengthOf } from './backlog.ts';
import { type Chunks, encodeWatchResponse, NO_WATCH } from './watch_message.ts';
import type { WatchOutbox } from './watch_outbox.ts';

/** Gets the header of a progress response; none if the upstream stream has no watches left. */
type Progressed = (header: ResponseHeader | undefined) => void;

/** The progress requests of one upstream stream. One is in flight, and the next serves the rest. */
export class UpstreamProgress {
  readonly #send: () => void;
  #inFlight: Progressed[] | null = null;
  #pending: Progressed[] = [];

  /** @param send sends a progress request */
  constructor(send: () => void) {
    this.#send = send;
  }

  /** Calls back when the stream has delivered everything up to the header's revision. */
  request(done: Progressed): void {
    this.#pending.push(done);
    this.#sendPending();
  }

  received(header: ResponseHeader | undefined): void {
    const callbacks = this.#inFlight ?? [];
    this.#inFlight = null;
    for (const done of callbacks) done(header);
    this.#sendPending();
  }

  /** The stream has no watches, so the member will not respond. */
  abandon(): void {
    const callbacks = [...(this.#inFlight ?? []), ...this.#pending.splice(0)];
    this.#inFlight = null;
    for (const done of callbacks) done(undefined);
  }

  #sendPending(): void {
    if (this.#inFlight !== null || this.#pending.length === 0) return;
    this.#inFlight = this.#pending.splice(0);
    this.#send();
  }
}

/** The work for one notice. */
interface Round {
  /** The number of requests that it answers. */
  readonly requests: number;
  /** The upstream streams that have not reached the revision of the notice. */
  readonly behind: Set<UpstreamProgress>;
  /** Null until the first stream has responded. */
  header: ResponseHeader | null;
  /** The responses that must follow the notice. */
  readonly held: Parameters<WatchOutbox['send']>[];
  readonly heldWatches: Set<bigint>;
  readonly backlog: Backlog;
  /** The watch whose last response before the notice was a fragment. */
  fragmented: bigint | null;
  timer?: NodeJS.Timeout;
}

/**
 * Answers the progress requests of a client whose watches use several upstream streams. A client
 * resumes after the last notice, so all events up to its revision must precede it, and all later
 * ones must follow it:
 *
 * 1. The first stream to respond fixes the revision, which is at least that of anything sent.
 * 2. Later events wait, until each of the other streams has reached that revision too.
 */
export class ProgressNotices {
  readonly #outbox: WatchOutbox;
  readonly #streams: () => readonly UpstreamProgress[];
  /** The highest revision that the client may have seen. */
  #sentRevision = 0n;
  /** The requests for the next round. */
  #requests = 0;
  #round: Round | null = null;

  /** @param streams those with watches of the client; first the one that may replay history */
  constructor(outbox: WatchOutbox, streams: () => readonly UpstreamProgress[]) {
    this.#outbox = outbox;
    this.#streams = streams;
  }

  request(): void {
    this.#requests++;
    this.advance();
  }

  /** Starts a round if one is due. Without watches there is no notice, as in etcd. */
  advance(): void {
    if (this.#requests === 0 || this.#round !== null || this.#outbox.isCreating) return;
    const requests = this.#requests;
    this.#requests = 0;
    const streams = this.#streams();
    if (streams[0] === undefined) return;
    this.#round = {
      requests,
      behind: new Set(streams),
      header: null,
      held: [],
      heldWatches: new Set(),
      backlog: new Backlog(),
      fragmented: null,
    };
    this.#ask(this.#round, streams[0]);
  }

  /** The watches of the client have changed, so the next round answers the requests of this one. */
  interrupt(): void {
    this.#requests += this.#round?.requests ?? 0;
    this.#endRound();
  }

  /** The client has disconnected. */
  close(): void {
    clearTimeout(this.#round?.timer);
    this.#round = null;
    this.#requests = 0;
  }

  /** Notes the header of a response to the client. */
  sent(header: ResponseHeader | undefined): void {
    if (header && header.revision > this.#sentRevision) this.#sentRevision = header.revision;
  }

  /** Sends a response of a watch, or keeps what must follow the pending notice. */
  send(watchId: bigint, chunks: Chunks, header?: ResponseHeader, isFragment = false): void {
    this.sent(header);
    const round = this.#round;
    if (!round?.header) return this.#outbox.send(watchId, chunks, isFragment);
    let later: Chunks | null = chunks;
    if (!round.heldWatches.has(watchId)) {
      const isLater = header !== undefined && header.revision > round.header.revision;
      if (!isLater) return this.#outbox.send(watchId, chunks, isFragment);
      later = this.#sendEarlier(round, round.header, watchId, chunks);
    }
    if (later === null) return;
    round.heldWatches.add(watchId);
    round.held.push([watchId, later, isFragment]);
    round.backlog.add(lengthOf(later));
    if (round.backlog.isExceeded) this.#giveUp();
  }

  /** Sends the events up to the notice's revision. @returns the rest of the response, if any */
  #sendEarlier(
    round: Round,
    header: ResponseHeader,
    watchId: bigint,
    chunks: Chunks,
  ): Chunks | null {
    const response = fromBinary(WatchResponseSchema, concatBytes(chunks));
    const events = response.events.filter(({ kv }) => (kv?.modRevision ?? 0n) <= header.revision);
    const rest = response.events.slice(events.length);
    const isFragmented = round.fragmented === watchId;
    if (events.length === 0 && !isFragmented) return chunks;
    const hasRest = rest.length > 0 || events.length === 0;
    // Nothing may come between fragments, so a response ends where the notice divides it.
    const fragment = response.fragment && !hasRest;
    if (fragment || isFragmented) round.fragmented = fragment ? watchId : null;
    const earlier = encodeWatchResponse({ header, watchId, events, fragment });
    this.#outbox.send(watchId, earlier, fragment);
    return hasRest ? encodeWatchResponse({ ...response, events: rest }) : null;
  }

  #ask(round: Round, stream: UpstreamProgress): void {
    stream.request((header) => {
      if (this.#round !== round) return;
      if (header !== undefined) return this.#reached(round, stream, header);
      this.interrupt();
      this.advance();
    });
  }

  #reached(round: Round, stream: UpstreamProgress, reached: ResponseHeader): void {
    const isFirst = round.header === null;
    if (isFirst) this.sent(reached);
    round.header ??= { ...reached, revision: this.#sentRevision };
    if (reached.revision >= round.header.revision) round.behind.delete(stream);
    if (round.behind.size === 0) {
      const notice = encodeWatchResponse({ watchId: NO_WATCH, header: round.header });
      for (let i = 0; i < round.requests; i++) this.#outbox.send(NO_WATCH, notice);
      this.#endRound();
      this.advance();
    } else if (isFirst) {
      round.timer = setTimeout(() => this.#giveUp(), grpcProxyLimits.progressMs);
      for (const each of [...round.behind]) this.#ask(round, each);
    } else if (round.behind.has(stream)) {
      this.#ask(round, stream);
    }
  }

  /** Like etcd, it drops a request while a watch lags, so that the other watches go on. */
  #giveUp(): void {
    this.#endRound();
    this.advance();
  }

  #endRound(): void {
    const round = this.#round;
    this.#round = null;
    clearTimeout(round?.timer);
    for (const response of round?.held ?? []) this.#outbox.send(...response);
  }
}
