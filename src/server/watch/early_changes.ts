import type { Event_EventType } from '../../shared/api/gen/kv_pb.ts';
import { limits } from '../../shared/config.ts';
import { must } from '../../shared/lib/assert.ts';
import { mapKey } from '../../shared/lib/bytes.ts';
import type { ApplyResult } from '../state/apply_result.ts';
import type { Change } from '../state/mvcc/change.ts';
import { typeOf } from '../state/mvcc/event.ts';
import type { Watcher } from './watcher.ts';

interface EarlyChange {
  readonly revision: number;
  readonly name: string;
  readonly type: Event_EventType;
}

/**
 * The keys that a member has changed while it started, before it continued the watches of its
 * previous instance. A compaction may be among those entries, and then history cannot show that a
 * watch has missed nothing.
 */
export class EarlyChanges {
  /** The list has all changes from this revision on, and below, up to that one. */
  #from: number;
  #to: number;
  readonly #changes: EarlyChange[] = [];
  #bytes = 0;
  /** The number within its revision of the next change. */
  #nextSub = 0;
  #isClosed = false;

  constructor(revision: number) {
    this.#from = revision + 1;
    this.#to = revision;
  }

  /** Call it for each revision, in order. */
  add({ revision, changes }: ApplyResult): void {
    if (this.#isClosed) return;
    this.addSlice(revision, changes);
    // An earlier instance has made all changes of a long command.
    if (this.#nextSub === 0) this.#from = revision + 1;
    this.#to = revision;
    this.#nextSub = 0;
  }

  /** Call it before that with the earlier changes of a long command. */
  addSlice(revision: number, changes: readonly Change[]): void {
    if (this.#isClosed) return;
    for (const { version } of changes) {
      if (version.sub !== this.#nextSub++) this.#from = revision + 1;
      if (this.#from > revision) return;
      const change = { revision, name: mapKey(version.key), type: typeOf(version) };
      this.#changes.push(change);
      this.#bytes += bytesOf(change);
      while (this.#bytes > limits.watchEarlyBytesMax) this.#forgetOldest();
    }
  }

  /** Ignores later revisions. */
  close(): void {
    this.#isClosed = true;
  }

  /** The watcher's next revision, after those that are known not to concern it. */
  nextFor(watcher: Watcher): number {
    const { next } = watcher;
    if (next < this.#from || next > this.#to) return next;
    const first = this.#changes.find(({ revision, name, type }) => {
      return revision >= next && watcher.covers(name) && watcher.wants(type);
    });
    return first?.revision ?? this.#to + 1;
  }

  #forgetOldest(): void {
    const oldest = must(this.#changes.shift(), 'the bytes are those of changes');
    this.#bytes -= bytesOf(oldest);
    this.#from = oldest.revision + 1;
  }
}

function bytesOf({ name }: EarlyChange): number {
  return limits.watchEventBytes + name.length;
}
