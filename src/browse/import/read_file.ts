import { concatBytes, equalBytes, mapKey } from '../../lib/bytes.ts';
import { decode } from './decode.ts';
import { envEntries, looksLikeEnv } from './env.ts';
import { jsonValues } from './json.ts';
import { hasMember, mapEntries } from './maps.ts';
import { Fields, formatOf, KEY_FIELDS, type RecordFormat, recordEntry } from './records.ts';
import { choices, cited, type Entry, type Format, type ImportOptions, Source } from './source.ts';
import type { Tree } from './tree.ts';

/** The content of a file to import. */
export interface KeyFile {
  readonly format: Format;
  /** Each key once. */
  readonly entries: readonly Entry[];
  /** Each note names a part of the file that the import changes or leaves out. */
  readonly notes: readonly string[];
  lineAt(at: number): number;
}

interface Reading {
  readonly format: Format;
  readonly entries: Iterable<Entry>;
}

/** Finds the format of a file, and reads and checks all of it. @throws ImportError */
export async function readKeyFile(
  bytes: Uint8Array,
  name: string,
  options: ImportOptions = {},
  nowMs = Date.now(),
): Promise<KeyFile> {
  const source = new Source(decode(bytes), options);
  const { format, entries } = await readingOf(source, name);
  const byKey = new Map<string, Entry>();
  const { prefix } = options;
  for (const entry of entries) {
    const { at, key, value, expiry } = entry;
    if (key.length === 0) throw source.error(at, 'the key is empty');
    const id = mapKey(key);
    if (!equalBytes(byKey.get(id)?.value ?? value, value)) {
      source.note(at, 'an earlier line has another value for this key: the last one counts');
    }
    byKey.set(id, prefix === undefined ? entry : { ...entry, key: concatBytes([prefix, key]) });
    if (expiry !== undefined && 'time' in expiry && expiry.time * 1_000 <= nowMs) {
      source.note(at, 'the key has expired, and is left out');
      byKey.delete(id);
    }
  }
  if (byKey.size === 0) source.note(0, 'the file has no key to write');
  const { notes } = source;
  return { format, entries: [...byKey.values()], notes, lineAt: (at) => source.lineAt(at) };
}

