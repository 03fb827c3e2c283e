import { createHash } from 'node:crypto';

/** The platform's class, as far as a backup uses it. */
class DigestStream {
  readonly #hash = createHash('sha256');
  getWriter() {
    return { write: async (bytes: Uint8Array) => this.#hash.update(bytes), close: async () => {} };
  }
  get digest() {
    return Promise.resolve(this.#hash.digest());
  }
}

/** `edgetcd/testing` has no bucket, and so no `DigestStream` either. */
export function withDigests<T>(load: (globals: { crypto: object }) => T): (globals: object) => T {
  return (globals) =>
    load({ ...globals, crypto: { ...Reflect.get(globals, 'crypto'), DigestStream } });
}

/** R2 may return fewer objects than asked for. */
const PAGE = 10;

/** A bucket for small objects. A test may add names without content. */
export function fakeBucket() {
  const names = new Set<string>();
  const objects = new Map<string, { bytes: Uint8Array; size: number; customMetadata?: object }>();
  const bucket = {
    async list({ prefix = '', delimiter = '\0', cursor = '' }) {
      const isListed = (key: string) =>
        key > cursor && key.startsWith(prefix) && !key.includes(delimiter, prefix.length);
      const keys = [...names].filter(isListed).sort();
      const page = keys.slice(0, PAGE).map((key) => ({ key, ...objects.get(key) }));
      return { objects: page, truncated: keys.length > PAGE, cursor: keys[PAGE - 1] };
    },
    async get(name: string, { range = { offset: 0, length: Infinity } } = {}) {
      const object = names.has(name) && objects.get(name);
      if (!object) return null;
      const body = object.bytes.slice(range.offset, range.offset + range.length);
      return { size: object.size, body, arrayBuffer: async () => body.buffer };
    },
    async put(name: string, bytes: Uint8Array, options: object = {}) {
      names.add(name);
      objects.set(name, { bytes: bytes.slice(), size: bytes.length, ...options });
    },
    delete: async (old: readonly string[]) => old.map((name) => names.delete(name)),
  };
  /** The revisions of the backups of a named cluster. */
  const saved = (cluster: string) =>
    [...names].flatMap((name) =>
      name.includes(`/${cluster}/`) ? Number(/-r(\d+)-/.exec(name)?.[1]) : [],
    );
  return { names, objects, bucket, saved };
}
