import { limits } from '../../shared/config.ts';
import type { EventReader } from '../state/mvcc/event.ts';
import type { BufferBudget } from './buffer_budget.ts';
import { readPiece } from './large_revision.ts';
import type { Span, Watcher, WatchSink } from './watcher.ts';

/** What the sender reports to the hub. */
export interface PieceListener {
  sent(eventCount: number): void;
  /** A compaction has removed a part of the watcher's span. */
  lost(watcher: Watcher): void;
  /** The buffers of the member have room again. */
  readonly onRoom: () => void;
}

/**
 * Sends large revisions in pieces, each when the sink has room for it. A sink that has the first
 * piece gets nothing else before the last one: the pieces are one message, or fragments, which
 * etcd's client loses if another response comes between them.
 */
export class PieceSender {
  readonly #budget: BufferBudget;
  readonly #listener: PieceListener;
  /** In the order in which they are served. */
  readonly #spans = new Map<Watcher, Span>();
  /** The sinks in the middle of a revision, with the watcher that it is for. */
  readonly #busy = new Map<WatchSink, Watcher>();
  /** The watcher whose sink holds pieces back. It keeps the turn, so that only one sink does. */
  #holding: Watcher | null = null;

  constructor(budget: BufferBudget, listener: PieceListener) {
    this.#budget = budget;
    this.#listener = listener;
  }

  get spans(): ReadonlyMap<Watcher, Span> {
    return this.#spans;
  }

  isBusy(sink: WatchSink): boolean {
    return this.#busy.has(sink);
  }

  add(watcher: Watcher, span: Span): void {
    this.#spans.set(watcher, span);
  }

  /** Adds a span of which the sink has a part. */
  continue(watcher: Watcher, span: Span): void {
    this.add(watcher, span);
    this.#busy.set(watcher.sink, watcher);
  }

  /** @returns whether the watcher had a span */
  delete(watcher: Watcher): boolean {
    if (this.#busy.get(watcher.sink) === watcher) this.#busy.delete(watcher.sink);
    if (this.#holding === watcher) this.#holding = null;
    return this.#spans.delete(watcher);
  }

  /** Sends one piece, or several small ones. @returns false if no sink had room */
  step(reader: EventReader): boolean {
    const holding = this.#holding;
    let bytes = 0;
    for (const watcher of holding === null ? this.#spans.keys() : [holding]) {
      const { sink } = watcher;
      const span = this.#spans.get(watcher);
      if (span === undefined || (this.#busy.get(sink) ?? watcher) !== watcher) continue;
      if (holding === null && !this.#budget.hasRoom(sink)) continue;
      if (holding === null && sink.isCrowded?.(this.#listener.onRoom)) break;
      bytes += Math.max(limits.watchPieceBytesMin, this.#send(reader, watcher, span));
      if (bytes >= limits.watchPieceBytes || this.#holding !== null) break;
    }
    return bytes > 0;
  }

  /** @returns the bytes that were read */
  #send(reader: EventReader, watcher: Watcher, span: Span): number {
    const piece = readPiece(reader, watcher, span);
    if (piece === null) {
      this.#listener.lost(watcher);
      return 0;
    }
    const { events, bytes } = piece;
    if (events.length === 0) return bytes;
    const { sink } = watcher;
    const isLast = span.next > span.last;
    this.delete(watcher);
    if (!isLast) this.continue(watcher, span);
    const before = sink.bufferedBytes;
    const isHeld = sink.piece(watcher, events, isLast);
    if (isHeld && watcher.open) this.#holding = watcher;
    this.#budget.added(sink.bufferedBytes - before);
    this.#listener.sent(events.length);
    return bytes;
  }
}