async function readingOf(source: Source, name: string): Promise<Reading> {
  const fence = /^\s*(?=```)/.exec(source.text)?.[0].length;
  if (fence !== undefined) throw source.error(fence, 'this is Markdown: remove the lines with ```');
  const syntax = syntaxOf(source, name);
  if (syntax === 'env') return { format: syntax, entries: envEntries(source) };
  if (syntax === 'json') return readingOfValues(source, () => jsonValues(source), syntax);
  const values = (await import('./yaml.ts')).yamlValues(source);
  return readingOfValues(source, () => values, syntax);
}

function syntaxOf({ text, options: { format } }: Source, name: string): 'json' | 'yaml' | 'env' {
  if (format === 'env' || format === 'yaml' || format === 'json') return format;
  if (/\.ya?ml$/i.test(name)) return 'yaml';
  if (format !== undefined || /^\s*(?:[[{]|\/\/|\/\*\s)/.test(text)) return 'json';
  return /\.(?:env|vars)$/i.test(name) || looksLikeEnv(text) ? 'env' : 'yaml';
}

/** @param values reads the file anew at each call */
function readingOfValues(
  source: Source,
  values: () => Iterable<Tree>,
  syntax: 'json' | 'yaml',
): Reading {
  const [first, second] = values();
  const given = source.options.format;
  if (first === undefined) return { format: given ?? 'export', entries: [] };
  const isOneMap = second === undefined && first.kind === 'map' && !isResponse(first);
  const isMap = given === undefined && isOneMap && !hasMember(first, ...KEY_FIELDS);
  if (isMap || given === 'json' || given === 'yaml' || given === 'env') {
    return { format: syntax, entries: entriesOfMaps(source, values()) };
  }
  if (given === undefined) checkIsRecords(source, first, isOneMap, syntax);
  const records = () => recordsOf(source, values());
  const unmarked = isResponse(first) ? 'etcdctl' : first.kind === 'list' ? 'kv' : 'export';
  const format: RecordFormat = given ?? formatOf(source, records(), unmarked);
  function* entries(): Generator<Entry, void> {
    for (const value of values()) noteResponse(source, value);
    for (const fields of records()) yield recordEntry(source, fields, format);
  }
  return { format, entries: entries() };
}

/** Refuses a file that may also be a map, or that has no known format. */
function checkIsRecords(source: Source, first: Tree, isOnly: boolean, syntax: Format): void {
  if (first.kind === 'list' || isResponse(first)) return;
  if (first.kind !== 'map') {
    const known = 'JSON, a YAML map with "name: value", or a .env file with NAME=value';
    throw source.error(first.at, `the file is none of these: ${known}`);
  }
  const asMap = choices('format', syntax);
  if (!hasMember(first, ...KEY_FIELDS)) {
    throw source.error(first.at, 'the file has several maps without "key"', asMap);
  }
  if (!isOnly) return;
  if (!hasMember(first, 'value', 'Value', 'value_base64', 'mod_revision')) {
    throw source.error(first.at, 'the object has "key" but no "value"', asMap);
  }
  // An export has each object in one line.
  const isSpread = syntax === 'yaml' || /[\r\n]/.test(source.text.trim());
  if (isSpread && [...first.members()].length > 2 && !new Fields(source, first).format) {
    const reason = 'the object may be one key with its value, or a map of keys';
    throw source.error(first.at, reason, [...choices('format', 'export'), ...asMap]);
  }
}

function* entriesOfMaps(source: Source, values: Iterable<Tree>): Generator<Entry, void> {
  for (const value of values) {
    if (value.kind !== 'map') throw source.error(value.at, 'a map of keys must stand here');
    yield* mapEntries(source, value);
  }
}

/** The objects of the keys: on their own, in lists, in responses of etcd, or by their keys. */
function* recordsOf(source: Source, values: Iterable<Tree>): Generator<Fields, void> {
  for (const value of values) {
    const list = isResponse(value) ? memberOf(value, 'kvs') : value;
    if (list === undefined) continue;
    if (list.kind === 'list') {
      for (const item of list.items()) yield new Fields(source, item);
    } else if (list.kind === 'map' && isBulkGet(source, list)) {
      for (const [key, item] of list.members()) yield new Fields(source, item, key);
    } else yield new Fields(source, list);
  }
}

/** `wrangler kv bulk get` prints `{"a":{"value":"1"}}`. */
function isBulkGet({ options }: Source, tree: Tree): boolean {
  return options.format === 'kv' && memberOf(tree, 'key')?.kind !== 'text';
}

/** Whether it is etcd's response to a range request. One without keys has only its header. */
function isResponse(tree: Tree): boolean {
  const header = memberOf(tree, 'header');
  if (header !== undefined) return hasMember(header, 'cluster_id', 'raft_term', 'revision');
  const kvs = memberOf(tree, 'kvs');
  const [first] = kvs?.kind === 'list' ? kvs.items() : [];
  return first !== undefined && hasMember(first, 'key');
}

/** Names what a response lacks, and what it has beside its keys. */
function noteResponse(source: Source, tree: Tree): void {
  if (tree.kind !== 'map' || !isResponse(tree)) return;
  for (const [name, value] of tree.members()) {
    if (!['header', 'kvs', 'more', 'count'].includes(name)) {
      source.note(value.at, `the field ${cited(name)} is not kept`);
    } else if (name === 'more' && value.kind === 'bare' && value.text === 'true') {
      source.note(value.at, 'etcd had more keys than the file has, as after --limit');
    }
  }
}

function memberOf(tree: Tree, wanted: string): Tree | undefined {
  if (tree.kind !== 'map') return undefined;
  for (const [name, value] of tree.members()) if (name === wanted) return value;
  return undefined;
}
