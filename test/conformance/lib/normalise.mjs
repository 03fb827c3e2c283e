// Rewrites an answer so that it no longer depends on the server's history, its
// addresses or the clock, while equalities inside a case stay visible:
//
//   revisions and v2 indices   rev+2, idx+1: counted from the start of the case
//   IDs, terms, tokens, …      <lease1>, <member1>: numbered by first appearance
//   sizes, raft indices        <number>: only their presence and type is compared
//   base64 in v3 answers       b64:{{p}}foo: decoded, with the case's prefix named
//
// A rewritten value that was a JSON number and not a string gets a leading '#'.

import { createHash } from 'node:crypto';

// Field → how its value is rewritten. Kinds not listed in `scalar` are symbols.
const FIELDS = {
  revision: 'rev',
  mod_revision: 'rev',
  create_revision: 'rev',
  compact_revision: 'rev',
  start_revision: 'rev',
  rev: 'rev',
  createdIndex: 'idx',
  modifiedIndex: 'idx',
  index: 'idx',
  cluster_id: 'cluster',
  member_id: 'member',
  memberID: 'member',
  leader: 'member',
  id: 'member',
  ID: 'member',
  lease: 'lease',
  raft_term: 'term',
  raftTerm: 'term',
  token: 'token',
  hash: 'hash',
  expiration: 'time',
  raftIndex: 'masked',
  raftAppliedIndex: 'masked',
  dbSize: 'masked',
  dbSizeInUse: 'masked',
  version: 'version',
  etcdserver: 'version',
  etcdcluster: 'version',
  key: 'bytes',
  value: 'bytes',
  range_end: 'bytes',
  keys: 'bytes',
};
const SHAPES = {
  time: /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z$/,
  version: /^\d+\.\d+\.\d+/, // of a server; the version of a key is a plain number
};
const MASKED = { masked: '<number>', version: '<version>' };
const NUMERIC = new Set(['rev', 'idx', 'cluster', 'member', 'lease', 'term', 'hash', 'masked']);

export class Normaliser {
  #symbols = new Map();
  #counts = {};

  // variables: the case's prefix p and the two bases rev and idx, once known
  constructor(variables) {
    this.variables = variables;
  }

  // One JSON value (or a text) out of the answer to a request for `path`.
  body(value, path, step = {}) {
    this.path = path;
    this.step = step;
    return this.#walk(value, '');
  }

  // A v2 index. Zero is no index at all: etcd sends it with some errors.
  index(value) {
    return Number(value) === 0 ? '0' : this.#relative('idx', value);
  }

  text(text) {
    return text
      .replaceAll(this.variables.p, '{{p}}')
      .replace(/\b0{5,}\d+\b/g, (digits) =>
        digits.length === 20 ? `<${this.index(BigInt(digits))}, 20 digits>` : digits,
      )
      .replace(/\[(\d+) != (\d+)\]/g, (_, a, b) => `[${this.index(a)} != ${this.index(b)}]`)
      .replace(/\[(\d+)\/(\d+)\]/g, (_, a, b) => `[${this.index(a)}/${this.index(b)}]`);
  }

