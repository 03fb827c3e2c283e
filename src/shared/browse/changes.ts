import { type Etcd, EtcdError, type messages } from '../../client/index.ts';
import { CLIENT_ERRORS } from '../api/errors/client_errors.ts';
import { compareBytes, equalBytes, mapKey } from '../lib/bytes.ts';
import { PageSize } from './page_size.ts';

/** Differences between two states of keys, and how to write them without overwriting anybody. */

/** What a key should become, and what it is. */
export interface Change {
  readonly key: Uint8Array;
  /** null: the key does not exist. */
  readonly before: messages.KeyValue | null;
  /** null: the key shall not exist. */
  readonly after: Uint8Array | null;
  /** Without it, a key keeps its lease. The key is left out if the lease has ended. */
  readonly lease?: bigint;
  /** In place of a lease. The key is left out if its deadline has passed. */
  readonly expiry?: Expiry;
  /** The change of the key that has its attributes. One transaction writes both. */
  readonly attributes?: Change;
}

/** In milliseconds: from the write on, or since 1970. */
export type Expiry = { readonly ttlMs: number } | { readonly deadlineMs: number };

export function hasPassed(expiry: Expiry | undefined, nowMs: number): boolean {
  return expiry !== undefined && 'deadlineMs' in expiry && expiry.deadlineMs <= nowMs;
}

/** What turns the first state into the second one, in the order of the keys. */
export async function differences(
  before: AsyncIterable<messages.KeyValue>,
  after: AsyncIterable<messages.KeyValue>,
): Promise<Change[]> {
  const old = new Map<string, messages.KeyValue>();
  for await (const kv of before) old.set(mapKey(kv.key), kv);
  const found: [name: string, change: Change][] = [];
  for await (const { key, value } of after) {
    const name = mapKey(key);
    const known = old.get(name) ?? null;
    old.delete(name);
    if (known !== null && equalBytes(known.value, value)) continue;
    found.push([name, { key, before: known, after: value }]);
  }
  for (const [name, kv] of old) found.push([name, { key: kv.key, before: kv, after: null }]);
  return found.sort(([a], [b]) => (a < b ? -1 : 1)).map(([, change]) => change);
}

const KEYS_PER_READ = 100;

/** The value that a key should have; null: the key shall not exist. */
export type Wanted = Pick<Change, 'key'> & { readonly value: Uint8Array | null };

export interface ChangeTo<T extends Wanted> extends Change {
  readonly wanted: T;
}

/** Gets the number of keys that are done, after each request. What it throws ends the work. */
export type Progress = (done: number) => void;

interface Comparing<T> {
  /** Whether a key needs a change although it has its value. */
  readonly isForced?: (wanted: T) => boolean;
  readonly progress?: Progress | undefined;
}

/** What gives keys these values. Keys that have them already are left out. */
export async function changesTo<T extends Wanted>(
  etcd: Etcd,
  wanted: readonly T[],
  { isForced, progress }: Comparing<T> = {},
): Promise<ChangeTo<T>[]> {
  const changes: ChangeTo<T>[] = [];
  // A transaction may write a key only once.
  const last = [...new Map(wanted.map((each) => [mapKey(each.key), each])).values()];
  const size = new PageSize(KEYS_PER_READ);
  for (let done = 0; done < last.length; ) {
    const { responses } = await size.read((count) => {
      const part = last.slice(done, done + count);
      return etcd.call('/v3/kv/txn', {
        success: part.map(({ key }) => ({ requestRange: { key, withDeadlines: true } })),
      });
    });
    for (const { responseRange } of responses) {
      const each = last[done++] as T;
      const { key, value } = each;
      const before = responseRange?.kvs[0] ?? null;
      const isSame = before && value ? equalBytes(before.value, value) : before === value;
      if (!isSame || isForced?.(each)) changes.push({ key, before, after: value, wanted: each });
    }
    progress?.(done);
  }
  return changes;
}

/** A key in two states. null: there is no such key. */
export interface KeyInBoth {
  readonly before: messages.KeyValue | null;
  readonly after: messages.KeyValue | null;
}

/** All keys of two states, which both come in the order of keys. It holds one key of each. */
export async function* sideBySide(
  olds: AsyncIterator<messages.KeyValue, void>,
  news: AsyncIterator<messages.KeyValue, void>,
): AsyncGenerator<KeyInBoth, void, void> {
  let [old, now] = await Promise.all([nextOf(olds), nextOf(news)]);
  while (old !== null || now !== null) {
    const order = old === null ? 1 : now === null ? -1 : compareBytes(old.key, now.key);
    yield { before: order <= 0 ? old : null, after: order >= 0 ? now : null };
    [old, now] = await Promise.all([
      order <= 0 ? nextOf(olds) : old,
      order >= 0 ? nextOf(news) : now,
    ]);
  }
}

async function nextOf<T>(all: AsyncIterator<T, void>): Promise<T | null> {
  const result = await all.next();
  return result.done ? null : result.value;
}

/** Another client has changed a key since it was read. The changes before it are written. */
export class KeysChangedError extends Error {
  override readonly name = 'KeysChangedError';

  constructor(done: number, all: number) {
    super(`keys changed meanwhile; ${done} of ${all} are written: repeat it`);
  }
}

/** Limits of a transaction in etcd, with room for keys and encoding. */
const OPERATIONS_MAX = 128;
export const BYTES_MAX = 512 * 1024;

/** Changes in parts, so that they need not all be in memory. */
export type Parts<T> = AsyncIterable<readonly T[]> | Iterable<readonly T[]>;

