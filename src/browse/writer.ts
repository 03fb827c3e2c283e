import { Code, type Etcd, EtcdError } from '../client/index.ts';
import { isError } from '../shared/api/errors/classify.ts';
import { CLIENT_ERRORS } from '../shared/api/errors/client_errors.ts';
import { limits } from '../shared/config.ts';
import { type Losses, noLosses } from '../shared/records/ended_leases.ts';
import {
  type Change,
  hasPassed,
  needsOwnLease,
  type OwnLease,
  operationCount,
  operationsOf,
  reversed,
  sizeOf,
} from '../shared/records/record.ts';
import type { Source } from '../shared/records/source.ts';
import { outdated } from './changes.ts';
import { halvesOf, hasCode, sourceOf } from './records.ts';

/** Another client has changed a key since it was read. The changes before it are written. */
export class KeysChangedError extends Error {
  override readonly name = 'KeysChangedError';

  constructor(done: number, all: number) {
    super(`keys changed meanwhile; ${done} of ${all} are written: repeat it`);
  }
}

/** Limits of a transaction in etcd, with room for keys and encoding. */
export const OPERATIONS_MAX = 128;
export const BYTES_MAX = 512 * 1024;

/** Changes in parts, so that they need not all be in memory. */
export type Parts<T> = AsyncIterable<readonly T[]> | Iterable<readonly T[]>;

/** Changes that belong together may take a whole request. The writer halves one that is refused. */
export function fitsWhole(operations: number, bytes: number): boolean {
  return operations <= OPERATIONS_MAX && bytes <= limits.requestBytesMax;
}

/** Writes the other keys of the transaction. */
export async function skipConflicts<T>(changed: readonly T[], batch: readonly T[]): Promise<T[]> {
  return batch.filter((change) => !changed.includes(change));
}

export interface WriterOptions<T extends Change = Change> {
  /** Gets the changes that take back what was written, also if only a part was. */
  readonly undo?: Change[] | undefined;
  /** Says what to write of a transaction in which keys have changed. Without it, the work ends. */
  readonly onConflict?: (changed: readonly T[], batch: readonly T[]) => Promise<readonly T[]>;
  /** Runs after each transaction. @returns how many of its changes it has taken back */
  readonly onWritten?: (batch: readonly T[], revision: number) => Promise<number>;
  readonly losses?: Losses;
  /** Of a transaction with several changes. */
  readonly bytesMax?: number;
  readonly operationsMax?: number;
}

/** Writes changes in transactions that fail if a key has changed since it was read. */
export class Writer<T extends Change = Change> {
  done = 0;
  written = 0;
  /** Left out, because their deadline or their lease has ended. */
  expired = 0;
  /** Of the transactions. */
  readonly revisions: number[] = [];
  /** The first change of the request that is in progress or next, if it is known. */
  next: T | undefined;
  readonly losses: Losses;
  readonly #etcd: Etcd;
  readonly #source: Source;
  readonly #all: number;
  readonly #options: WriterOptions<T>;

