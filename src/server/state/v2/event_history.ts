import { V2_ACTIONS, type V2Event, type V2Node } from '../../../shared/api/v2/v2_event.ts';
import { limits } from '../../../shared/config.ts';
import { assert, must } from '../../../shared/lib/assert.ts';
import { BinaryReader, BinaryWriter } from '../../../shared/lib/binary.ts';
import { EMPTY_BYTES } from '../../../shared/lib/bytes.ts';
import type { BufferedTable } from '../store/buffered_table.ts';
import type { TableStore } from '../store/table_store.ts';
import { eventKey, INDEX_KEY } from './node_rows.ts';

/** The index of an empty store. As in etcd after its first start, the first write gets index 4. */
export const FIRST_INDEX = 3;

/** An event in the history. Its keys are paths of the complete tree. */
export interface PastEvent extends V2Event {
  readonly index: number;
  /** A refresh of a TTL, which watchers do not receive. */
  readonly isRefresh: boolean;
}

/**
 * The index of the store and its latest events. The events are a ring of rows, one for each index,
 * so a new event replaces the row of the oldest.
 */
export class History {
  readonly #table: BufferedTable<Uint8Array>;

  constructor(table: BufferedTable<Uint8Array>) {
    this.#table = table;
  }

  /** The index of the newest event. */
  get index(): number {
    return this.#totals.index;
  }

  /** The index of the oldest event in the history. */
  get firstIndex(): number {
    return Math.max(1, this.index - limits.v2HistoryEvents + 1);
  }

  /** The event at an index of the history, or null if the store began after that index. */
  at(index: number): PastEvent | null {
    assert(index >= this.firstIndex && index <= this.index, `no history at ${index}`);
    const slot = index % limits.v2HistoryEvents;
    const row = this.#table.get(eventKey(slot, 0));
    if (row === null) return null;
    const event = decodeEvent(row, () => this.#table.get(eventKey(slot, 1)));
    return event.index === index ? event : null;
  }

  /** Adds the next event. @returns its row, which is the same on all members */
  add(event: PastEvent): Uint8Array {
    const { index, twoRows } = this.#totals;
    assert(event.index === index + 1, `event ${event.index} after ${index}`);
    const slot = event.index % limits.v2HistoryEvents;
    const node = encodeEvent(event);
    const before = event.prevNode === null ? null : encodeNode(event.prevNode);
    const isSplit = before !== null && node.length + before.length > limits.v2EventRowBytes;
    const wasSplit = twoRows > 0 && this.#table.get(eventKey(slot, 1)) !== null;
    const row = isSplit || before === null ? node : join(node, before);
    this.#set(eventKey(slot, 0), row);
    if (isSplit) this.#set(eventKey(slot, 1), before);
    else if (wasSplit) this.#table.set(eventKey(slot, 1), null, EMPTY_BYTES);
    const split = twoRows + (isSplit ? 1 : 0) - (wasSplit ? 1 : 0);
    this.#set(INDEX_KEY, new BinaryWriter(12).varint(event.index).varint(split).finish());
    return row;
  }

  /** @property twoRows the number of events whose previous node has a row of its own */
  get #totals(): { readonly index: number; readonly twoRows: number } {
    const row = this.#table.get(INDEX_KEY);
    if (row === null) return { index: FIRST_INDEX, twoRows: 0 };
    const reader = new BinaryReader(row);
    return { index: reader.varint(), twoRows: reader.varint() };
  }

  #set(key: Uint8Array, row: Uint8Array): void {
    this.#table.set(key, row, this.#table.get(key));
  }
}

/**
 * Raises the index of a store that is not in use by this number and the length of the history. A
 * client that waits from an older index then learns that those events were cleared.
 */
export function raiseIndex(store: TableStore, by: number): void {
  const row = store.get('v2', INDEX_KEY);
  if (row === null) return;
  const reader = new BinaryReader(row);
  const [index, twoRows] = [reader.varint(), reader.varint()];
  const value = new BinaryWriter(12)
    .varint(index + by + limits.v2HistoryEvents)
    .varint(twoRows)
    .finish();
  store.put('v2', [{ key: INDEX_KEY, value }]);
}

const FLAGS = { refresh: 1, before: 2 } as const;

function encodeEvent({ action, node, prevNode, index, isRefresh }: PastEvent): Uint8Array {
  const flags = (isRefresh ? FLAGS.refresh : 0) | (prevNode === null ? 0 : FLAGS.before);
  return new BinaryWriter(64 + (node.value?.length ?? 0))
    .varint(index)
    .varint(V2_ACTIONS.indexOf(action))
    .varint(flags)
    .bytes(encodeNode(node))
    .finish();
}

function join(node: Uint8Array, before: Uint8Array): Uint8Array {
  const row = new Uint8Array(node.length + before.length);
  row.set(node);
  row.set(before, node.length);
  return row;
}

/** @param other reads the second row, if the first lacks the previous node */
function decodeEvent(row: Uint8Array, other: () => Uint8Array | null): PastEvent {
  const reader = new BinaryReader(row);
  const index = reader.varint();
  const action = must(V2_ACTIONS[reader.varint()], 'an event has an action');
  const flags = reader.varint();
  const node = decodeNode(reader.bytes());
  const rest = reader.done ? null : row.subarray(reader.offset);
  const hasBefore = (flags & FLAGS.before) !== 0;
  const prevNode = hasBefore ? decodeNode(must(rest ?? other(), 'a row is missing')) : null;
  return { index, action, node, prevNode, isRefresh: (flags & FLAGS.refresh) !== 0 };
}

function encodeNode(node: V2Node): Uint8Array {
  const writer = new BinaryWriter(48 + node.key.length + (node.value?.length ?? 0))
    .text(node.key)
    .varint((node.dir ? 1 : 0) | (node.value === null ? 0 : 2))
    .varint(node.expirationMs)
    .int64(BigInt(node.ttlSeconds))
    .varint(node.modifiedIndex)
    .varint(node.createdIndex);
  if (node.value !== null) writer.text(node.value);
  return writer.finish();
}

function decodeNode(row: Uint8Array): V2Node {
  const reader = new BinaryReader(row);
  const key = reader.text();
  const flags = reader.varint();
  return {
    key,
    dir: (flags & 1) !== 0,
    expirationMs: reader.varint(),
    ttlSeconds: Number(reader.int64()),
    modifiedIndex: reader.varint(),
    createdIndex: reader.varint(),
    value: (flags & 2) !== 0 ? reader.text() : null,
    nodes: [],
  };
}
