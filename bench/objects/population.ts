import type { Fields, Methods } from '../../src/client/transport/schema.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { intBetween, type Prng, seededPrng } from '../../src/shared/lib/prng.ts';
import { ObjectText } from './object_text.ts';

/** The requests that an API server sends to etcd. */
export const operations = ['create', 'update', 'get', 'list', 'renew', 'delete'] as const;
export type Operation = (typeof operations)[number];
/**
 * All requests of one operation, or the mix of them, or updates of every object once, in as many
 * requests as there are objects.
 */
export type ObjectKind = Operation | 'mix' | 'update each';

/** Percentages of the requests. As many objects are deleted as created. */
const mix: Readonly<Record<Operation, number>> = {
  create: 10,
  update: 40,
  get: 25,
  list: 5,
  renew: 10,
  delete: 10,
};

/** The resources whose prefixes are watched. */
export const resources = ['configmaps', 'events', 'pods', 'secrets'] as const;
const namespaces = 50;
/** The lengths of values, all of them equally frequent. */
export const [bytesMin, bytesMax] = [1_024, 8_192];
/** The size of a page of a list. */
export const pageLimit = 50;

export interface Call {
  readonly path: keyof Methods;
  readonly request: Fields;
  /** Called with the revision of a write that succeeded; null: the call is a read or a renewal. */
  readonly written: ((revision: number) => void) | null;
}

interface StoredObject {
  readonly key: Uint8Array;
  readonly revision: number;
}

/**
 * The objects in a cluster and their revisions, which the requests compare. An object with a
 * request in flight gets no other write, so every comparison should succeed.
 */
export class Population {
  readonly #prng: Prng;
  readonly #text: ObjectText;
  readonly #leases: readonly bigint[];
  readonly #idle: StoredObject[] = [];
  /** Those that "update each" has yet to update. */
  #old: StoredObject[] = [];
  #created = 0;
  #revision = 0;
  #bytes = 0;

  constructor(seed: number, leases: readonly bigint[]) {
    this.#prng = seededPrng(seed);
    this.#text = new ObjectText(this.#prng);
    this.#leases = leases;
  }

  /** The number of objects. */
  get size(): number {
    return this.#idle.length;
  }

  /** The last known revision. */
  get revision(): number {
    return this.#revision;
  }

  /** The bytes of all keys and values that were written. */
  get bytes(): number {
    return this.#bytes;
  }

  /** @returns null if there is no object for it */
  next(kind: ObjectKind): Call | null {
    switch (kind === 'mix' ? this.#draw() : kind) {
      case 'create':
        return this.#put({ key: this.#newKey(), revision: 0 });
      case 'update':
        return this.#guarded((object) => this.#put(object));
      case 'update each':
        return this.#updateEach();
      case 'delete':
        return this.#guarded((object) => this.#delete(object));
      case 'get':
        return this.#get();
      case 'list':
        return this.#list();
      case 'renew':
        return this.#renew();
    }
  }

  #draw(): Operation {
    let rest = this.#prng.next() * 100;
    for (const operation of operations) {
      rest -= mix[operation];
      if (rest < 0) return operation;
    }
    return 'get';
  }

  #newKey(): Uint8Array {
    const number = this.#created++;
    const resource = resources[number % resources.length];
    const id = Math.floor(this.#prng.next() * 2 ** 32).toString(36);
    return utf8(`/registry/${resource}/${this.#namespace()}/app-${number}-${id}`);
  }

  #namespace(): string {
    return `team-${String(intBetween(this.#prng, 1, namespaces)).padStart(2, '0')}`;
  }

  /** Takes a random object, so that no other request writes it. */
  #guarded(call: (object: StoredObject) => Call): Call | null {
    const last = this.#idle.pop();
    if (last === undefined) return null;
    const at = intBetween(this.#prng, 0, this.#idle.length);
    const object = this.#idle[at] ?? last;
    if (object !== last) this.#idle[at] = last;
    return call(object);
  }

  #updateEach(): Call | null {
    if (this.#old.length === 0) this.#old = this.#idle.splice(0);
    const object = this.#old.pop();
    return object === undefined ? null : this.#put(object);
  }

  #put({ key, revision }: StoredObject): Call {
    const value = this.#text.draw(intBetween(this.#prng, bytesMin, bytesMax));
    const request = guardedTxn({ key, revision }, { requestPut: { key, value } });
    const written = (now: number): void => {
      this.#idle.push({ key, revision: now });
      this.#bytes += key.length + value.length;
      this.#revision = Math.max(this.#revision, now);
    };
    return { path: '/v3/kv/txn', request, written };
  }

  #delete(object: StoredObject): Call {
    const request = guardedTxn(object, { requestDeleteRange: { key: object.key } });
    const written = (now: number): void => {
      this.#revision = Math.max(this.#revision, now);
    };
    return { path: '/v3/kv/txn', request, written };
  }

  #get(): Call | null {
    if (this.#idle.length === 0) return null;
    const object = must(this.#idle[intBetween(this.#prng, 0, this.#idle.length - 1)], 'in range');
    return { path: '/v3/kv/range', request: { key: object.key }, written: null };
  }

  /** A page in the middle of a list, which continues behind the previous page. */
  #list(): Call {
    const prefix = `/registry/${resources[intBetween(this.#prng, 0, resources.length - 1)]}/`;
    const key = utf8(`${prefix}${this.#namespace()}/`);
    const request = { key, rangeEnd: endOf(prefix), limit: pageLimit, revision: this.#revision };
    return { path: '/v3/kv/range', request, written: null };
  }

  #renew(): Call | null {
    if (this.#leases.length === 0) return null;
    const ID = this.#leases[intBetween(this.#prng, 0, this.#leases.length - 1)];
    return { path: '/v3/lease/keepalive', request: { ID }, written: null };
  }
}

/** As the API server writes: if another client was first, the response has the current object. */
function guardedTxn({ key, revision }: StoredObject, operation: Fields): Fields {
  return {
    compare: [{ target: 'MOD', key, modRevision: revision }],
    success: [operation],
    failure: [{ requestRange: { key } }],
  };
}

/** The end of the range of all keys with a prefix that ends with a slash. */
export function endOf(prefix: string): Uint8Array {
  return utf8(`${prefix.slice(0, -1)}0`);
}
