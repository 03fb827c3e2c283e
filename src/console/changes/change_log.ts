import { signal } from '@preact/signals';
import type { ReadHistory } from '../../browse/history_page.ts';
import { type ListedChange, listOf } from './listed_change.ts';

/** Changes beyond the selected one and the visible ones that are read ahead. */
const AHEAD = 50;
/** A list has no more changes. The slider leads to all others. */
export const KEPT_MAX = 10_000;
/** After longer absence the list begins anew instead of reading everything since then. */
const PAGES_BETWEEN_MAX = 5;
/** Changes that arrive without a pause are read together. */
const PAUSE_MS = 200;

/** The right end of the slider, which moves on with each change. */
export const NOW = Number.POSITIVE_INFINITY;

/**
 * The changes of some keys around a revision that the user looks at. It keeps a part of the history
 * without gaps, which grows at both ends as the user needs it, and follows new changes while it
 * includes the newest one.
 */
export class ChangeLog {
  /** Newest first. */
  readonly changes: ListedChange[] = [];
  /** The current revision of the cluster; 0: not known yet. */
  now = 0;
  /** The history begins here, after a compaction; 0: nothing was compacted. */
  compactRevision = 0;
  /** Changes inserted above others, less those removed there: keeps a scrolled list in place. */
  shift = 0;
  /** Rises with every change of the other fields. */
  readonly version = signal(0);
  /** All changes from `#older + 1` to `#newest` are known. */
  #newest = 0;
  /** Older changes continue here; 0: there are none. */
  #older = 0;
  #isLive = false;
  #revision = NOW;
  #rowsWanted = AHEAD;
  #reading: AbortSignal | null = null;

  /** Whether the list includes the newest change. */
  get isLive(): boolean {
    return this.#isLive;
  }

  /** Whether the list includes the oldest change. */
  get isComplete(): boolean {
    return this.#older === 0 && this.#newest > 0;
  }

