import { assert, must } from '../../../shared/lib/assert.ts';
import { EMPTY_BYTES } from '../../../shared/lib/bytes.ts';
import { prefixRange } from '../mvcc/key_range.ts';
import type { BufferedTable } from '../store/buffered_table.ts';
import { ancestorsOf, KEYS_ROOT } from './node_path.ts';
import {
  EXPIRATIONS_PREFIX,
  expirationKey,
  levelPrefix,
  nodeKey,
  ofExpirationKey,
  pathOfNodeKey,
} from './node_rows.ts';
import { decodeStoredNode, encodeStoredNode, type StoredNode } from './stored_node.ts';

/** The root of the clients' keys, which always exists and never changes. */
const ROOT: StoredNode = { value: null, createdIndex: 0, modifiedIndex: 0, expirationMs: 0 };

/** The result of following a path. */
export type Found =
  | { readonly kind: 'node'; readonly node: StoredNode }
  /** The first part of the path that does not exist. */
  | { readonly kind: 'missing'; readonly path: string }
  /** A file in place of a parent directory. */
  | { readonly kind: 'file'; readonly path: string };

/**
 * The files and directories, in rows. The parents of a node always exist and are directories, so
 * one read finds a node. Only for a missing one are its parents read.
 */
export class Tree {
  readonly #table: BufferedTable<Uint8Array>;

  constructor(table: BufferedTable<Uint8Array>) {
    this.#table = table;
  }

  get(path: string): StoredNode | null {
    if (path === KEYS_ROOT) return ROOT;
    const row = this.#table.get(nodeKey(path));
    return row === null ? null : decodeStoredNode(row);
  }

  find(path: string): Found {
    const node = this.get(path);
    if (node !== null) return { kind: 'node', node };
    for (const ancestor of ancestorsOf(path)) {
      const above = this.get(ancestor);
      if (above === null) return { kind: 'missing', path: ancestor };
      if (above.value !== null) return { kind: 'file', path: ancestor };
    }
    return { kind: 'missing', path };
  }

  /** The direct children of the directory, by path. */
  *children(directory: string): Generator<readonly [path: string, node: StoredNode]> {
    for (const { key, value } of this.#table.entries(prefixRange(levelPrefix(directory, 1)))) {
      yield [pathOfNodeKey(key), decodeStoredNode(value)];
    }
  }

  isEmpty(directory: string): boolean {
    return this.#table.keys(prefixRange(levelPrefix(directory, 1)), 1).next().done === true;
  }

  set(path: string, node: StoredNode): void {
    assert(path !== KEYS_ROOT, 'the root of the keys is changed');
    const before = this.get(path);
    if (before !== null) this.#forgetExpiration(path, before);
    this.#table.set(nodeKey(path), encodeStoredNode(node), before === null ? null : EMPTY_BYTES);
    if (node.expirationMs === 0) return;
    this.#table.set(expirationKey(node.expirationMs, path), EMPTY_BYTES, null);
  }

  /**
   * Removes the node and everything below it. @returns the removed paths; null if there are more
   * than `nodesMax`, and nothing was changed
   */
  remove(path: string, nodesMax: number): string[] | null {
    const paths = [path];
    const node = must(this.get(path), 'what is removed is there');
    if (node.value === null) {
      for (let levels = 1; this.#listLevel(path, levels, paths, nodesMax); levels++);
    }
    if (paths.length > nodesMax) return null;
    for (const each of paths) this.#removeOne(each);
    return paths;
  }

  /** Removes `nodesMax` nodes below a directory that has more, children before their parents. */
  prune(directory: string, nodesMax: number): number {
    const inside: string[] = [];
    for (const [path] of this.children(directory)) {
      if (inside.push(path) >= nodesMax) break;
    }
    let count = 0;
    for (const path of inside) {
      count += this.prune(path, nodesMax - count);
      if (count >= nodesMax) break;
      this.#removeOne(path);
      count++;
    }
    return count;
  }

  /** The node with the earliest expiration, which may have passed; null if no node has one. */
  earliestExpiration(): { readonly expirationMs: number; readonly path: string } | null {
    for (const { key } of this.#table.entries(prefixRange(EXPIRATIONS_PREFIX), 1)) {
      return ofExpirationKey(key);
    }
    return null;
  }

  /** The nodes that have expired, up to the first directory, which may be large. */
  countExpired(nowMs: number, countMax: number): number {
    let count = 0;
    for (const key of this.#table.keys(prefixRange(EXPIRATIONS_PREFIX), 2)) {
      const { expirationMs, path } = ofExpirationKey(key);
      if (expirationMs > nowMs || ++count === countMax) break;
      if (this.get(path)?.value === null && !this.isEmpty(path)) break;
    }
    return count;
  }

  /** Adds the paths of one level. @returns whether to read the next level */
  #listLevel(directory: string, levels: number, paths: string[], nodesMax: number): boolean {
    const before = paths.length;
    for (const { key } of this.#table.entries(prefixRange(levelPrefix(directory, levels)))) {
      if (paths.push(pathOfNodeKey(key)) > nodesMax) return false;
    }
    return paths.length > before;
  }

  #removeOne(path: string): void {
    this.#forgetExpiration(path, must(this.get(path), 'what is removed is there'));
    this.#table.set(nodeKey(path), null, EMPTY_BYTES);
  }

  #forgetExpiration(path: string, { expirationMs }: StoredNode): void {
    if (expirationMs === 0) return;
    this.#table.set(expirationKey(expirationMs, path), null, EMPTY_BYTES);
  }
}
