import { isPassing } from '../../client/error.ts';
import { Code, type Etcd, EtcdError, type messages, type WatchBatch } from '../../client/index.ts';
import { endOfPrefix } from '../../client/key_space.ts';
import { sleep } from '../../client/limits.ts';
import { ownerOf } from '../api/attributes.ts';
import { limits } from '../config.ts';
import { concatBytes, equalBytes, mapKey } from '../lib/bytes.ts';
import { describeFew, staleSecondKeys } from './attributes.ts';
import {
  BYTES_MAX,
  type Change,
  changesTo,
  KeysChangedError,
  sizeOf,
  type Wanted,
  Writer,
} from './changes.ts';
import { type Keys, keyAfter, keysAt } from './keys.ts';

/** What is copied, and to where. */
export interface MirrorPlan {
  readonly source: Etcd;
  readonly target: Etcd;
  readonly prefix: Uint8Array;
  /** Takes the place of the prefix. */
  readonly targetPrefix: Uint8Array;
  /** The first revision whose changes are copied; 0: first all keys are. */
  readonly revision: number;
  /** The limit of the target, if it is below the usual one. */
  readonly txnOpsMax: number;
  /** The connection to the target is lost. The mirror tries again. */
  readonly onPause: (error: EtcdError) => void;
}

/** All changes of a revision of the source. */
interface RevisionChanges {
  readonly revision: number;
  readonly changes: readonly Wanted[];
}

const KEYS_PER_WRITE = 100;
/** Those of a transaction in etcd. Revisions with fewer changes stay whole. */
const CHANGES_PER_WRITE = 128;
/** A revision stays whole up to the usual limit of a request, less the encoding of its changes. */
const REVISION_BYTES_MAX = limits.requestBytesMax - CHANGES_PER_WRITE * 64;
/** How many revisions wait for the target before the watch does. */
const WAITING_MAX = 1_000;
const PAUSE_MS_MAX = 5_000;

/**
 * Copies the keys with a prefix to another cluster, and then all changes. Each write names the
 * versions that it replaces, so a late one cannot undo a newer one.
 */
export class Mirror {
  readonly #plan: MirrorPlan;
  readonly #signal: AbortSignal;
  readonly #waiting: RevisionChanges[] = [];
  #writing: Promise<void> | null = null;
  #revision: number;
  #total = 0;

  /** @param signal ends the mirror with its reason */
  constructor(plan: MirrorPlan, signal: AbortSignal) {
    this.#plan = plan;
    this.#signal = signal;
    this.#revision = Math.max(0, plan.revision - 1);
  }

  /** The target has all changes up to this revision of the source; 0: not all keys are copied. */
  get revision(): number {
    return this.#revision;
  }

  /** How many keys and changes were copied. */
  get total(): number {
    return this.#total;
  }

  /** Runs until the signal. @throws EtcdError that does not pass, such as after a compaction */
  async run(): Promise<never> {
    if (this.#revision === 0) this.#revision = await this.#copyAll();
    const { source, prefix } = this.#plan;
    const failed = new AbortController();
    const signal = AbortSignal.any([this.#signal, failed.signal]);
    const watcher = await this.#repeated(() =>
      source
        .watch()
        .prefix(prefix)
        .startRevision(this.#revision + 1)
        .signal(signal)
        .create(),
    );
    for await (const batch of watcher.batches()) {
      this.#waiting.push(...this.#revisionsOf(batch));
      this.#writing ??= this.#writeWaiting()
        .catch((error: unknown) => failed.abort(error))
        .finally(() => {
          this.#writing = null;
        });
      if (this.#waiting.length > WAITING_MAX) await this.#writing;
    }
    throw signal.reason;
  }

  /** @returns the revision of the copy */
  async #copyAll(): Promise<number> {
    const { source, prefix } = this.#plan;
    const all = keysWith(prefix);
    const request = { ...all, limit: 1, keysOnly: true, withoutCount: true };
    const { header } = await this.#repeated(() => source.call('/v3/kv/range', request));
    const revision = header?.revision ?? 0;
    let next = all.key;
    await this.#repeated(async () => {
      let part: messages.KeyValue[] = [];
      for await (const kv of keysAt(source, { ...all, key: next }, revision)) {
        part.push(kv);
        if (part.length < KEYS_PER_WRITE) continue;
        await this.#copy(part, revision);
        next = keyAfter(kv.key);
        part = [];
      }
      await this.#copy(part, revision);
    });
    return revision;
  }

  async #copy(kvs: readonly messages.KeyValue[], revision: number): Promise<void> {
    const stale = await staleSecondKeys(this.#plan.source, kvs, revision);
    await this.#write(
      kvs.map((kv) => ({ key: this.#targetKey(kv.key), value: stale.has(kv) ? null : kv.value })),
      mayBeMetadata,
    );
  }

  #revisionsOf({ events, revision }: WatchBatch): RevisionChanges[] {
    const found = new Map<number, Wanted[]>([[revision, []]]);
    for (const { type, kv, revision: of } of events) {
      const value = type === 'put' ? kv.valueBytes : null;
      if (!found.has(of)) found.set(of, []);
      found.get(of)?.push({ key: this.#targetKey(kv.keyBytes), value });
    }
    return [...found]
      .map(([of, changes]) => ({ revision: of, changes }))
      .sort((a, b) => a.revision - b.revision);
  }

  /** Writes several revisions at once if they wait. Then only the last value of a key counts. */
  async #writeWaiting(): Promise<void> {
    for (let next = this.#waiting.shift(); next !== undefined; next = this.#waiting.shift()) {
      const changes = new Map<string, Wanted>();
      let { revision } = next;
      let bytes = bytesOf(next);
      for (const each of next.changes) changes.set(mapKey(each.key), each);
      for (let [more] = this.#waiting; more !== undefined; [more] = this.#waiting) {
        bytes += bytesOf(more);
        if (changes.size + more.changes.length > CHANGES_PER_WRITE || bytes > BYTES_MAX) break;
        if (endsMetadata(more.changes, changes.values())) break;
        for (const each of more.changes) changes.set(mapKey(each.key), each);
        revision = more.revision;
        this.#waiting.shift();
      }
      await this.#write([...changes.values()], ({ value }) => value !== null, REVISION_BYTES_MAX);
      this.#revision = revision;
    }
  }

  /** @param isForced whether a put may matter although the key has its value */
  async #write(
    all: readonly Wanted[],
    isForced: (wanted: Wanted) => boolean,
    bytesMax = BYTES_MAX,
  ): Promise<void> {
    const { target, txnOpsMax } = this.#plan;
    // Metadata must not be older than its value, also if they take several transactions.
    const wanted = [...all.filter((each) => !mayBeMetadata(each)), ...all.filter(mayBeMetadata)];
    for (let at = 0; at < wanted.length; at += txnOpsMax) {
      const part = wanted.slice(at, at + txnOpsMax);
      await this.#repeated(async () => {
        const changes = await withoutRepeats(target, await changesTo(target, part, { isForced }));
        await new Writer(target, changes.length, undefined, bytesMax).write([changes]);
      });
      this.#total += part.length;
    }
  }