  /** @param all how many changes there are at most */
  constructor(etcd: Etcd, all: number, options: WriterOptions<T> = {}) {
    this.#etcd = etcd;
    this.#source = sourceOf(etcd);
    this.#all = all;
    this.#options = options;
    this.losses = options.losses ?? noLosses();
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
        const batch = nextBatch(changes, at, this.#options);
        await this.#commit(await this.#withoutEnded(batch));
        at += batch.length;
        this.done += batch.length;
        this.next = changes[at];
        progress?.();
      } while (at < changes.length);
    }
  }

  async #commit(batch: readonly T[]): Promise<void> {
    if (batch.length === 0) return;
    const response = await this.#send(batch).catch((error: unknown) => {
      // The limits of the cluster may be below the usual ones.
      if (batch.length > 1 && hasCode(error, Code.invalidArgument)) return null;
      throw explained(error);
    });
    if (response === null) for (const half of halvesOf(batch)) await this.#commit(half);
    else if (!response.succeeded) await this.#commit(await this.#withoutConflicts(batch));
    else {
      const revision = response.header?.revision ?? 0;
      this.revisions.push(revision);
      this.#options.undo?.push(...batch.map((change) => reversed(change, revision, Date.now())));
      this.written += batch.length;
      const takenBack = await this.#options.onWritten?.(batch, revision);
      this.written -= takenBack ?? 0;
    }
  }

  async #send(batch: readonly Change[]) {
    const compare = batch.map(({ key, before }) => {
      const modRevision = before?.modRevision ?? 0;
      return { key, target: 'MOD', result: 'EQUAL', modRevision } as const;
    });
    const txn = (own?: ReadonlyMap<Change, OwnLease>) => {
      const request = { compare, success: operationsOf(batch, own), isCopy: batch.length === 1 };
      return this.#etcd.call('/v3/kv/txn', request, { leaseFallback: own !== undefined });
    };
    try {
      return await txn();
    } catch (error) {
      if (!hasCode(error, Code.unimplemented) || error.outcome !== 'none') throw error;
    }
    const grants = batch.filter(needsOwnLease).map((change) => this.#grant(change));
    const response = await txn(new Map(await Promise.all(grants)));
    if (response.succeeded)
      this.losses.withoutDeadline += batch.filter((each) => each.expiry).length;
    return response;
  }

  async #grant(change: Change): Promise<[Change, OwnLease]> {
    const { expiry = { ttlMs: 0 } } = change;
    const expiresMs = 'ttlMs' in expiry ? Date.now() + expiry.ttlMs : expiry.deadlineMs;
    const TTL = Math.max(1, Math.ceil((expiresMs - Date.now()) / 1_000));
    return [change, { lease: (await this.#etcd.call('/v3/lease/grant', { TTL })).ID, expiresMs }];
  }

  /** @throws KeysChangedError */
  async #withoutConflicts(batch: readonly T[]): Promise<readonly T[]> {
    const { onConflict } = this.#options;
    if (onConflict === undefined) throw new KeysChangedError(this.written, this.#all);
    return onConflict([...(await outdated(this.#source, batch)).keys()], batch);
  }

  /** A deadline that has passed is still written over a key, because it ends the old value. */
  async #withoutEnded(batch: readonly T[]): Promise<readonly T[]> {
    const leases = [...new Set(batch.flatMap(({ lease }) => lease || []))];
    const areAlive = await Promise.all(leases.map((id) => this.#source.hasLease(id)));
    const ended = leases.filter((_, at) => !areAlive[at]);
    const nowMs = Date.now();
    const left = batch.filter(
      ({ before, lease = 0n, expiry }) =>
        !ended.includes(lease) && (before !== null || !hasPassed(expiry, nowMs)),
    );
    this.expired += batch.length - left.length;
    return left;
  }
}

/** Writes changes that are all in memory. @returns the last revision @throws KeysChangedError */
export async function write(
  etcd: Etcd,
  changes: readonly Change[],
  undo?: Change[],
): Promise<number> {
  const writer = new Writer(etcd, changes.length, { undo });
  await writer.write([changes]);
  return writer.revisions.at(-1) ?? 0;
}

/** On etcd and earlier releases, a value that fits into a put may not fit beside its comparison. */
function explained(error: unknown): unknown {
  const [code, message] = CLIENT_ERRORS.requestTooLarge;
  if (!isError(error, CLIENT_ERRORS.requestTooLarge)) return error;
  const parts = 'values, keys and the check against other writes';
  return new EtcdError(code, `${message}: ${parts} must fit into ETCD_MAX_REQUEST_BYTES`);
}

function nextBatch<T extends Change>(
  changes: readonly T[],
  from: number,
  options: WriterOptions<T>,
): readonly T[] {
  const { bytesMax = BYTES_MAX, operationsMax = OPERATIONS_MAX } = options;
  const sum = (of: (change: T) => number) => changes.reduce((all, each) => all + of(each), 0);
  const mayBeWhole =
    from === 0 && options.bytesMax === undefined && options.operationsMax === undefined;
  if (mayBeWhole && fitsWhole(sum(operationCount), sum(sizeOf))) return changes;
  let [to, bytes, operations] = [from, 0, 0];
  for (; to < changes.length; to++) {
    const change = changes[to] as Change;
    bytes += sizeOf(change);
    operations += operationCount(change);
    if ((operations > operationsMax || bytes > bytesMax) && to > from) break;
  }
  return changes.slice(from, to);
}
