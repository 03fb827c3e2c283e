import { IntervalTree } from './interval_tree.ts';

/** A watched key or range, as strings (see {@link mapKey}). */
export interface Watched {
  readonly key: string;
  /** Null for a single key. */
  readonly end: string | null;
}

/** Finds the watchers of a key: by hash for single keys, by an interval tree for ranges. */
export class WatcherGroup<W extends Watched> {
  readonly #keys = new Map<string, Set<W>>();
  readonly #ranges = new IntervalTree<W>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  add(watcher: W): void {
    this.#size++;
    const { key, end } = watcher;
    if (end !== null) return this.#ranges.add(key, end, watcher);
    const watchers = this.#keys.get(key);
    if (watchers === undefined) this.#keys.set(key, new Set([watcher]));
    else watchers.add(watcher);
  }

  /** Removes a watcher that was added before. */
  delete(watcher: W): void {
    this.#size--;
    const { key, end } = watcher;
    if (end !== null) return this.#ranges.delete(key, end, watcher);
    const watchers = this.#keys.get(key);
    watchers?.delete(watcher);
    if (watchers?.size === 0) this.#keys.delete(key);
  }

  covers(key: string): boolean {
    if (this.#size === 0) return false;
    let isCovered = false;
    this.visit(key, () => {
      isCovered = true;
    });
    return isCovered;
  }

  /** Visits the watchers of a key. The callback must not add or delete any. */
  visit(key: string, visitor: (watcher: W) => void): void {
    const watchers = this.#keys.get(key);
    if (watchers !== undefined) for (const watcher of watchers) visitor(watcher);
    this.#ranges.visit(key, visitor);
  }
}