  /** The last change up to a revision; -1: it is not read, or there is none. */
  indexAt(revision: number): number {
    if (revision > this.#newest && !this.#isLive) return -1;
    let low = 0;
    let high = this.changes.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.changes[middle]?.revision ?? 0) > revision) low = middle + 1;
      else high = middle;
    }
    return low < this.changes.length ? low : -1;
  }

  /** Whether the last change up to a revision is known, or that there is none. */
  isKnownAt(revision: number): boolean {
    const isInside = revision <= this.#newest || (this.#isLive && this.#newest > 0);
    return isInside && (this.indexAt(revision) >= 0 || this.#older === 0);
  }

  /**
   * The revision that is some changes older, or newer if the number is negative. The newest change
   * is `NOW`. @returns null if there is none, or it is not read yet
   */
  step(from: number, count: number): number | null {
    if (!this.isKnownAt(from)) return null;
    const { changes } = this;
    const newest = this.#isLive ? (changes[0]?.revision ?? 0) : NOW;
    const start = Math.min(from, newest);
    let revision = start;
    for (let steps = Math.abs(count); steps > 0; steps--) {
      const at = this.indexAt(count > 0 ? revision - 1 : revision);
      const next = count > 0 ? at : (at < 0 ? changes.length : at) - 1;
      revision = changes[next]?.revision ?? revision;
    }
    if (revision !== start) return revision === newest ? NOW : revision;
    return count < 0 && from !== NOW && this.#isLive ? NOW : null;
  }

  /** What the user looks at: `fill` reads what belongs to it. */
  want(revision: number, rows = AHEAD): void {
    this.#revision = revision;
    this.#rowsWanted = rows + AHEAD;
  }

  /** The cluster has reached this revision. */
  advance(revision: number): void {
    this.now = Math.max(this.now, revision);
    this.version.value++;
  }

  /** Reads until everything that the user looks at is there. One call at a time does the work. */
  async fill(read: ReadHistory, signal: AbortSignal): Promise<void> {
    if (this.now === 0 || (this.#reading !== null && !this.#reading.aborted)) return;
    this.#reading = signal;
    try {
      for (let step = this.#next(); step !== null && !signal.aborted; step = this.#next()) {
        await step.call(this, read, signal);
        this.version.value++;
      }
    } finally {
      if (this.#reading === signal) this.#reading = null;
    }
  }

  #next(): ((read: ReadHistory, signal: AbortSignal) => Promise<void>) | null {
    const revision = Math.min(this.#revision, this.now);
    const isBelow = revision <= this.#older && this.#newest > 0;
    if (this.#newest === 0 || isBelow || (revision > this.#newest && !this.#isLive)) {
      return this.#begin;
    }
    const at = this.#place;
    if (this.#newest < this.now && (this.#isLive || at < AHEAD)) return this.#readNewer;
    const rows = Math.max(at + AHEAD, Math.min(this.#rowsWanted, KEPT_MAX));
    if (this.#older > 0 && this.changes.length < rows) return this.#readOlder;
    return null;
  }

  /** The place of the selected change, or the end if it is older than the list. */
  get #place(): number {
    const at = this.indexAt(this.#revision);
    return at < 0 ? this.changes.length : at;
  }

  /** Begins a list at the revision that the user looks at. */
  async #begin(read: ReadHistory, signal: AbortSignal): Promise<void> {
    const { now } = this;
    const maxRevision = Math.min(this.#revision, now);
    const page = await read({ minRevision: 0, maxRevision }, signal);
    if (signal.aborted) return;
    this.changes.splice(0, this.changes.length, ...listOf(page.changes));
    this.shift = 0;
    this.#newest = maxRevision;
    this.#older = page.nextRevision;
    this.#isLive = maxRevision === now;
    this.#rowsWanted = AHEAD;
    this.compactRevision = page.compactRevision;
  }

  async #readOlder(read: ReadHistory, signal: AbortSignal): Promise<void> {
    const page = await read({ minRevision: 0, maxRevision: this.#older }, signal);
    if (signal.aborted) return;
    this.changes.push(...listOf(page.changes));
    this.#older = page.nextRevision;
    this.compactRevision = page.compactRevision;
    this.#dropNewest();
  }

  async #readNewer(read: ReadHistory, signal: AbortSignal): Promise<void> {
    const { now } = this;
    const minRevision = this.#newest + 1;
    const to = this.#isLive ? now : Math.min(now, this.#newest + this.#span());
    const found: ListedChange[] = [];
    let next = to;
    for (let pages = 0; next >= minRevision; pages++) {
      if (pages === PAGES_BETWEEN_MAX && this.#isLive) {
        this.#newest = 0;
        return;
      }
      const page = await read({ minRevision, maxRevision: next }, signal);
      if (signal.aborted) return;
      found.push(...listOf(page.changes));
      next = page.nextRevision;
    }
    this.changes.unshift(...found);
    this.shift += found.length;
    this.#newest = to;
    this.#isLive = to === now;
    this.#dropOldest();
    if (this.#isLive) await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }

  /** As many revisions as will have about a hundred changes, if they are as dense as the known. */
  #span(): number {
    const last = this.changes.at(-1)?.revision ?? this.#older;
    const density = (this.#newest - last + 1) / Math.max(1, this.changes.length);
    return Math.max(100, Math.ceil(density * 100));
  }

  /** Makes room, but keeps what is around the selected change. */
  #dropNewest(): void {
    const { changes } = this;
    let count = Math.min(changes.length - KEPT_MAX, this.#place - 2 * AHEAD);
    while (count > 0 && changes[count]?.revision === changes[count - 1]?.revision) count--;
    if (count <= 0) return;
    changes.splice(0, count);
    this.shift -= count;
    this.#newest = changes[0]?.revision ?? 0;
    this.#isLive = false;
  }

  #dropOldest(): void {
    const { changes } = this;
    let from = Math.max(KEPT_MAX, this.#place + 2 * AHEAD);
    while (changes[from]?.revision === changes[from - 1]?.revision && from < changes.length) from++;
    if (from >= changes.length) return;
    this.#older = changes[from]?.revision ?? 0;
    changes.splice(from);
  }
}
