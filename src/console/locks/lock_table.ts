import { signal } from '@preact/signals';
import { keysWith, keyValueOf } from '../../browse/keys.ts';
import { Code, type Etcd, EtcdError, EtcdWatchCompactedError } from '../../client/index.ts';
import { concatBytes, EMPTY_BYTES, utf8 } from '../../shared/lib/bytes.ts';
import { lockNameOf } from '../../shared/records/record.ts';
import { noteHeader, problemOf } from '../connection.ts';
import { LeaseBook } from './lease_book.ts';

/** A cluster can have 200,000 leases, and the time of each is a request. */
const LEASES_AT_ONCE = 500;
const REQUESTS_AT_ONCE = 50;
/** etcd allows 128 operations in a transaction. */
const KEYS_AT_ONCE = 100;
const QUEUE_MAX = 200;
/** New leases are read together, so that a busy lock does not cause a request for each holder. */
const NEW_LEASES_AFTER_MS = 1_000;

/** The locks, elections and leases of the cluster: found by the leases, then kept by a watch. */
export class LockTable {
  /** `denied`: the user may not list leases. */
  readonly state = signal<'reading' | 'read' | 'denied'>('reading');
  readonly problem = signal<string | null>(null);
  #book = new LeaseBook();
  /** Rises with every change of the book. */
  readonly #version = signal(0);
  /** Leases that the user has not asked for yet. */
  #rest: bigint[] = [];
  #readCount = LEASES_AT_ONCE;
  #isTimerSet = false;
  /** The leases whose time is being read. The list and a pane may show the same one. */
  readonly #timing = new Set<bigint>();

  /** What was read. A component that uses it is drawn again when it changes. */
  get book(): LeaseBook {
    void this.#version.value;
    return this.#book;
  }

  get restCount(): number {
    void this.#version.value;
    return this.#rest.length;
  }

