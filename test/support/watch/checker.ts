import { keyRangeOf } from '../../../src/server/state/mvcc/key_range.ts';
import { type Event, Event_EventType } from '../../../src/shared/api/gen/kv_pb.ts';
import type { WatchCreateRequest, WatchResponse } from '../../../src/shared/api/gen/rpc_pb.ts';
import { compareBytes, equalBytes, textOf } from '../../../src/shared/lib/bytes.ts';

/** A promise to the client was broken. */
export class Broken extends Error {
  override readonly name = 'Broken';
}

/** The history that the checker compares with. */
export interface Oracle {
  readonly history: ReadonlyMap<number, readonly Event[]>;
  revision(): number;
  readonly machine: { readonly compactRevision: number };
}

/** A watch as its client sees it. */
interface Watch {
  readonly request: WatchCreateRequest;
  /** The client has seen everything up to here. */
  seen: number;
  /** The fragments of a revision so far. */
  partial: Event[];
  over: boolean;
}

/** Checks the responses of a stream against the guarantees of watches, as they arrive. */
export class StreamChecker {
  readonly #oracle: Oracle;
  readonly #watches = new Map<bigint, Watch>();
  readonly #pending: WatchCreateRequest[] = [];
  /** The watch whose last response was a fragment. */
  #fragmented: bigint | null = null;

  constructor(oracle: Oracle) {
    this.#oracle = oracle;
  }

  get openIds(): bigint[] {
    return [...this.#watches].filter(([, { over }]) => !over).map(([id]) => id);
  }

  /** The client creates a watch, whose response comes next. */
  asks(request: WatchCreateRequest): void {
    this.#pending.push(request);
  }

  response(response: WatchResponse): void {
    const { watchId, created, canceled, compactRevision, events } = response;
    const mayInterrupt = created || canceled || this.#fragmented === watchId;
    check(this.#fragmented === null || mayInterrupt, 'a response between fragments');
    this.#fragmented = response.fragment ? watchId : null;
    const revision = Number(response.header?.revision ?? 0n);
    if (created) return this.#created(response);
    if (watchId === -1n) return this.#progress(this.openIds, revision);
    const watch = this.#of(watchId);
    check(!watch.over, `watch ${watchId} is over`);
    if (canceled) {
      if (compactRevision !== 0n) this.#compacted(watch, Number(compactRevision));
      watch.over = true;
    } else if (events.length === 0) this.#progress([watchId], revision);
    else this.#events(watch, response);
  }

  /** The stream is complete: the client must have seen everything (W3). */
  finish(): void {
    const revision = this.#oracle.revision();
    for (const watch of this.#watches.values()) {
      if (watch.over) continue;
      this.#nothingBetween(watch, watch.seen, revision, 'at the end');
      check(watch.partial.length === 0, 'the end of a revision is missing');
    }
  }

  #of(id: bigint): Watch {
    const watch = this.#watches.get(id);
    if (watch === undefined) throw new Broken(`a response for watch ${id}, which is not there`);
    return watch;
  }

  #created({ watchId, canceled, header }: WatchResponse): void {
    const request = this.#pending.shift();
    if (request === undefined) throw new Broken('nobody asked for a watch');
    if (canceled) return;
    const start = Number(request.startRevision) || Number(header?.revision) + 1;
    check(!this.openIds.includes(watchId), `id ${watchId} is given out twice`);
    this.#watches.set(watchId, { request, seen: start - 1, partial: [], over: false });
  }

