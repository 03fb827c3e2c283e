import { KEYS_MAX, WRITE_BYTES_MAX } from '../../shared/config/records.ts';
import { utf8 } from '../../shared/lib/bytes.ts';
import { Code, EtcdError, type Namespace, type Txn } from '../index.ts';
import { type Collection, type Definition, indexOf, type Lookup, type Row } from './collection.ts';
import { indexKey, recordKey } from './keys.ts';
import { operationOf, type Snapshot, type Write } from './snapshot.ts';
import {
  decode,
  encode,
  expiryOf,
  holds,
  type NewVersion,
  recordOf,
  type Version,
} from './version.ts';

/** Another record has the id, or the parts of a unique index. Nothing has changed. */
export class EtcdTakenError extends EtcdError {
  override readonly name = 'EtcdTakenError';
  readonly collection: string;
  /** The name of the unique index, or null if the id is taken. */
  readonly index: string | null;

  constructor(collection: string, index: string | null) {
    const what = index === null ? 'id' : `value of the unique index "${index}"`;
    super(Code.alreadyExists, `another record of ${collection} has this ${what}`);
    this.collection = collection;
    this.index = index;
  }
}

/** The calls for single records. In a transaction they see one revision and its own writes. */
export interface Transaction<Options extends unknown[] = []> {
  /** The record with this id, or null. */
  get<T>(of: Collection<T, unknown>, id: string, ...options: Options): Promise<T | null>;
  /** The record with these parts in a unique index, or null. */
  find<T, Unique, Name extends keyof Unique>(
    of: Collection<T, unknown, unknown, Unique>,
    index: Name,
    parts: NoInfer<Lookup<Unique[Name]>>,
    ...options: Options
  ): Promise<Row<T> | null>;
  /** Stores a record under an id that is free. @throws EtcdTakenError */
  create<Input>(
    of: Collection<unknown, Input>,
    id: string,
    record: NoInfer<Input>,
    ...options: Options
  ): Promise<void>;
  /** Creates a record, or replaces all of it. */
  put<Input>(
    of: Collection<unknown, Input>,
    id: string,
    record: NoInfer<Input>,
    ...options: Options
  ): Promise<void>;
  /** Computes a whole record from the old one. Null is no record. @returns the new record */
  update<T, Input>(
    of: Collection<T, Input>,
    id: string,
    edit: NoInfer<(old: T | null) => Input | null>,
    ...options: Options
  ): Promise<T | null>;
  /** @returns whether the record existed */
  delete(of: Collection, id: string, ...options: Options): Promise<boolean>;
}

interface Change {
  readonly of: Definition;
  readonly id: string;
  readonly next: NewVersion | null;
}

/** One run of a transaction's function. It collects the writes, and what they rely on. */
export class Draft implements Transaction {
  readonly #snapshot: Snapshot;
  readonly #changes = new Map<string, Change>();
  readonly #read = new Set<string>();
  /** The values that unread keys must have. A right guess saves a call. */
  readonly #guesses = new Map<string, string | null>();
  /** The last write of each record. The calls for one record take effect in their order. */
  readonly #writing = new Map<string, Promise<unknown>>();
  #isOver = false;
  /** The error of a write that came after the function had returned. */
  #late: TypeError | null = null;

  constructor(snapshot: Snapshot) {
    this.#snapshot = snapshot;
  }