  // The IDs of all leases that the case has met.
  get leases() {
    return [...this.#symbols.keys()]
      .filter((key) => key.startsWith('lease '))
      .map((key) => key.slice(6));
  }

  #walk(value, field) {
    const { shape, ignore = [], unordered = [], only = {} } = this.step;
    if (shape === true ? field === '' : shape?.includes(field)) return shapeOf(value, ignore);
    if (Array.isArray(value)) {
      const list = value
        .filter((item) => field !== 'leases' || this.#symbols.has(`lease ${item?.ID}`))
        .map((item) => this.#walk(item, field))
        .filter((item) => !(field in only) || JSON.stringify(item).includes(only[field]));
      // No item belongs to the case, and etcd leaves out empty lists.
      if (value.length && !list.length) return undefined;
      return unordered.includes(field)
        ? list.sort((a, b) => (JSON.stringify(a) < JSON.stringify(b) ? -1 : 1))
        : list;
    }
    if (value && typeof value === 'object') {
      const kept = Object.entries(value).filter(([key]) => !ignore.includes(key));
      return Object.fromEntries(kept.map(([key, item]) => [this.text(key), this.#walk(item, key)]));
    }
    if (typeof value !== 'string' && typeof value !== 'number') return value;
    return this.#scalar(value, this.#kindOf(field));
  }

  #kindOf(field) {
    if (field === 'ID' && this.path.includes('/lease/')) return 'lease';
    if (field === 'name' && this.path.startsWith('/v3/election')) return 'bytes';
    const kind = Object.hasOwn(FIELDS, field) ? FIELDS[field] : undefined;
    return kind === 'bytes' && !this.path.startsWith('/v3') ? undefined : kind;
  }

  #scalar(value, kind) {
    const number = typeof value === 'number' ? '#' : '';
    const plain = number ? value : this.text(value);
    if (kind === undefined) return plain;
    if (kind === 'bytes') return number ? value : this.#bytes(value);
    if (kind in SHAPES && !SHAPES[kind].test(value)) return plain;
    if (NUMERIC.has(kind)) {
      if (Number(value) === 0) return value;
      const hexAllowed = kind === 'member' && this.path.startsWith('/v2');
      if (!(hexAllowed ? /^[0-9a-f]+$/ : /^-?\d+$/).test(value)) return plain;
    }
    if (kind === 'rev' || kind === 'idx') return number + this.#relative(kind, value);
    return number + (MASKED[kind] ?? this.#symbol(kind, value));
  }

  #relative(kind, value) {
    const distance = BigInt(value) - BigInt(this.variables[kind] ?? 0);
    return `${kind}${distance < 0n ? '' : '+'}${distance}`;
  }

  #symbol(kind, value) {
    const key = `${kind} ${value}`;
    if (!this.#symbols.has(key)) {
      this.#counts[kind] = (this.#counts[kind] ?? 0) + 1;
      this.#symbols.set(key, `<${kind}${this.#counts[kind]}>`);
    }
    return this.#symbols.get(key);
  }

  // Decodes base64 for the reader, but only where nothing is lost by it. Keys of
  // locks and elections end in their lease ID in hexadecimal.
  #bytes(value) {
    const decoded = Buffer.from(value, 'base64');
    if (decoded.toString('base64') !== value) return this.text(value);
    const text = escapeBytes(decoded)
      .replaceAll(this.variables.p, '{{p}}')
      .replace(
        /\/([0-9a-f]{10,16})$/,
        (_, hex) => `/hex of ${this.#symbol('lease', BigInt(`0x${hex}`))}`,
      );
    if (text.length <= 300) return `b64:${text}`;
    return `b64:${text.slice(0, 40)}… (${text.length} characters, sha1 ${sha1(text)})`;
  }
}

const sha1 = (text) => createHash('sha1').update(text).digest('hex');
const escape = (char) => `\\x${char.charCodeAt(0).toString(16).padStart(2, '0')}`;

// Printable text for bytes; \xNN for what is not printable, or not UTF-8.
function escapeBytes(buffer) {
  const text = buffer.toString();
  return Buffer.from(text).equals(buffer)
    ? text.replace(/[\x00-\x1f\x7f\\]/g, escape)
    : buffer.toString('latin1').replace(/[\x00-\x1f\x7f-\xff\\]/g, escape);
}

// The types of a value; a list is shown by its different elements only.
function shapeOf(value, ignore) {
  if (Array.isArray(value)) {
    return [...new Set(value.map((item) => JSON.stringify(shapeOf(item, ignore))))]
      .sort()
      .map((json) => JSON.parse(json));
  }
  if (value && typeof value === 'object') {
    const kept = Object.entries(value).filter(([key]) => !ignore.includes(key));
    return Object.fromEntries(kept.map(([key, item]) => [key, shapeOf(item, ignore)]));
  }
  if (value === null) return null;
  if (/^(https?:\/\/[^\s,]+(, |$))+$/.test(value)) return '<urls>';
  return `<${typeof value}>`;
}
