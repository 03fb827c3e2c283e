import { type Event, Event_EventType } from '../../shared/api/gen/kv_pb.ts';
import { mapKey } from '../../shared/lib/bytes.ts';
import { isOpenEnd } from '../state/mvcc/key_range.ts';
import { END_OF_KEYS } from './interval_tree.ts';
import type { Watched } from './watcher_group.ts';

/** The destination of a watcher's events: a client's stream, or a service of this member. */
export interface WatchSink {
  /** Bytes that were sent and that the client has not received yet. */
  readonly bufferedBytes: number;
  /** Calls back once, in a later event, when the buffer is nearly empty. */
  drained(callback: () => void): void;
  /** Sends events of whole revisions, in order: all that the watcher has up to `revision`. */
  events(watcher: Watcher, events: readonly Event[], revision: number): void;
  /**
   * Sends some events of a large revision. The sink gets no other events before the last piece.
   * @returns whether the sink holds the piece in memory until it has further ones
   */
  piece(watcher: Watcher, events: readonly Event[], isLast: boolean): boolean;
  /** Whether the member's clients have too much to read. If so, calls back once there is room. */
  isCrowded?(callback: () => void): boolean;
  /** The next revision of the watcher was compacted. The hub has removed the watcher. */
  compacted(watcher: Watcher, compactRevision: number): void;
  /** The saved positions of its watchers may be too old to outlast a compaction. */
  saveAgain?(): void;
}

/** The keys and events to watch, as in etcd's WatchCreateRequest. */
export interface WatchSpec {
  readonly key: Uint8Array;
  /** Empty or missing for a single key; a zero byte for all keys from `key` on. */
  readonly rangeEnd?: Uint8Array;
  /** The first revision to watch; 0 or missing for the next one. */
  readonly startRevision?: number;
  readonly prevKv?: boolean;
  readonly withDeadlines?: boolean;
  readonly noPut?: boolean;
  readonly noDelete?: boolean;
}

/** The numbers of the changes in a large revision, from a watcher's next event to its last. */
export interface Span {
  readonly revision: number;
  next: number;
  last: number;
  readonly withPrevious: boolean;
}

/** A watch and its position. Only the hub changes it. */
export class Watcher implements Watched {
  readonly key: string;
  readonly end: string | null;
  /** The requested start revision; 0 for the next one. */
  readonly startRevision: number;
  readonly prevKv: boolean;
  readonly withDeadlines: boolean;
  readonly noPut: boolean;
  readonly noDelete: boolean;
  readonly sink: WatchSink;
  /**
   * The first revision to send. Not updated while the watcher is synced: see WatchHub.nextRevision.
   */
  next: number;
  /** Whether it receives changes as they are applied. Otherwise it catches up from history. */
  synced = false;
  open = true;
  /** Collected events that were not sent yet, and below, their first revision. */
  collected: Event[] | null = null;
  collectedFrom = 0;

  constructor(spec: WatchSpec, next: number, sink: WatchSink) {
    const { key, rangeEnd, startRevision = 0 } = spec;
    this.key = mapKey(key);
    if (rangeEnd === undefined || rangeEnd.length === 0) this.end = null;
    else this.end = isOpenEnd(rangeEnd) ? END_OF_KEYS : mapKey(rangeEnd);
    this.startRevision = startRevision;
    this.prevKv = spec.prevKv ?? false;
    this.withDeadlines = spec.withDeadlines ?? false;
    this.noPut = spec.noPut ?? false;
    this.noDelete = spec.noDelete ?? false;
    this.next = next;
    this.sink = sink;
  }

  /** The approximate memory of its keys. */
  get bytes(): number {
    return this.key.length + (this.end?.length ?? 0);
  }

  /** Whether it watches the key with this name (see mapKey). */
  covers(name: string): boolean {
    return this.end === null ? name === this.key : name >= this.key && name < this.end;
  }

  wants(type: Event_EventType): boolean {
    return type === Event_EventType.PUT ? !this.noPut : !this.noDelete;
  }
}
