import type { Subscription } from '../../shared/api/feed.ts';
import { BinaryReader, BinaryWriter } from '../../shared/lib/binary.ts';
import { equalBytes, ownBytes, utf8 } from '../../shared/lib/bytes.ts';
import { ALL_KEYS } from './mvcc/key_range.ts';
import { BufferedTable } from './store/buffered_table.ts';
import type { RowCodec } from './store/row_codec.ts';
import type { TableStore } from './store/table_store.ts';
import type { UndoLog } from './store/undo_log.ts';

const CODEC: RowCodec<Subscription> = {
  write: writeSubscription,
  decode: (_key, row) => readSubscription(new BinaryReader(row)),
  sizeOf: ({ prefixes }) => 128 * (1 + prefixes.length),
};

export type SubscriptionReader = Pick<Subscriptions, 'get' | 'open'>;

/**
 * The subscriptions of replicas, at most one for each location. One that has ended keeps its row,
 * so that a late request cannot bring it back.
 */
export class Subscriptions {
  readonly table: BufferedTable<Subscription>;

  constructor(store: TableStore, undoLog: UndoLog) {
    this.table = new BufferedTable(store, 'subscription', CODEC, undoLog);
  }

  get open(): Subscription[] {
    return [...this.table.scan(ALL_KEYS)].filter(({ prefixes }) => prefixes.length > 0);
  }

  get(replica: string): Subscription | null {
    return this.table.get(utf8(replica));
  }

  record({ replica, number, prefixes }: Subscription): void {
    const before = this.get(replica);
    const subscription = { replica, number, prefixes: prefixes.map(ownBytes) };
    if (replaces(subscription, before)) this.table.set(utf8(replica), subscription, before);
  }

  clear(): void {
    for (const each of [...this.table.scan(ALL_KEYS)])
      this.table.set(utf8(each.replica), null, each);
  }
}

/** A subscription replaces one with a lower number. Its end has the same number as it had. */
export function replaces(next: Subscription, kept: Subscription | null): boolean {
  if (kept === null || next.number > kept.number) return true;
  return next.number === kept.number && next.prefixes.length === 0 && kept.prefixes.length > 0;
}

export function isSameSubscription(a: Subscription, b: Subscription): boolean {
  return equalBytes(encodeSubscriptions([a]), encodeSubscriptions([b]));
}

export function encodeSubscriptions(subscriptions: readonly Subscription[]): Uint8Array {
  const writer = new BinaryWriter(256);
  for (const subscription of subscriptions) writeSubscription(writer, subscription);
  return writer.finish();
}

export function decodeSubscriptions(row: Uint8Array | null): Subscription[] {
  const subscriptions: Subscription[] = [];
  const reader = row && new BinaryReader(row);
  while (reader && !reader.done) subscriptions.push(readSubscription(reader));
  return subscriptions;
}

function writeSubscription(
  writer: BinaryWriter,
  { replica, number, prefixes }: Subscription,
): void {
  writer.text(replica).varint(number).varint(prefixes.length);
  for (const prefix of prefixes) writer.bytes(prefix);
}

function readSubscription(reader: BinaryReader): Subscription {
  const [replica, number, length] = [reader.text(), reader.varint(), reader.varint()];
  return { replica, number, prefixes: Array.from({ length }, () => ownBytes(reader.bytes())) };
}
