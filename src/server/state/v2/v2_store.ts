import { V2Error, type V2ErrorCode } from '../../../shared/api/v2/v2_error.ts';
import type { V2Action, V2Event, V2Node } from '../../../shared/api/v2/v2_event.ts';
import { limits } from '../../../shared/config.ts';
import { crc32c } from '../../../shared/lib/crc32c.ts';
import { BufferedTable } from '../store/buffered_table.ts';
import { cacheWithin } from '../store/generational_cache.ts';
import { BYTES_CODEC } from '../store/row_codec.ts';
import type { TableStore } from '../store/table_store.ts';
import type { UndoLog } from '../store/undo_log.ts';
import { History, type PastEvent } from './event_history.ts';
import { isHiddenName, KEYS_ROOT } from './node_path.ts';
import { Tree } from './node_tree.ts';
import { type StoredNode, shown } from './stored_node.ts';

/** An event with the paths whose watchers it concerns. */
export interface V2Change {
  readonly event: PastEvent;
  /** All paths that the event removed. */
  readonly removed: readonly string[];
}

/** The changes that one command has made to the tree. */
export interface V2Changes {
  readonly changes: readonly V2Change[];
  /** A checksum over the changes, which is the same on all members. */
  readonly digest: number;
}

/** Read-only access to the tree and its history. */
export interface V2Reader {
  /** The index of the newest event. */
  readonly index: number;
  /** The earliest expiration, which may have passed; null if no node has one. */
  readonly nextExpirationMs: number | null;
  readonly tree: Pick<Tree, 'countExpired'>;
  /** The node and its children, without hidden names. @throws V2Error */
  get(path: string, recursive: boolean, nowMs: number): V2Event;
  /** The value of a file; null if there is no such file. */
  file(path: string): string | null;
  /** The sorted names in a directory; empty if there is no such directory. */
  names(directory: string): string[];
  /**
   * The first event from that index on that concerns a watcher of the path, or null.
   * @throws V2Error when the history no longer reaches back to the index
   */
  eventAfter(path: string, recursive: boolean, fromIndex: number): PastEvent | null;
}

/**
 * etcd's v2 store: a tree of files and directories, an index that counts the changes, and the last
 * thousand events. The commands are in node_commands.ts and v2_user_commands.ts.
 */
export class V2Store implements V2Reader {
  readonly table: BufferedTable<Uint8Array>;
  readonly tree: Tree;
  readonly #history: History;
  #changes: V2Change[] = [];
  #digest = 0;

  constructor(store: TableStore, undoLog: UndoLog, cacheBytes: number) {
    this.table = new BufferedTable(store, 'v2', BYTES_CODEC, undoLog, cacheWithin(cacheBytes));
    this.tree = new Tree(this.table);
    this.#history = new History(this.table);
  }

  get index(): number {
    return this.#history.index;
  }

  get nextExpirationMs(): number | null {
    return this.tree.earliestExpiration()?.expirationMs ?? null;
  }

  /** An error with the current index. */
  error(errorCode: V2ErrorCode, reason: string): V2Error {
    return new V2Error(errorCode, withoutRoot(reason), this.index);
  }

  /** The node at the path. @throws V2Error */
  find(path: string): StoredNode {
    const found = this.tree.find(path);
    if (found.kind === 'node') return found.node;
    throw this.error(found.kind === 'file' ? 104 : 100, found.path);
  }

  get(path: string, recursive: boolean, nowMs: number): V2Event {
    const node = this.find(path);
    const budget = { bytes: limits.v2ListingBytesMax };
    const nodes = node.value === null ? this.#list(path, recursive, nowMs, budget) : [];
    return { action: 'get', node: { ...shown(path, node, nowMs), nodes }, prevNode: null };
  }

  file(path: string): string | null {
    return this.tree.get(path)?.value ?? null;
  }

  names(directory: string): string[] {
    return [...this.tree.children(directory)].map(([path]) => path.slice(directory.length + 1));
  }

  eventAfter(path: string, recursive: boolean, fromIndex: number): PastEvent | null {
    const { firstIndex, index: lastIndex } = this.#history;
    if (fromIndex < firstIndex) {
      const asked = `the requested history has been cleared [${firstIndex}/${fromIndex}]`;
      throw this.error(401, asked);
    }
    for (let index = fromIndex; index <= lastIndex; index++) {
      const event = this.#history.at(index);
      if (event !== null && concerns(event, path, recursive)) return event;
    }
    return null;
  }

  /** Adds an event to the history under the next index. */
  record(event: V2Event, options: { isRefresh?: boolean; removed?: readonly string[] } = {}): void {
    const { isRefresh = false, removed = [] } = options;
    const past = { ...event, index: this.index + 1, isRefresh };
    this.#digest = crc32c(this.#history.add(past), this.#digest);
    this.#changes.push({ event: past, removed });
  }

  /** Records a change that no client may see, without values and without the previous node. */
  recordHidden(action: V2Action, path: string, dir: boolean): void {
    const modifiedIndex = this.index + 1;
    const times = { expirationMs: 0, ttlSeconds: 0, modifiedIndex, createdIndex: modifiedIndex };
    const node: V2Node = { key: path, value: null, dir, nodes: [], ...times };
    this.record({ action, node, prevNode: null });
  }

  /** Returns the changes since the last commit; null if there are none, as for any v3 command. */
  commit(): V2Changes | null {
    if (this.#changes.length === 0) return null;
    const changes = { changes: this.#changes, digest: this.#digest };
    this.rollback();
    return changes;
  }

  rollback(): void {
    if (this.#changes.length > 0) this.#changes = [];
    this.#digest = 0;
  }

  flush(): void {
    this.table.flush();
  }

  #list(directory: string, recursive: boolean, nowMs: number, budget: { bytes: number }): V2Node[] {
    const nodes: V2Node[] = [];
    for (const [path, node] of this.tree.children(directory)) {
      if (isHiddenName(path)) continue;
      budget.bytes -= 128 + path.length + (node.value?.length ?? 0);
      if (budget.bytes < 0) throw this.error(209, 'the listing is too large: list its parts');
      const isDeep = recursive && node.value === null;
      const inside = isDeep ? this.#list(path, recursive, nowMs, budget) : [];
      nodes.push({ ...shown(path, node, nowMs), nodes: inside });
    }
    return nodes;
  }
}

/** Whether a past event concerns a watcher of the path. */
export function concerns(event: PastEvent, path: string, recursive: boolean): boolean {
  if (event.isRefresh) return false;
  const { key } = event.node;
  if (key === path) return true;
  if (recursive && key.startsWith(`${path}/`)) return !key.slice(path.length).includes('/_');
  const goes = event.action === 'delete' || event.action === 'expire';
  return goes && event.prevNode?.dir === true && path.startsWith(`${key}/`);
}

/** The path as clients see it. Their keys begin below a root that etcd never shows. */
function withoutRoot(path: string): string {
  if (path === KEYS_ROOT) return '';
  return path.startsWith(`${KEYS_ROOT}/`) ? path.slice(KEYS_ROOT.length) : path;
}
