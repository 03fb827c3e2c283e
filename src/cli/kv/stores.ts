import { CopyRecord } from '../../client/adapters/copy_record.ts';
import { commit, Entries, type Entry } from '../../client/adapters/entries.ts';
import { nameOf, passes } from '../../client/adapters/kv_input.ts';
import { Marks } from '../../client/adapters/marks.ts';
import type { Etcd, Namespace } from '../../client/index.ts';
import { decodeBase64, encodeBase64 } from '../../shared/api/base64.ts';
import { isError } from '../../shared/api/errors/classify.ts';
import { Code, TOO_LARGE } from '../../shared/api/errors/client_errors.ts';
import { importLimits } from '../../shared/config/import.ts';
import { kvLimits, kvMoveLimits } from '../../shared/config/workers_kv.ts';
import { must } from '../../shared/lib/assert.ts';
import { textOrNull, utf8 } from '../../shared/lib/bytes.ts';
import { sizeText } from '../client/go_text.ts';
import { Failure } from '../failure.ts';
import type { Found, Problem, Stored } from './verdict.ts';
import type { Listing, WorkersKv } from './workers_kv.ts';

export interface Key extends Found {
  readonly name: string;
  /** Of the key in edgetcd; 0 if there is none. */
  readonly revision: number;
}

/** `overtaken`: the copy may have written over a write of the app, and must write again. */
export type Written = 'written' | 'overtaken' | Problem;

/** Reads both stores of a move, and writes its target. Methods throw an EtcdError or a Failure. */
export class Stores {
  readonly kv: WorkersKv;
  readonly marks: Marks;
  readonly record: CopyRecord;
  readonly isBack: boolean;
  readonly #cluster: Etcd;
  readonly #etcd: Namespace;
  readonly #entries: Entries;
  /** The copy may write this much before it asks for the size of the database again. */
  #roomBytes = 0;

