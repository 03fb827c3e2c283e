/** Turns records into JSON, and JSON into records with their index keys. */
import { ID_BYTES_MAX, INDEX_KEY_BYTES_MAX } from '../../shared/config/records.ts';
import { utf8 } from '../../shared/lib/bytes.ts';
import { EtcdValueError, type KeyValue, type ValueIssue } from '../index.ts';
import type { Definition, Index } from './collection.ts';
import { indexKey, recordKey } from './keys.ts';

/** One version of a record, as the present definition sees it. */
export interface Version {
  /** Undefined if the text is not JSON, or if the validator rejects it. */
  readonly value: unknown;
  /** The index keys that the record calls for. */
  readonly entries: ReadonlyMap<string, Index>;
  /** Why the value or an entry is missing. */
  readonly error: EtcdValueError | null;
}

export interface NewVersion extends Version {
  readonly text: string;
  readonly expiry: Expiry;
}

/** A deadline, or else the id of a lease, as etcd has them instead. 0n: the key stays. */
export type Expiry = number | bigint;
export const expiryOf = (kv: KeyValue): Expiry => kv.expiresAt ?? kv.lease;

const issueOf = (what: string, error: unknown): ValueIssue => ({
  message: `${what} (${Object(error).message ?? error})`,
});

/** It throws for no text, so that a damaged record can be replaced and deleted. */
export async function decode(of: Definition, id: string, text: string): Promise<Version> {
  const entries = new Map<string, Index>();
  const issues: ValueIssue[] = [];
  let value: unknown;
  try {
    const json: unknown = JSON.parse(text);
    const verdict = (await of.validator?.['~standard'].validate(json)) ?? { value: json };
    if (verdict.issues) for (const issue of verdict.issues) issues.push(issue);
    else if (isMissing(verdict.value)) issues.push({ message: 'a record cannot be null' });
    else value = verdict.value;
  } catch (error) {
    issues.push(issueOf('unreadable', error));
  }
  for (const index of value === undefined ? [] : of.indexes) {
    try {
      const parts = [index.select(value)].flat();
      if (parts.length === 0 || parts.some(isMissing)) continue;
      const key = indexKey(of.name, index.name, parts) + (index.isUnique ? '' : `/${id}`);
      if (utf8(key).length > INDEX_KEY_BYTES_MAX) {
        throw new TypeError(`it exceeds ${INDEX_KEY_BYTES_MAX} bytes: index a shorter text`);
      }
      entries.set(key, index);
    } catch (error) {
      issues.push(issueOf(`no key for the index "${index.name}"`, error));
    }
  }
  const isValid = value !== undefined && issues.length === 0;
  const error = isValid ? null : new EtcdValueError(recordKey(of.name, id), issues);
  return { value, entries, error };
}

const isMissing = (value: unknown) => value === undefined || value === null;

/** @throws EtcdValueError */
export function recordOf({ value, error }: Version): unknown {
  if (value === undefined) throw error;
  return value;
}

/**
 * Whether an index key that names this record is right. An unreadable record keeps its keys, so
 * that a stricter validator does not give a user's email away.
 */
export function holds(version: Version | null, key: string): version is Version {
  return version !== null && (version.value === undefined || version.entries.has(key));
}

/** The index keys come from the JSON, as they will for each reader. @throws EtcdValueError */
export async function encode(of: Definition, id: string, record: unknown): Promise<NewVersion> {
  if (id === '' || utf8(id).length > ID_BYTES_MAX) {
    throw new TypeError(`an id must have 1 to ${ID_BYTES_MAX} bytes`);
  }
  const checked = <T>(what: string, compute: () => T): T => {
    try {
      return compute();
    } catch (error) {
      throw new EtcdValueError(recordKey(of.name, id), [issueOf(what, error)]);
    }
  };
  const text = checked('not JSON', () => JSON.stringify(record, refuseLoss));
  const given = { ...(await decode(of, id, text)), text };
  if (given.error) throw given.error;
  const version = of.validator ? await withDefaults(of, id, given).catch(() => given) : given;
  const expiry = checked('no deadline', () => {
    const time = of.expiresAt?.(version.value);
    if (isMissing(time)) return 0n;
    const ms = new Date(time).getTime();
    if (ms > 0) return ms;
    throw new TypeError(`expiresAt is ${time}: it must be a date, or milliseconds since 1970`);
  });
  return { ...version, expiry };
}

/**
 * Adds the fields that the validator has filled in, unless that changes its output. A default such
 * as the present time would otherwise differ at each read, and never match its index key.
 * @throws TypeError if the output has no JSON
 */
async function withDefaults(of: Definition, id: string, given: Omit<NewVersion, 'expiry'>) {
  const output = JSON.stringify(given.value);
  const text = JSON.stringify(filled(JSON.parse(given.text), JSON.parse(output)));
  if (text === given.text) return given;
  const version = await decode(of, id, text);
  return !version.error && JSON.stringify(version.value) === output ? { ...version, text } : given;
}

const isObject = (value: unknown): value is Record<string, unknown> => value === Object(value);

function filled(input: unknown, output: unknown): unknown {
  if (!isObject(input) || !isObject(output)) return input;
  if (Array.isArray(input)) return input.map((item, at) => filled(item, output[at]));
  const fields = Object.entries({ ...input, ...output, ...input });
  return Object.fromEntries(fields.map(([name, value]) => [name, filled(value, output[name])]));
}

/** JSON would silently store null or a plain object for these values. */
function refuseLoss(this: Record<string, unknown>, name: string, value: unknown): unknown {
  const isLost =
    (typeof value === 'number' && !Number.isFinite(value)) ||
    (value === null && this[name] instanceof Date) ||
    [Promise, Map, Set].some((kind) => value instanceof kind);
  if (ArrayBuffer.isView(this[name]) || value instanceof ArrayBuffer) {
    throw new TypeError(`${name || 'the record'} is binary: store it as base64`);
  }
  if (isLost) throw new TypeError(`${name || 'the record'} is ${this[name]}`);
  return value;
}
