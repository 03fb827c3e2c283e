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

/** A bucket that keeps only the names of its objects. */
export function fakeBucket() {
  const names = new Set<string>();
  const bucket = {
    list: async ({ prefix }: { prefix: string }) => ({
      objects: [...names].filter((key) => key.startsWith(prefix)).map((key) => ({ key })),
    }),
    put: async (name: string) => void names.add(name),
    delete: async (old: readonly string[]) => old.map((name) => names.delete(name)),
  };
  /** The revisions of the backups of a named cluster. */
  const saved = (cluster: string) =>
    [...names].flatMap((name) =>
      name.includes(`/${cluster}/`) ? Number(/-r(\d+)-/.exec(name)?.[1]) : [],
    );
  return { names, bucket, saved };
}