  /** The keys on which the result depends. */
  get keys(): string[] {
    return [...this.#read, ...this.#guesses.keys()];
  }

  async get<T>({ definition: of }: Collection, id: string): Promise<T | null> {
    await this.#writing.get(recordKey(of.name, id));
    return this.#record(of, id);
  }

  async find<T>(
    { definition: of }: Collection,
    name: unknown,
    parts: unknown,
  ): Promise<Row<T> | null> {
    const index = indexOf(of, name);
    if (!index.isUnique) throw new TypeError(`the index "${name}" is not unique: use list()`);
    const key = indexKey(of.name, index.name, [parts].flat());
    await Promise.all(this.#writing.values());
    const own = [...this.#changes.values()].find(({ next }) => next?.entries.has(key));
    const id = own?.id ?? (await this.#text(key));
    if (id === null) return null;
    const version = await this.#version(of, id);
    return holds(version, key) ? { id, value: recordOf(version) as T } : null;
  }

  create({ definition: of }: Collection, id: string, record: unknown): Promise<void> {
    return this.#write(of, id, async (key, turn) => {
      const [next] = await Promise.all([encode(of, id, record), turn]);
      if ((await this.#text(key, null)) !== null) throw new EtcdTakenError(of.name, null);
      this.#changes.set(key, { of, id, next });
    });
  }

  put({ definition: of }: Collection, id: string, record: unknown): Promise<void> {
    return this.#write(of, id, async (key, turn) => {
      const [next] = await Promise.all([encode(of, id, record), turn]);
      // The old versions of all such records are read together, at the end.
      if (!this.#changes.has(key)) this.#read.add(key);
      this.#changes.set(key, { of, id, next });
    });
  }

  update<T>(
    { definition: of }: Collection,
    id: string,
    edit: (old: T | null) => unknown,
  ): Promise<T | null> {
    return this.#write(of, id, async (key, turn) => {
      await turn;
      const record = edit(await this.#record(of, id));
      if (record === undefined || record instanceof Promise) {
        throw new TypeError('the function of update() must return a record or null, without await');
      }
      const next = record === null ? null : await encode(of, id, record);
      this.#changes.set(key, { of, id, next });
      return next && (next.value as T);
    });
  }

  delete({ definition: of }: Collection, id: string): Promise<boolean> {
    return this.#write(of, id, async (key, turn) => {
      await turn;
      const existed = (await this.#text(key)) !== null;
      this.#changes.set(key, { of, id, next: null });
      return existed;
    });
  }

  /** Ends the run. @returns its request, or null if it needs none */
  async finish(etcd: Namespace): Promise<{ txn: Txn } | null> {
    this.#isOver = true;
    await Promise.all(this.#writing.values());
    await this.#snapshot.load(this.#read);
    const writes = await this.#plan();
    if (this.#late) throw this.#late;
    if (writes.size + this.#guesses.size === 0) return null;
    checkSize(this.keys.length, writes);
    const txn = etcd.txn();
    const revisionOf = (key: string) => this.#snapshot.known.get(key)?.modRevision ?? 0;
    // A member paces rivals by their first comparison, and a busy key has changed last.
    for (const key of [...this.#read].sort((a, b) => revisionOf(b) - revisionOf(a))) {
      txn.and(key, 'Mod', '==', revisionOf(key));
    }
    for (const [key, text] of this.#guesses) {
      txn.and(key, text === null ? 'Mod' : 'Value', '==', text ?? 0);
    }
    for (const [key, write] of writes) txn.then(operationOf(etcd, key, write));
    // A promise would take a bare transaction for another promise.
    return { txn };
  }

  /** A write that fails also fails `finish`, so a forgotten await cannot leave half a change. */
  #write<T>(
    of: Definition,
    id: string,
    work: (key: string, turn: unknown) => Promise<T>,
  ): Promise<T> {
    if (this.#isOver) {
      this.#late = new TypeError('the transaction is over: await each of its calls');
      throw this.#late;
    }
    const key = recordKey(of.name, id);
    const done = work(key, this.#writing.get(key));
    done.catch(() => {});
    this.#writing.set(key, done);
    return done;
  }

  /** The value of a key after the changes so far. @param guess serves if the key is not at hand */
  async #text(key: string, guess?: string | null): Promise<string | null> {
    const change = this.#changes.get(key);
    if (change) return change.next?.text ?? null;
    if (guess !== undefined && !this.#snapshot.known.has(key)) {
      if (!this.#guesses.has(key)) this.#guesses.set(key, guess);
      return this.#guesses.get(key) ?? null;
    }
    this.#read.add(key);
    return (await this.#snapshot.get(key))?.string() ?? null;
  }

  async #version(of: Definition, id: string): Promise<Version | null> {
    const text = await this.#text(recordKey(of.name, id));
    return text === null ? null : decode(of, id, text);
  }

  async #record<T>(of: Definition, id: string): Promise<T | null> {
    const version = await this.#version(of, id);
    return version && (recordOf(version) as T);
  }

  /** The keys that change. Uniqueness counts at the end, so two records can swap their values. */
  async #plan(): Promise<Map<string, Write>> {
    const writes = new Map<string, Write>();
    const ownerOf = async (key: string, guess: string | null) =>
      writes.has(key) ? (writes.get(key)?.text ?? null) : this.#text(key, guess);
    for (const [ownKey, { of, id, next }] of this.#changes) {
      const kv = this.#snapshot.known.get(ownKey);
      const keepsExpiry = (kv ? expiryOf(kv) : undefined) === next?.expiry;
      if (keepsExpiry && kv?.string() === next?.text) continue;
      writes.set(ownKey, next);
      const old = kv && (await decode(of, id, kv.string()));
      for (const [key, { isUnique }] of old?.entries ?? []) {
        if (next?.entries.has(key)) continue;
        // A duplicate must not take the key of the other record with it.
        if (!isUnique || (await ownerOf(key, id)) === id) writes.set(key, null);
      }
      if (next === null) continue;
      for (const [key, { name, isUnique }] of next.entries) {
        const isOld = old?.entries.has(key);
        if (isOld && keepsExpiry) continue;
        const owner = isUnique ? await ownerOf(key, isOld ? id : null) : null;
        if (owner !== null && owner !== id && holds(await this.#version(of, owner), key)) {
          throw new EtcdTakenError(of.name, name);
        }
        writes.set(key, { text: id, expiry: next.expiry });
      }
    }
    return writes;
  }
}

/** The server's own errors would not tell what counts. */
function checkSize(reads: number, writes: ReadonlyMap<string, Write>): void {
  let bytes = 0;
  for (const [key, write] of writes) bytes += utf8(key + (write?.text ?? '')).length;
  if (Math.max(reads, writes.size) <= KEYS_MAX && bytes <= WRITE_BYTES_MAX) return;
  throw new EtcdError(
    Code.invalidArgument,
    `the transaction reads ${reads} keys and writes ${writes.size} with ${bytes} bytes, index keys included. ` +
      `The limits are ${KEYS_MAX} keys each and ${WRITE_BYTES_MAX} bytes: use fewer or smaller records`,
  );
}