  /** Repeats work until no error that passes interrupts it. */
  async #repeated<T>(work: () => Promise<T>): Promise<T> {
    for (let tries = 0; ; tries++) {
      try {
        return await work();
      } catch (error) {
        // Somebody else has changed a key of the target.
        if (error instanceof KeysChangedError) continue;
        const isLost = error instanceof EtcdError && (isPassing(error) || isLate(error));
        if (!isLost || this.#signal.aborted) throw error;
        if (tries === 0) this.#plan.onPause(error);
        await sleep(Math.min(PAUSE_MS_MAX, 100 * 2 ** tries), this.#signal);
      }
    }
  }

  #targetKey(key: Uint8Array): Uint8Array {
    const { prefix, targetPrefix } = this.#plan;
    return concatBytes([targetPrefix, key.subarray(prefix.length)]);
  }
}

function bytesOf({ changes }: RevisionChanges): number {
  return changes.reduce(
    (sum, { key, value }) => sum + sizeOf({ key, before: null, after: value }),
    0,
  );
}

/** Metadata that is older than its value does not count, so equal metadata is written too. */
function mayBeMetadata({ key, value }: Wanted): boolean {
  return value !== null && ownerOf(key) !== null;
}

/**
 * A put of the same value matters only if it ends or revives metadata. Two mirrors in opposite
 * directions would send any other one back and forth for ever.
 */
async function withoutRepeats(target: Etcd, changes: readonly Change[]): Promise<Change[]> {
  const same = changes.flatMap(({ before, after }) =>
    before && after && equalBytes(before.value, after) ? [before] : [],
  );
  const repeats = new Set(same);
  const isKept = ({ before }: Change) => before === null || !repeats.has(before);
  const names = (some: readonly Change[]) => new Set(some.map(({ key }) => mapKey(key)));
  const [all, changed] = [names(changes), names(changes.filter(isKept))];
  const values = same.filter(({ key }) => ownerOf(key) === null);
  for (const { kv, stored } of await describeFew(target, values, 0)) {
    if (stored !== null && !all.has(mapKey(stored.kv.key))) repeats.delete(kv);
  }
  const stale = await staleSecondKeys(target, same, 0);
  for (const kv of same) {
    const owner = ownerOf(kv.key);
    if (stale.has(kv) || (owner !== null && changed.has(mapKey(owner)))) repeats.delete(kv);
  }
  return changes.filter(isKept);
}

/** Whether later changes replace a value whose metadata the earlier ones write. */
function endsMetadata(later: readonly Wanted[], earlier: Iterable<Wanted>): boolean {
  const keys = new Set(later.map(({ key }) => mapKey(key)));
  return [...earlier].some(({ key, value }) => {
    const owner = value && ownerOf(key);
    return owner !== null && keys.has(mapKey(owner));
  });
}

function isLate({ code }: EtcdError): boolean {
  return code === Code.deadlineExceeded;
}

function keysWith(prefix: Uint8Array): Keys {
  return { key: prefix.length === 0 ? Uint8Array.of(0) : prefix, rangeEnd: endOfPrefix(prefix) };
}
