import type { Event } from '../../shared/api/gen/kv_pb.ts';
import { limits } from '../../shared/config.ts';
import { mapKey } from '../../shared/lib/bytes.ts';
import { type EventReader, hasPrevious, typeOf } from '../state/mvcc/event.ts';
import type { KeyVersion } from '../state/mvcc/key_version.ts';
import type { Span, Watcher } from './watcher.ts';
import type { WatcherGroup } from './watcher_group.ts';

/**
 * Finds the span of each watcher in a revision that is too large to collect. One pass over the keys
 * serves all watchers, so the watcher of one key does not read the whole revision.
 */
export class Survey {
  readonly revision: number;
  /** The watchers with events in the revision. */
  readonly spans = new Map<Watcher, Span>();
  readonly #watchers: WatcherGroup<Watcher>;
  readonly #hasPrevious: boolean;
  /** The first change that `advance` has not read. */
  #sub = 0;

  /** @param compactRevision as in etcd, events up to it have no previous version */
  constructor(revision: number, watchers: WatcherGroup<Watcher>, compactRevision: number) {
    this.revision = revision;
    this.#watchers = watchers;
    this.#hasPrevious = revision > compactRevision;
  }

  /** Call it for each change of the revision, in order. */
  add(version: KeyVersion): void {
    const { revision } = this;
    const { sub } = version;
    this.#watchers.visit(mapKey(version.key), (watcher) => {
      if (watcher.next > revision || !watcher.wants(typeOf(version))) return;
      const span = this.spans.get(watcher);
      if (span !== undefined) {
        span.last = sub;
        return;
      }
      const withPrevious = watcher.prevKv && this.#hasPrevious;
      this.spans.set(watcher, { revision, next: sub, last: sub, withPrevious });
    });
  }

  /** Adds some changes from history. @returns whether the revision is complete */
  advance(reader: EventReader): boolean {
    const { revision } = this;
    const end = this.#sub + limits.watchReplayEventsMax;
    for (const version of reader.versionsFrom({ revision, sub: this.#sub })) {
      if (version.modRevision !== revision) break;
      this.#sub = version.sub;
      if (version.sub >= end) return false;
      this.add(version);
    }
    return true;
  }
}

/** Some events of a span. */
export interface Piece {
  /** Empty if none of the changes that were read concerns the watcher. */
  readonly events: readonly Event[];
  /** The approximate size of what was read. */
  readonly bytes: number;
}

/** Reads the next events of a span, and shortens it. Null if a compaction has removed any. */
export function readPiece(reader: EventReader, watcher: Watcher, span: Span): Piece | null {
  const { revision } = span;
  const events: Event[] = [];
  let bytes = 0;
  for (const found of reader.versionsFrom({ revision, sub: span.next })) {
    if (found.modRevision !== revision || found.sub !== span.next) return null;
    bytes += limits.watchEventBytes;
    if (watcher.covers(mapKey(found.key)) && watcher.wants(typeOf(found))) {
      const version = reader.complete(found);
      const previous = span.withPrevious ? reader.previous(version) : null;
      if (previous === null && span.withPrevious && hasPrevious(version)) return null;
      events.push(reader.event(version, previous, watcher.withDeadlines));
      bytes += version.payloadBytes + (previous?.payloadBytes ?? 0);
    }
    span.next++;
    if (span.next > span.last || bytes >= limits.watchPieceBytes) return { events, bytes };
  }
  return null;
}