/** Writes changes in transactions that fail if a key has changed since it was read. */
export class Writer<T extends Change = Change> {
  /** A key that has expired is done, but not written. */
  done = 0;
  written = 0;
  /** Of the last transaction. */
  revision = 0;
  /** The first change of the request that is in progress or next, if it is known. */
  next: T | undefined;
  readonly #etcd: Etcd;
  readonly #all: number;
  readonly #undo: Change[] | undefined;
  readonly #bytesMax: number;

  /**
   * @param all how many changes there are at most
   * @param undo gets the changes that take back what was written, also if only a part was
   * @param bytesMax of a transaction with several changes
   */
  constructor(etcd: Etcd, all: number, undo?: Change[], bytesMax = BYTES_MAX) {
    this.#etcd = etcd;
    this.#all = all;
    this.#undo = undo;
    this.#bytesMax = bytesMax;
  }

  /**
   * @param progress runs after each request and each part. What it throws ends the work.
   * @throws KeysChangedError
   */
  async write(parts: Parts<T>, progress?: () => void): Promise<void> {
    for await (const changes of parts) {
      this.next = changes[0];
      let at = 0;
      do {
        const batch = nextBatch(changes, at, this.#bytesMax);
        await this.#commit(await withoutEnded(this.#etcd, batch)).catch(explainSize);
        at += batch.length;
        this.done += batch.length;
        this.next = changes[at];
        progress?.();
      } while (at < changes.length);
    }
  }

  async #commit(batch: readonly Change[]): Promise<void> {
    if (batch.length === 0) return;
    const all = batch.flatMap((change) => [change, change.attributes ?? []].flat());
    const response = await this.#etcd.call('/v3/kv/txn', {
      compare: all.map(({ key, before }) => {
        const modRevision = before?.modRevision ?? 0;
        return { key, target: 'MOD', result: 'EQUAL', modRevision } as const;
      }),
      success: all.map(({ key, before, after: value, lease, expiry }) => {
        if (value === null) return { requestDeleteRange: { key } };
        if (expiry !== undefined) return { requestPut: { key, value, ...expiry } };
        const ignoreLease = before !== null && lease === undefined;
        return { requestPut: { key, value, lease: lease ?? 0n, ignoreLease } };
      }),
    });
    if (!response.succeeded) throw new KeysChangedError(this.written, this.#all);
    this.revision = response.header?.revision ?? 0;
    this.#undo?.push(...batch.map((change) => reversed(change, this.revision)));
    this.written += batch.length;
  }
}

/** Writes changes that are all in memory. @returns the last revision @throws KeysChangedError */
export async function write(
  etcd: Etcd,
  changes: readonly Change[],
  undo?: Change[],
): Promise<number> {
  const writer = new Writer(etcd, changes.length, undo);
  await writer.write([changes]);
  return writer.revision;
}

/** A value that fits into a put may be too large beside its comparison. */
function explainSize(error: unknown): never {
  const [code, message] = CLIENT_ERRORS.requestTooLarge;
  if (!(error instanceof EtcdError) || error.message !== message) throw error;
  const parts = 'values, keys and the check against other writes';
  throw new EtcdError(code, `${message}: ${parts} must fit into ETCD_MAX_REQUEST_BYTES`);
}

/** Leaves out the keys that would have ended, with their lease or at their deadline. */
async function withoutEnded(etcd: Etcd, part: readonly Change[]): Promise<readonly Change[]> {
  const leases = new Set(part.map(({ lease = 0n }) => lease));
  leases.delete(0n);
  const read = Array.from(leases, (ID) => etcd.call('/v3/lease/timetolive', { ID }));
  const ended = (await Promise.all(read)).filter(({ TTL }) => TTL < 0).map(({ ID }) => ID);
  const nowMs = Date.now();
  return part.filter(
    ({ lease = 0n, expiry }) => !ended.includes(lease) && !hasPassed(expiry, nowMs),
  );
}

/** Takes back a change that was written at this revision. */
function reversed(change: Change, revision: number): Change {
  const { key, before, after, expiry, attributes } = change;
  const { createRevision = revision, version = 0, lease: old = 0n, deadlineMs = 0 } = before ?? {};
  const lease = change.lease ?? old;
  const written = { key, createRevision, modRevision: revision, version: version + 1, lease };
  const hasLostEnd = after === null || expiry !== undefined || lease !== old;
  return {
    key,
    before: after === null ? null : { ...written, value: after, deadlineMs: 0 },
    after: before?.value ?? null,
    // A deadline ends with the version that had it, so its id is of no use any more.
    ...(hasLostEnd && (deadlineMs ? { expiry: { deadlineMs } } : { lease: old })),
    ...(attributes && { attributes: reversed(attributes, revision) }),
  };
}

/** A transaction has each key twice: it compares it, and writes it. */
export function sizeOf({ key, after, attributes }: Change): number {
  return 2 * key.length + (after?.length ?? 0) + (attributes ? sizeOf(attributes) : 0);
}

function nextBatch(changes: readonly Change[], from: number, bytesMax: number): readonly Change[] {
  let [to, bytes, operations] = [from, 0, 0];
  for (; to < changes.length; to++) {
    const change = changes[to] as Change;
    bytes += sizeOf(change);
    operations += change.attributes ? 2 : 1;
    if (operations > OPERATIONS_MAX || (bytes > bytesMax && to > from)) break;
  }
  return changes.slice(from, to);
}