  constructor(cluster: Etcd, kv: WorkersKv) {
    this.kv = kv;
    this.isBack = kv.move.variable === 'EDGETCD_KV_TO';
    this.#cluster = cluster;
    this.#etcd = cluster.namespace(kv.move.prefix);
    this.#entries = new Entries(this.#etcd);
    this.marks = new Marks(this.#etcd);
    this.record = new CopyRecord(this.#etcd, kv.move.binding);
  }

  /** Other clients of edgetcd can write names that Workers KV does not allow. */
  async listEtcd(): Promise<{ readonly names: Set<string>; readonly invalid: string[] }> {
    const [names, invalid] = [new Set<string>(), [] as string[]];
    let after: Uint8Array | null = null;
    do {
      const { entries, last } = await this.#entries.list('', after, kvLimits.listKeysMax);
      for (const { kv } of entries) {
        if (passes(() => nameOf(textOrNull(kv.keyBytes) ?? ''))) names.add(kv.key);
        else invalid.push(kv.key);
      }
      after = last;
    } while (after !== null);
    return { names, invalid };
  }

  async read(names: readonly string[], listing: Listing): Promise<Key[]> {
    const [sent, entries] = await Promise.all([
      this.kv.step('read', names),
      inParts(names, (part) => this.#entries.read(part)),
    ]);
    const marks = await this.readMarks(names);
    return names.map((name, i) => {
      const [found = null, entry, mark = null] = [sent[i], entries[i], marks[i]];
      const revision = entry?.kv.modRevision ?? 0;
      const key = { name, mark, revision, inEtcd: entry ? storedIn(entry) : null };
      if (found === null || found === 'too-large') return { ...key, inKv: found };
      if (!listing.has(name)) return { ...key, inKv: 'unlisted' };
      const [value, expiration] = [decodeBase64(found.value), listing.get(name)];
      return { ...key, inKv: { value, metadata: found.metadata ?? undefined, expiration } };
    });
  }

  readMarks(names: readonly string[]) {
    return inParts(names, (part) => this.marks.read(part));
  }

  /** Null if the copy has nothing to put there. */
  sourceOf({ inKv, inEtcd }: Key): Stored | null {
    if (this.isBack) return inEtcd;
    return typeof inKv === 'string' ? null : inKv;
  }

  /** Gives the target what the source had when these keys were read. */
  async write(keys: readonly Key[]): Promise<Written[]> {
    if (keys.length === 0) return [];
    if (this.isBack) return this.#writeKv(keys);
    await this.#takeRoom(keys);
    return inParts(keys, (part) =>
      this.#writeEtcd(part).catch((error: unknown): Written[] => {
        // The cluster has a lower limit than usual.
        const isLarge = isError(error, [Code.invalidArgument, TOO_LARGE]);
        if (isLarge && part.length === 1) return ['too-large'];
        throw error;
      }),
    );
  }

  async #writeEtcd(keys: readonly Key[]): Promise<Written[]> {
    const writes = keys.map((key) => {
      const source = this.sourceOf(key);
      const entry = source && {
        ...source,
        expiresMs: source.expiration && source.expiration * 1000,
      };
      return this.marks
        .ifUnchanged(key.name, key.mark?.revision ?? 0)
        .and(key.name, 'Mod', '==', key.revision)
        .then(...this.#entries.operations(key.name, entry));
    });
    const results = await commit(this.#etcd.txn().then(...writes));
    return results.map((each) => (each.type === 'txn' && each.succeeded ? 'written' : 'changing'));
  }

  /** Workers KV has no conditional write, so the marks tell afterwards what the app did. */
  async #writeKv(keys: readonly Key[]): Promise<Written[]> {
    const writes = keys.map(({ name, inEtcd }) =>
      inEtcd ? { ...inEtcd, name, value: encodeBase64(inEtcd.value) } : { name },
    );
    const results: Written[] = [...(await this.kv.step('write', writes))];
    const marks = await this.readMarks(keys.map(({ name }) => name));
    for (const [i, now] of marks.entries()) {
      const { name, mark } = must(keys[i], 'a mark has its key');
      if (now?.revision === mark?.revision && now?.state !== 'writing') continue;
      await this.marks.put(name, 'unsure');
      results[i] = 'overtaken';
    }
    return results;
  }

  async #takeRoom(keys: readonly Key[]): Promise<void> {
    const { storedFactor, storedKeyBytes } = importLimits;
    let bytes = 0;
    for (const key of keys) {
      const source = this.sourceOf(key);
      const text = JSON.stringify([key.name, source?.metadata]);
      if (source) bytes += storedKeyBytes + utf8(text).length + source.value.length;
    }
    this.#roomBytes -= storedFactor * bytes;
    if (bytes === 0 || this.#roomBytes >= 0) return;
    const { dbSizeInUse, dbSizeQuota } = await this.#cluster.call('/v3/maintenance/status', {});
    const quota = dbSizeQuota > 0 ? dbSizeQuota : Infinity;
    // The other steps in flight have not arrived yet.
    const comingBytes = kvMoveLimits.parallelSteps * bytes;
    this.#roomBytes = kvMoveLimits.quotaShare * quota - dbSizeInUse - comingBytes;
    if (this.#roomBytes >= 0) return;
    throw new Failure(
      `the cluster uses ${sizeText(dbSizeInUse)} of its ${sizeText(quota)}, and your app needs the ` +
        'rest: raise ETCD_QUOTA_BACKEND_BYTES, or discard history with `edgetcd compaction`',
    );
  }
}

function storedIn({ kv, metadata, expiresMs }: Entry): Stored {
  return { value: kv.valueBytes, metadata, expiration: expiresMs && Math.floor(expiresMs / 1000) };
}

/** Halves a call that exceeds a limit of the cluster: its operations, its size or its response. */
async function inParts<T, R>(
  items: readonly T[],
  call: (part: readonly T[]) => Promise<R[]>,
): Promise<R[]> {
  try {
    return await call(items);
  } catch (error) {
    const { code } = error as { readonly code?: Code };
    const isLimit = code === Code.invalidArgument || code === Code.resourceExhausted;
    if (!isLimit || items.length === 1) throw error;
    const half = items.length >> 1;
    const first = await inParts(items.slice(0, half), call);
    return [...first, ...(await inParts(items.slice(half), call))];
  }
}
