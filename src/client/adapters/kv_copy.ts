/** Copies between Workers KV and edgetcd, in either direction. See docs/guide/adapters.md. */
import { isError } from '../../shared/api/errors/classify.ts';
import { Code, TOO_LARGE } from '../../shared/api/errors/client_errors.ts';
import { copiedExpiry } from '../../shared/api/workers_kv/expiry.ts';
import { kvCopyLimits } from '../../shared/config/workers_kv.ts';
import { inParallel } from '../../shared/lib/in_parallel.ts';
import { readAtMost } from '../../shared/lib/read_at_most.ts';
import { attributesOf, checkRange, nameOf, passes } from './kv_input.ts';

/** The method by which `EtcdKV` checks and writes a key in one step. Workers KV has none. */
export const CREATE = Symbol('create');

interface ListedKey {
  readonly name: string;
  readonly expiration?: number;
}

interface Attributes {
  readonly expiration?: number;
  readonly expirationTtl?: number;
  readonly metadata: unknown;
}

/** The part of `KVNamespace` that a copy uses. */
interface Store {
  list(options: {
    limit: number;
    cursor?: string;
  }): Promise<
    { keys: ListedKey[] } & ({ list_complete: true } | { list_complete: false; cursor: string })
  >;
  getWithMetadata(
    key: string,
    type: 'stream',
  ): Promise<{ value: ReadableStream | null; metadata: unknown }>;
  put(key: string, value: ArrayBufferView, options: Attributes): Promise<void>;
  [CREATE]?(key: string, value: Uint8Array, options: Attributes): Promise<boolean>;
}

export interface CopyOptions {
  /** What the previous step has returned. Without it, the copy begins at the first key. */
  readonly cursor?: string | null | undefined;
  /** The most keys of this step, from 1 to 100. Default: 100. */
  readonly limit?: number | undefined;
  /** Replaces the keys that the target already has. */
  readonly overwrite?: boolean | undefined;
  /** Reads and reports as usual, but writes nothing. */
  readonly dryRun?: boolean | undefined;
}

/**
 * - `exists`: the target already has the key.
 * - `gone`: the source has listed the key, but no longer has it.
 * - `expiring`: the key expires in about a minute or less, which `put` does not accept.
 * - `too-large`: the value does not fit into a request of edgetcd.
 * - `invalid`: Workers KV does not allow the name, the metadata or so late an expiration.
 */
export type SkipReason = 'exists' | 'gone' | 'expiring' | 'too-large' | 'invalid';

export interface CopyResult {
  /** The keys that this step has written, or would write in a dry run. */
  copied: string[];
  /** The size of their values. */
  bytes: number;
  skipped: { key: string; reason: SkipReason }[];
  /** Where the next step begins; null after the last. A step without keys may still have one. */
  cursor: string | null;
}

/** The size of the copied value, or why the key is left out. */
type Outcome = number | SkipReason;

/**
 * Copies one page of keys, with their bytes, metadata and expiration. Call it once for each
 * request, until its cursor is null. It never deletes a key, and never changes the source.
 * @throws the error of either namespace, after which the same step can be repeated
 */
export async function copyKV(
  source: Store,
  target: Store,
  options: CopyOptions = {},
): Promise<CopyResult> {
  checkArguments([source, target], options);
  const { cursor, limit = kvCopyLimits.keysMax } = options;
  checkRange('limit', limit, 1, kvCopyLimits.keysMax);
  const page = await source.list({ limit, ...(cursor && { cursor }) });
  const outcomes = await inParallel(
    page.keys,
    kvCopyLimits.parallelKeys,
    async (key) => [key.name, await copyKey(source, target, key, options)] as const,
  );
  const next = page.list_complete ? null : page.cursor;
  const result: CopyResult = { copied: [], bytes: 0, skipped: [], cursor: next };
  for (const [key, outcome] of outcomes) {
    if (typeof outcome === 'number') {
      result.copied.push(key);
      result.bytes += outcome;
    } else result.skipped.push({ key, reason: outcome });
  }
  return result;
}

/** A misspelled `dryRun` must not write, and neither may `overwrite: 'false'`. @throws TypeError */
function checkArguments(stores: readonly Store[], options: CopyOptions): void {
  if (stores.some((store) => typeof store?.getWithMetadata !== 'function')) {
    throw new TypeError(
      "copyKV takes two KV namespaces, such as env.KV and new EtcdKV(etcd.namespace('kv/'))",
    );
  }
  const types: Record<string, string> = {
    cursor: 'string',
    limit: 'number',
    overwrite: 'boolean',
    dryRun: 'boolean',
  };
  for (const [name, value] of Object.entries(options)) {
    const type = types[name];
    if (type === undefined) {
      throw new TypeError(`copyKV has no option ${name}: it has ${Object.keys(types).join(', ')}`);
    }
    if (value !== undefined && value !== null && typeof value !== type) {
      throw new TypeError(`the option ${name} must be a ${type}`);
    }
  }
}

async function copyKey(
  source: Store,
  target: Store,
  key: ListedKey,
  { overwrite, dryRun }: CopyOptions,
): Promise<Outcome> {
  const { name } = key;
  // Other clients of edgetcd can write what the adapter would refuse.
  if (!passes(() => nameOf(name))) return 'invalid';
  if (!overwrite && (await has(target, name))) return 'exists';
  // Only a stream keeps a value of 25 MiB out of memory.
  const { value, metadata } = await source.getWithMetadata(name, 'stream');
  if (value === null) return 'gone';
  // On the way back, Workers KV takes all that edgetcd has.
  const isWayBack = CREATE in source && !(CREATE in target);
  const bytes = await readAtMost(value, isWayBack ? Infinity : kvCopyLimits.valueBytesMax);
  if (bytes === null) return 'too-large';
  const attributes = attributesFor(target, key, metadata);
  if (typeof attributes === 'string') return attributes;
  if (dryRun) return bytes.length;
  try {
    if (overwrite || !target[CREATE]) await target.put(name, bytes, attributes);
    else if (!(await target[CREATE](name, bytes, attributes))) return 'exists';
    return bytes.length;
  } catch (error) {
    // The cluster has a lower limit than usual.
    if (isError(error, [Code.invalidArgument, TOO_LARGE])) return 'too-large';
    throw error;
  }
}

async function has(store: Store, name: string): Promise<boolean> {
  const { value } = await store.getWithMetadata(name, 'stream');
  await value?.cancel();
  return value !== null;
}

function attributesFor(
  target: Store,
  { expiration }: ListedKey,
  metadata: unknown,
): Attributes | SkipReason {
  if (!passes(() => attributesOf({ metadata }))) return 'invalid';
  const expiry = copiedExpiry(expiration, Date.now(), CREATE in target ? Infinity : undefined);
  return typeof expiry === 'string' ? expiry : { metadata, ...expiry };
}
