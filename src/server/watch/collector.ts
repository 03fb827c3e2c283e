import type { Event } from '../../shared/api/gen/kv_pb.ts';
import { limits } from '../../shared/config.ts';
import { mapKey } from '../../shared/lib/bytes.ts';
import type { ApplyResult } from '../state/apply_result.ts';
import type { Change } from '../state/mvcc/change.ts';
import { type EventReader, typeOf } from '../state/mvcc/event.ts';
import type { KeyVersion } from '../state/mvcc/key_version.ts';
import type { Watcher } from './watcher.ts';
import type { WatcherGroup } from './watcher_group.ts';

/** Which watchers a collector serves. */
export interface Audience {
  readonly watchers: WatcherGroup<Watcher>;
  /** Watchers whose next revision is lower get nothing, because they would miss events. */
  readonly from: number;
  /** Events up to this revision have no previous version. */
  readonly compactRevision: number;
}

/**
 * Collects the events of the next responses. It reads a value only if a watcher wants it, and only
 * once: all watchers share the event, and with it its encoding.
 */
export class Collector {
  /** The approximate memory of the collected events. */
  bytes = 0;
  /** Counts an event once for each watcher. */
  count = 0;
  readonly #reader: EventReader;
  readonly #audience: Audience;
  #watchers: Watcher[] = [];

  constructor(reader: EventReader, audience: Audience) {
    this.#reader = reader;
    this.#audience = audience;
  }

  /** Collects the event of a change for each watcher that wants it. */
  add(found: KeyVersion, known: Change['previous'] = null): void {
    const { watchers, from, compactRevision } = this.#audience;
    const revision = found.modRevision;
    let version: KeyVersion | undefined;
    /** An event for each combination of the two options. */
    let forms: (Event | undefined)[] | undefined;
    watchers.visit(mapKey(found.key), (watcher) => {
      if (watcher.next > revision || watcher.next < from || !watcher.wants(typeOf(found))) return;
      version ??= this.#complete(found);
      forms ??= [undefined, undefined, undefined, undefined];
      const withPrevious = watcher.prevKv && revision > compactRevision;
      const form = (withPrevious ? 1 : 0) + (watcher.withDeadlines ? 2 : 0);
      forms[form] ??= this.#reader.event(
        version,
        withPrevious ? this.#previous(version, known) : null,
        watcher.withDeadlines,
      );
      this.#push(watcher, forms[form], revision);
    });
  }

  /** Takes back the events of the last revision. */
  drop(revision: number): void {
    const dropped = BigInt(revision);
    for (const watcher of this.#watchers) {
      const kept = watcher.collected?.filter(({ kv }) => kv?.modRevision !== dropped) ?? [];
      watcher.collected = kept.length > 0 ? kept : null;
    }
  }

  /** Calls back for each watcher with collected events, and begins anew. */
  handOver(deliver: (watcher: Watcher) => void): void {
    const watchers = this.#watchers;
    this.#watchers = [];
    this.bytes = 0;
    this.count = 0;
    for (const watcher of watchers) {
      // An earlier listener may have ended it.
      if (watcher.open) deliver(watcher);
      watcher.collected = null;
    }
  }

  #complete(found: KeyVersion): KeyVersion {
    const version = this.#reader.complete(found);
    this.bytes += limits.watchEventBytes + version.payloadBytes;
    return version;
  }

  #previous(version: KeyVersion, known: Change['previous']): KeyVersion | null {
    const previous = this.#reader.previous(version, known);
    this.bytes += previous?.payloadBytes ?? 0;
    return previous;
  }

  #push(watcher: Watcher, event: Event, revision: number): void {
    this.count++;
    if (watcher.collected !== null) {
      watcher.collected.push(event);
      return;
    }
    watcher.collected = [event];
    watcher.collectedFrom = revision;
    this.#watchers.push(watcher);
  }
}

/** Collects an applied revision. @returns false, with none of its events, if it is large */
export function collectWhole(collector: Collector, { revision, changes }: ApplyResult): boolean {
  const bytesMax = collector.bytes + limits.watchPieceBytes;
  for (const { version, previous } of changes) {
    if (collector.bytes >= bytesMax) {
      collector.drop(revision);
      return false;
    }
    collector.add(version, previous);
  }
  return true;
}

/**
 * Collects a slice of history: whole revisions, and none from a large one on.
 * @returns the last revision of the slice, which is before `from` if that one is large; null if the
 *   slice ends with the history
 */
export function collectPast(
  collector: Collector,
  reader: EventReader,
  from: number,
): number | null {
  let revision = 0;
  /** Changes that no watcher wants take time too. */
  let skippedBytes = 0;
  let bytesBefore = 0;
  for (const version of reader.versionsFrom({ revision: from, sub: 0 })) {
    const bytes = collector.bytes + skippedBytes;
    if (version.modRevision !== revision) {
      const isFull =
        version.modRevision - from >= limits.watchReplayRevisionsMax ||
        bytes >= limits.watchReplayBytesMax ||
        collector.count > limits.watchReplayEventsMax;
      if (isFull && revision > 0) return revision;
      revision = version.modRevision;
      bytesBefore = bytes;
    } else if (bytes - bytesBefore >= limits.watchPieceBytes) {
      collector.drop(revision);
      return revision - 1;
    }
    const { count } = collector;
    collector.add(version);
    if (collector.count === count) skippedBytes += limits.watchEventBytes + version.payloadBytes;
  }
  return null;
}
