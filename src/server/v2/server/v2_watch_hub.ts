import { V2Error } from '../../../shared/api/v2/v2_error.ts';
import type { PastEvent } from '../../state/v2/event_history.ts';
import { isHiddenFrom } from '../../state/v2/node_path.ts';
import type { V2Change, V2Reader } from '../../state/v2/v2_store.ts';

/** The events that a client waits for. */
export interface V2WatchSpec {
  /** A path of the complete tree. */
  readonly path: string;
  /** Whether to watch everything below the path too. */
  readonly recursive: boolean;
  /** Whether to continue after the first event. */
  readonly stream: boolean;
  /** The first index to watch; 0 for the next event. */
  readonly fromIndex: number;
}

export interface V2Listener {
  event(event: PastEvent): void;
  /** The history no longer holds the next events, so the watch has ended. */
  lost(): void;
}

interface Watcher extends V2WatchSpec {
  readonly listener: V2Listener;
  /** The lowest index that the watcher has not seen. */
  next: number;
  open: boolean;
}

export interface V2HubOptions {
  /** Called each time, because a snapshot replaces the state machine. */
  readonly source: () => Pick<V2Reader, 'index' | 'eventAfter'>;
  /** Calls back at the end of the current event. */
  readonly soon: (callback: () => void) => void;
  readonly onAdded?: () => void;
}

/**
 * The watchers of the v2 tree at one member, with etcd's rules: a watcher receives the events of
 * its path; a recursive one also those of everything below it that is not hidden. When a directory
 * is deleted, the watchers of the nodes in it receive the event of the directory.
 */
export class V2Hub {
  readonly #options: V2HubOptions;
  readonly #watchers = new Map<string, Set<Watcher>>();
  /** Changes that were applied and are not distributed yet. */
  #changes: V2Change[] = [];
  /** All watchers have received the events up to this index. */
  #index: number;
  #count = 0;

  constructor(options: V2HubOptions) {
    this.#options = options;
    this.#index = options.source().index;
  }

  get count(): number {
    return this.#count;
  }

  /**
   * Sends past events at once and further ones as they are applied, until the returned function is
   * called. @throws V2Error when the history no longer holds the past events
   */
  watch(spec: V2WatchSpec, listener: V2Listener): () => void {
    const { index } = this.#options.source();
    const next = spec.fromIndex === 0 ? index + 1 : spec.fromIndex;
    const watcher: Watcher = { ...spec, listener, next, open: true };
    this.#replay(watcher);
    if (watcher.open) this.#add(watcher);
    this.#options.onAdded?.();
    return () => this.#remove(watcher);
  }

  /** Call it for the changes of each applied command, in order. */
  applied(changes: readonly V2Change[]): void {
    if (this.#count === 0 && this.#changes.length === 0) {
      this.#index = changes.at(-1)?.event.index ?? this.#index;
      return;
    }
    if (this.#changes.length === 0) this.#options.soon(() => this.#distribute());
    this.#changes.push(...changes);
  }

  /** A snapshot has replaced the state. Watchers read the events they missed from its history. */
  restored(): void {
    this.#changes = [];
    for (const watchers of [...this.#watchers.values()]) {
      for (const watcher of [...watchers]) {
        watcher.next = Math.max(watcher.next, this.#index + 1);
        this.#catchUp(watcher);
      }
    }
    this.#index = this.#options.source().index;
  }

  #catchUp(watcher: Watcher): void {
    try {
      this.#replay(watcher);
    } catch (error) {
      if (!(error instanceof V2Error)) throw error;
      this.#remove(watcher);
      watcher.listener.lost();
    }
  }

  #replay(watcher: Watcher): void {
    const source = this.#options.source();
    while (watcher.open && watcher.next <= source.index) {
      const event = source.eventAfter(watcher.path, watcher.recursive, watcher.next);
      if (event === null) return;
      this.#tell(watcher, event);
    }
  }

  #distribute(): void {
    const changes = this.#changes;
    this.#changes = [];
    for (const { event, removed } of changes) {
      this.#index = event.index;
      if (!event.isRefresh) this.#notify(event, removed);
    }
  }

  #notify(event: PastEvent, removed: readonly string[]): void {
    const { key } = event.node;
    for (let at = key.indexOf('/', 1); at >= 0; at = key.indexOf('/', at + 1)) {
      const path = key.slice(0, at);
      if (isHiddenFrom(path, key)) continue;
      for (const watcher of this.#at(path)) if (watcher.recursive) this.#tell(watcher, event);
    }
    for (const watcher of this.#at(key)) this.#tell(watcher, event);
    for (const path of removed) {
      if (path === key) continue;
      for (const watcher of this.#at(path)) this.#tell(watcher, event);
    }
  }

  #tell(watcher: Watcher, event: PastEvent): void {
    if (!watcher.open || event.index < watcher.next) return;
    watcher.next = event.index + 1;
    if (!watcher.stream) this.#remove(watcher);
    watcher.listener.event(event);
  }

  /** Returns a copy, because a listener may end watches. */
  #at(path: string): Watcher[] {
    const watchers = this.#watchers.get(path);
    return watchers === undefined ? [] : [...watchers];
  }

  #add(watcher: Watcher): void {
    const others = this.#watchers.get(watcher.path);
    if (others) others.add(watcher);
    else this.#watchers.set(watcher.path, new Set([watcher]));
    this.#count++;
  }

  #remove(watcher: Watcher): void {
    watcher.open = false;
    const watchers = this.#watchers.get(watcher.path);
    if (!watchers?.delete(watcher)) return;
    this.#count--;
    if (watchers.size === 0) this.#watchers.delete(watcher.path);
  }
}
