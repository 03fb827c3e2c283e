import { EtcdError } from '../../shared/api/errors/error.ts';
import { Backlog, lengthOf } from './backlog.ts';
import type { ClientStream } from './client_stream.ts';
import type { Chunks } from './watch_message.ts';

/** A response for the client. */
interface Outgoing {
  readonly watchId: bigint;
  readonly chunks: Chunks;
  readonly isFragment: boolean;
}

/** A create request whose response the client does not have yet. */
export interface Creation {
  readonly watchId: bigint;
  isAnswered: boolean;
  /** The response, and what the watch has sent since, until they can be passed on. */
  readonly responses: Outgoing[];
}

/**
 * Orders the responses of a client's watches, which come from several upstream streams:
 *
 * - Create requests get their responses in order, because clients match them by nothing else.
 * - Nothing comes between the fragments of a response, because etcd's client would lose them.
 */
export class WatchOutbox {
  readonly #client: ClientStream;
  /** In the order of the requests. */
  readonly #creations = new Set<Creation>();
  readonly #creationOf = new Map<bigint, Creation>();
  /** The watch whose last fragment is missing, and the responses that wait for it. */
  #fragmented: { readonly watchId: bigint; readonly waiting: Outgoing[] } | null = null;
  readonly #backlog = new Backlog();

  constructor(client: ClientStream) {
    this.#client = client;
  }

  get isCreating(): boolean {
    return this.#creations.size > 0;
  }

  /** Reserves the place for the response to a create request. */
  expect(watchId: bigint): Creation {
    const creation: Creation = { watchId, isAnswered: false, responses: [] };
    this.#creations.add(creation);
    return creation;
  }

  /** Sends the response to a create request, once all earlier ones have theirs. */
  answer(creation: Creation, chunks: Chunks, isCreated: boolean): void {
    const { watchId } = creation;
    creation.isAnswered = true;
    if (isCreated) this.#creationOf.set(watchId, creation);
    creation.responses.push(this.#counted({ watchId, chunks, isFragment: false }));
    for (const first of this.#creations) {
      if (!first.isAnswered) return;
      this.#creations.delete(first);
      if (this.#creationOf.get(first.watchId) === first) this.#creationOf.delete(first.watchId);
      for (const response of first.responses.splice(0)) this.#pass(response);
    }
  }

  /** Sends any other response. */
  send(watchId: bigint, chunks: Chunks, isFragment = false): void {
    const response = this.#counted({ watchId, chunks, isFragment });
    const creation = this.#creationOf.get(watchId);
    if (creation === undefined) this.#pass(response);
    else creation.responses.push(response);
    if (this.#backlog.isExceeded) this.#client.end(EtcdError.of('streamBacklog'));
  }

  #counted(response: Outgoing): Outgoing {
    this.#backlog.add(lengthOf(response.chunks));
    return response;
  }

  #pass(response: Outgoing): void {
    const { watchId, chunks, isFragment } = response;
    const fragmented = this.#fragmented;
    if (fragmented !== null && fragmented.watchId !== watchId) {
      fragmented.waiting.push(response);
      return;
    }
    this.#backlog.remove(lengthOf(chunks));
    this.#fragmented = isFragment ? (fragmented ?? { watchId, waiting: [] }) : null;
    this.#client.send(...chunks);
    if (!isFragment) for (const waiting of fragmented?.waiting ?? []) this.#pass(waiting);
  }
}