  /**
   * W5, W8: the client has everything up to this revision, which is not before the watch's start.
   */
  #progress(ids: readonly bigint[], revision: number): void {
    check(ids.length > 0, 'progress of nothing');
    for (const id of ids) {
      const watch = this.#of(id);
      check(revision >= Number(watch.request.startRevision), 'progress from before the start (W8)');
      const began = Number(watch.request.startRevision) <= watch.seen;
      check(revision >= watch.seen || !began, 'progress goes back (W5)');
      this.#nothingBetween(watch, watch.seen, revision, 'before progress (W5)');
      watch.seen = Math.max(watch.seen, revision);
    }
  }

  /** W7: a watch is canceled if and only if its next revision was compacted. */
  #compacted(watch: Watch, compactRevision: number): void {
    check(compactRevision === this.#oracle.machine.compactRevision, 'another compact revision');
    check(watch.seen + 1 < compactRevision, 'canceled although nothing was lost');
  }

  #events(watch: Watch, { events, fragment, header }: WatchResponse): void {
    const all = [...watch.partial, ...events];
    watch.partial = [];
    const revisions = [...new Set(all.map(({ kv }) => Number(kv?.modRevision)))];
    for (const [i, revision] of revisions.entries()) {
      const got = all.filter(({ kv }) => Number(kv?.modRevision) === revision);
      if (fragment && i === revisions.length - 1) {
        watch.partial = got;
        return;
      }
      check(revision > watch.seen, `revision ${revision} after ${watch.seen} (W1, W2, W6, W8)`);
      this.#nothingBetween(watch, watch.seen, revision - 1, `before ${revision}`);
      this.#compare(watch, got, this.#expected(watch, revision), revision);
      watch.seen = revision;
    }
    if (fragment) return;
    const covered = Number(header?.revision);
    check(covered >= watch.seen, 'a header is older than its events');
    this.#nothingBetween(watch, watch.seen, covered, 'below the revision of a header');
  }

  /** W3, W7. */
  #nothingBetween(watch: Watch, after: number, upTo: number, when: string): void {
    for (let revision = after + 1; revision <= upTo; revision++) {
      const missed = this.#expected(watch, revision);
      check(missed.length === 0, `revision ${revision} is missing ${when} (W3)`);
    }
  }

  #expected({ request }: Watch, revision: number): Event[] {
    const key = request.key.length === 0 ? Uint8Array.of(0) : request.key;
    const range = keyRangeOf(key, request.rangeEnd);
    const unwanted = request.filters.map((filter) =>
      filter === 0 ? Event_EventType.PUT : Event_EventType.DELETE,
    );
    return (this.#oracle.history.get(revision) ?? []).filter(({ type, kv }) => {
      if (!kv || unwanted.includes(type) || compareBytes(kv.key, range.start) < 0) return false;
      return range.end === null || compareBytes(kv.key, range.end) < 0;
    });
  }

  /** W4, W9: the revision is complete and its contents are right. */
  #compare({ request }: Watch, got: Event[], expected: Event[], revision: number): void {
    const where = `of revision ${revision}`;
    check(got.length === expected.length, `${got.length} of ${expected.length} events ${where}`);
    for (const [i, { type, kv, prevKv }] of got.entries()) {
      const wanted = expected[i];
      check(type === wanted?.type, `the type ${where} (W9)`);
      check(sameKv(kv, wanted?.kv), `event ${i} ${where} (W9)`);
      if (!request.prevKv) check(prevKv === undefined, `a previous value ${where}, unasked (W9)`);
      else if (prevKv === undefined) {
        const known = wanted?.prevKv && revision - 1 >= this.#oracle.machine.compactRevision;
        check(!known, `no previous value ${where} (W9)`);
      } else check(sameKv(prevKv, wanted?.prevKv), `the previous value ${where} (W9)`);
    }
  }
}

function sameKv(a: Event['kv'], b: Event['kv']): boolean {
  if (a === undefined || b === undefined) return a === b;
  const numbers =
    a.modRevision === b.modRevision &&
    a.createRevision === b.createRevision &&
    a.version === b.version &&
    a.lease === b.lease;
  return numbers && textOf(a.key) === textOf(b.key) && equalBytes(a.value, b.value);
}

function check(condition: boolean, message: string): void {
  if (!condition) throw new Broken(message);
}