  /** Reads everything again, because nobody reports that a lease was renewed, and follows it. */
  async follow(etcd: Etcd, signal: AbortSignal): Promise<void> {
    this.problem.value = null;
    try {
      const { leases, header } = await etcd.call('/v3/lease/leases', {}, { signal });
      const book = new LeaseBook();
      const ids = leases.map(({ ID }) => ID);
      await readLeases(etcd, signal, book, ids.splice(0, this.#readCount));
      if (signal.aborted) return;
      this.#book = book;
      this.#rest = ids;
      this.#show();
      this.state.value = 'read';
      // What changes while the leases are read is in the watch, which begins here.
      await this.#watch(etcd, signal, (header?.revision ?? 0) + 1);
    } catch (error) {
      if (signal.aborted) return;
      if (error instanceof EtcdWatchCompactedError) return this.follow(etcd, signal);
      const isDenied = error instanceof EtcdError && error.code === Code.permissionDenied;
      if (isDenied) this.state.value = 'denied';
      else this.problem.value = problemOf(error);
    }
  }

  async readMore(etcd: Etcd, signal: AbortSignal): Promise<void> {
    this.#readCount += LEASES_AT_ONCE;
    await this.#try(() =>
      readLeases(etcd, signal, this.#book, this.#rest.splice(0, LEASES_AT_ONCE)),
    );
  }

  /** Reads what may be missing about a lock: places of leases that were not read, and its time. */
  async readLock(etcd: Etcd, signal: AbortSignal, name: Uint8Array): Promise<void> {
    await this.#try(async () => {
      if (this.#rest.length > 0) await this.#readQueue(etcd, signal, name);
      const holder = this.#book.lock(name)?.queue[0];
      if (holder) await readLeases(etcd, signal, this.#book, [holder.lease]);
    });
  }

  /**
   * Reads a lease again, with its keys and the queues that they are in.
   * @returns whether all of it is known
   */
  readLease(etcd: Etcd, signal: AbortSignal, id: bigint): Promise<boolean> {
    return this.#try(async () => {
      await readLeases(etcd, signal, this.#book, [id]);
      const { released } = this.#book.endOf(id);
      if (this.#rest.length === 0) return;
      for (const { name } of released.slice(0, REQUESTS_AT_ONCE)) {
        await this.#readQueue(etcd, signal, name);
      }
    });
  }

  /** Reads only the time of a lease again. After a failure, the earlier reading runs out. */
  async readTime(etcd: Etcd, ID: bigint): Promise<void> {
    if (this.#timing.has(ID)) return;
    this.#timing.add(ID);
    const readMs = Date.now();
    const response = await etcd.call('/v3/lease/timetolive', { ID }).catch(() => null);
    this.#timing.delete(ID);
    if (response !== null && this.#book.lease(ID) !== null) this.#book.noteLease(response, readMs);
    this.#show();
  }

  /** Notes that the user has revoked a lease, which no watch reports if it had no keys. */
  revoked(id: bigint): void {
    this.#book.removeLease(id);
    this.#show();
  }

  async #readQueue(etcd: Etcd, signal: AbortSignal, name: Uint8Array): Promise<void> {
    const range = { ...keysWith(concatBytes([name, utf8('/')])), limit: QUEUE_MAX };
    const order = { sortOrder: 'ASCEND', sortTarget: 'CREATE' } as const;
    const { kvs } = await etcd.call('/v3/kv/range', { ...range, ...order }, { signal });
    for (const kv of kvs) if (lockNameOf(kv.key, kv.lease) !== null) this.#book.notePut(kv);
  }

  async #watch(etcd: Etcd, signal: AbortSignal, startRevision: number): Promise<void> {
    const watch = etcd.watch().prefix(EMPTY_BYTES).startRevision(startRevision);
    const watcher = await watch.signal(signal).create();
    for await (const { events, header } of watcher.batches()) {
      if (header !== null) noteHeader(header);
      for (const { type, kv } of events) {
        if (type === 'put') this.#book.notePut(keyValueOf(kv));
        else this.#book.noteDelete(kv.keyBytes);
      }
      if (events.length > 0) this.#show();
      this.#readNewLeases(etcd, signal);
    }
  }

  #readNewLeases(etcd: Etcd, signal: AbortSignal): void {
    if (this.#isTimerSet || this.#book.untimed.length === 0) return;
    this.#isTimerSet = true;
    setTimeout(async () => {
      const ids = this.#book.untimed.slice(0, REQUESTS_AT_ONCE);
      if (!signal.aborted) await this.#try(() => readLeases(etcd, signal, this.#book, ids));
      this.#isTimerSet = false;
      if (!signal.aborted && this.problem.value === null) this.#readNewLeases(etcd, signal);
    }, NEW_LEASES_AFTER_MS);
  }

  async #try(read: () => Promise<void>): Promise<boolean> {
    try {
      await read();
      return true;
    } catch (error) {
      this.problem.value = problemOf(error);
      return false;
    } finally {
      this.#show();
    }
  }

  #show(): void {
    this.#version.value++;
  }
}

/** Reads the time and the keys of leases, and those of the keys that belong to locks. */
async function readLeases(
  etcd: Etcd,
  signal: AbortSignal,
  book: LeaseBook,
  ids: readonly bigint[],
): Promise<void> {
  for (const part of partsOf(ids, REQUESTS_AT_ONCE)) {
    const readMs = Date.now();
    const read = part.map((ID) =>
      etcd.call('/v3/lease/timetolive', { ID, keys: true }, { signal }),
    );
    for (const response of await Promise.all(read)) book.noteLease(response, readMs);
  }
  for (const keys of partsOf(book.unread, KEYS_AT_ONCE)) {
    const read = (keysOnly: boolean) => {
      const success = keys.map((key) => ({ requestRange: { key, keysOnly } }));
      return etcd.call('/v3/kv/txn', { success }, { signal });
    };
    // The values may be too large for one response.
    const { responses } = await read(false).catch(() => read(true));
    for (const kv of responses.flatMap(({ responseRange }) => responseRange?.kvs ?? [])) {
      book.notePut(kv);
    }
  }
}

function partsOf<T>(all: readonly T[], length: number): T[][] {
  const parts: T[][] = [];
  for (let at = 0; at < all.length; at += length) parts.push(all.slice(at, at + length));
  return parts;
}
