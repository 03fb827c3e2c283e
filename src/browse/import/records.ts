import { decodeCanonical } from '../../api/base64.ts';
import { EMPTY_BYTES, textOrNull } from '../../lib/bytes.ts';
import { choices, cited, type Entry, type Expiry, OPTIONS, type Source } from './source.ts';
import { bytesOf, type Tree } from './tree.ts';

/** Reads the formats that have an object for each key, with the key and the value as fields. */

export type RecordFormat = 'export' | 'kv' | 'consul' | 'etcdctl';

/** Fields that describe the past of a key in its old store. No store lets a client set them. */
const COUNTERS = {
  etcdctl: ['create_revision', 'mod_revision', 'version'],
  consul: ['CreateIndex', 'ModifyIndex', 'LockIndex'],
};

/** The fields by which a format differs from the others. */
const MARKS: readonly (readonly [RecordFormat, readonly string[]])[] = [
  ['export', ['key_base64', 'value_base64']],
  ['etcdctl', ['create_revision', 'mod_revision']],
  ['consul', ['flags', 'Flags', ...COUNTERS.consul]],
  ['kv', ['base64', 'expiration', 'expiration_ttl', 'metadata']],
];

export const KEY_FIELDS = ['key', 'Key', 'key_base64'];

/** etcd's largest time to live. A time in milliseconds is above it. */
const SECONDS_MAX = 9_000_000_000;

/** The fields of one object. Those that no reader takes are reported as lost. */
export class Fields {
  readonly at: number;
  readonly #source: Source;
  readonly #all = new Map<string, Tree>();

  /** @param key of an object that has its key outside @throws ImportError */
  constructor(source: Source, tree: Tree, key?: string) {
    this.#source = source;
    this.at = tree.at;
    if (tree.kind !== 'map') throw source.error(tree.at, 'an object with "key" must stand here');
    if (key !== undefined) this.#all.set('key', { kind: 'text', at: tree.at, text: key });
    for (const [name, value] of tree.members()) {
      if (this.#all.has(name)) throw source.error(value.at, `${cited(name)} is there twice`);
      this.#all.set(name, value);
    }
  }

  get format(): RecordFormat | undefined {
    return MARKS.find(([, names]) => names.some((name) => this.#all.has(name)))?.[0];
  }

  /** Removes the first of these fields that the object has. null counts as absent. */
  take(...names: readonly string[]): Tree | undefined {
    const name = names.find((each) => this.#all.has(each)) ?? '';
    const value = this.#all.get(name);
    this.#all.delete(name);
    return value?.kind === 'null' ? undefined : value;
  }

  /** A field of 0 or without content says nothing, so nothing is lost with it. */
  noteRest(): void {
    for (const [name, value] of this.#all) {
      if ('text' in value && /^(?:0|null|)$/.test(value.text)) continue;
      const effect =
        name === 'lease' ? ': the file lacks its time, so the key will not expire' : '';
      this.#source.note(this.at, `the field ${cited(name)} is not kept${effect}`);
    }
  }
}

/**
 * The one format that the fields of all objects fit.
 * @param unmarked the format of objects with only a key and a value @throws ImportError
 */
export function formatOf(
  source: Source,
  records: Iterable<Fields>,
  unmarked: RecordFormat,
): RecordFormat {
  let found: RecordFormat | undefined;
  let [first, filled, encoded] = [-1, 0, 0];
  // `jq '.kvs[] | {key, value}'` leaves no field by which etcdctl's output differs.
  let mayBeEtcdctl = unmarked !== 'etcdctl';
  for (const fields of records) {
    const format = fields.format ?? unmarked;
    if (found === undefined) first = fields.at;
    else if (format !== found && (isEncoded(format) || isEncoded(found))) {
      const reason = `this looks like ${OPTIONS.format[format]}, but the lines above do not`;
      throw source.error(fields.at, reason, choices('format', found, format));
    }
    if (found === undefined || format !== unmarked) found = format;
    const isMarked = fields.format !== undefined;
    const [key, value] = [fields.take('key'), fields.take('value')];
    mayBeEtcdctl &&= !isMarked && key?.kind === 'text' && isBase64OfText(key.text);
    if (value === undefined || !('text' in value) || value.text === '') continue;
    filled++;
    mayBeEtcdctl &&= decodeCanonical(value.text) !== null;
    if (!isMarked && isBase64OfText(value.text)) encoded++;
  }
  if (found === 'etcdctl' && filled === 0) {
    const reason = 'no key has a value, as after --keys-only, so all values would become empty';
    throw source.error(first, reason, choices('format', found));
  }
  if (mayBeEtcdctl && filled > 0) {
    const reason = 'all keys and values look like base64, as etcdctl prints them';
    throw source.error(first, reason, choices('format', 'etcdctl', unmarked));
  }
  if (found === 'kv' && filled > 0 && encoded === filled) {
    const reason = 'all values look like base64, which Consul decodes and Workers KV does not';
    throw source.error(first, reason, choices('format', 'consul', 'kv'));
  }
  return found ?? unmarked;
}

function isEncoded(format: RecordFormat): format is keyof typeof COUNTERS {
  return format in COUNTERS;
}

function isBase64OfText(text: string): boolean {
  const bytes = decodeCanonical(text);
  return bytes !== null && /^[\P{C}\s]+$/u.test(textOrNull(bytes) ?? '');
}

/** @throws ImportError */
export function recordEntry(source: Source, fields: Fields, format: RecordFormat): Entry {
  const { at } = fields;
  const read = (name: 'key' | 'value', isBase64: boolean): Uint8Array | undefined => {
    const plain = fields.take(name, name === 'key' ? 'Key' : 'Value');
    const field = plain ?? fields.take(`${name}_base64`);
    if (field === undefined) return undefined;
    if (plain !== undefined && !isBase64) return bytesOf(source, field);
    const what = `in ${OPTIONS.format[format]}, this ${name}`;
    const ways = isEncoded(format) ? choices('format', 'export') : [];
    return source.base64(at, field.kind === 'text' ? field.text : '?', what, ways);
  };
  const key = read('key', format === 'etcdctl');
  // etcd and Consul leave an empty value out.
  const value = isEncoded(format)
    ? (read('value', true) ?? EMPTY_BYTES)
    : read('value', isTrue(source, fields.take('base64')));
  if (key === undefined || value === undefined) {
    const reason = `the object needs "${key === undefined ? 'key' : 'value'}"`;
    throw source.error(at, reason);
  }
  const expiry = expiryOf(source, fields);
  if (isEncoded(format)) for (const name of COUNTERS[format]) fields.take(name);
  fields.noteRest();
  return expiry === undefined ? { key, value, at } : { key, value, at, expiry };
}

function isTrue(source: Source, field: Tree | undefined): boolean {
  if (field === undefined) return false;
  if ('text' in field && /^(?:true|false)$/.test(field.text)) return field.text === 'true';
  throw source.error(field.at, '"base64" must be true or false');
}

/** As in Workers KV, the time to live counts if both are there. */
function expiryOf(source: Source, fields: Fields): Expiry | undefined {
  const [ttl, time] = ['expiration_ttl', 'expiration'].map((name) => {
    const field = fields.take(name);
    if (field === undefined) return undefined;
    const seconds = 'text' in field ? Math.ceil(Number(field.text)) : Number.NaN;
    if (seconds > 0 && seconds <= SECONDS_MAX) return seconds;
    throw source.error(field.at, `"${name}" must be a number of seconds from 1 to ${SECONDS_MAX}`);
  });
  if (ttl !== undefined) return { ttl };
  return time === undefined ? undefined : { time };
}
