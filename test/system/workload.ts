import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { MessageInitShape } from '@bufbuild/protobuf';
import { Lock } from '../../src/shared/api/gen/lock_pb.ts';
import {
  Compare_CompareResult,
  Compare_CompareTarget,
  KV,
  Lease,
  type RequestOpSchema,
} from '../../src/shared/api/gen/rpc_pb.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { intBetween, type Prng } from '../../src/shared/lib/prng.ts';
import { chance, pick, pickWeighted } from '../sim/random.ts';
import type { Door } from './doors/door.ts';
import type { History } from './history.ts';
import { ALL, DATA, LEASED, LOCK, prefixRange, uniquePut } from './keys.ts';

export interface Client {
  readonly name: string;
  readonly door: Door;
}

type Operation = MessageInitShape<typeof RequestOpSchema>;

/** Few keys, so that clients meet. */
const KEYS = 8;
export const LEASE_SECONDS_MAX = 4;

/** What clients do. Each method is one step of one client. @throws CallError */
export class Workload {
  readonly #history: History;
  readonly #prng: Prng;
  readonly #valueBytesMax: number;

  constructor(history: History, prng: Prng, valueBytesMax: number) {
    this.#history = history;
    this.#prng = prng;
    this.#valueBytesMax = valueBytesMax;
  }

  useKeys(client: Client): Promise<unknown> {
    const [history, prng] = [this.#history, this.#prng];
    const { put, range, deleteRange, txn } = KV.method;
    const step = pickWeighted<() => Promise<unknown>>(prng, [
      [() => history.call(client, put, this.#put()), 8],
      [() => history.call(client, range, { ...this.#range(), serializable: chance(prng, 0.2) }), 5],
      [() => history.call(client, txn, this.#txn()), 4],
      [() => history.call(client, deleteRange, this.#deletion(this.#key())), 1],
    ]);
    return step();
  }

  /** One lease from its grant on: with a key, perhaps a lock, and not always revoked. */
  async useLease(client: Client, signal: AbortSignal): Promise<void> {
    const [history, prng] = [this.#history, this.#prng];
    const ID = await this.leaseKey(client, intBetween(prng, 2, LEASE_SECONDS_MAX));
    const request = { name: utf8(LOCK), lease: ID };
    const held = chance(prng, 0.6) ? await history.call(client, Lock.method.lock, request) : null;
    for (let count = intBetween(prng, 0, 3); count > 0 && !signal.aborted; count--) {
      await sleep(intBetween(prng, 0, 700));
      await history.call(client, Lease.method.leaseKeepAlive, { ID });
    }
    if (held && chance(prng, 0.8))
      await history.call(client, Lock.method.unlock, { key: held.key });
    if (chance(prng, 0.4)) await history.call(client, Lease.method.leaseRevoke, { ID });
  }

  /** Asks for the lock with this lease or a new one, and leaves the lease to expire. */
  async lock(client: Client, id?: bigint): Promise<void> {
    const lease = id ?? (await this.leaseKey(client, 2));
    await this.#history.call(client, Lock.method.lock, { name: utf8(LOCK), lease });
  }

  /** Grants a lease, and puts a key with it. @returns its id */
  async leaseKey(client: Client, seconds: number): Promise<bigint> {
    const ID = BigInt(randomInt(1, 2 ** 47));
    await this.#history.call(client, Lease.method.leaseGrant, { ID, TTL: BigInt(seconds) });
    await this.#history.call(client, KV.method.put, { ...uniquePut(LEASED + ID), lease: ID });
    return ID;
  }

  #key(): string {
    return `${DATA}${intBetween(this.#prng, 1, KEYS)}`;
  }

  /** The sizes are spread evenly over the orders of magnitude, and both extremes are common. */
  #put(key = this.#key(), bytesMax = this.#valueBytesMax) {
    const spread = Math.floor(bytesMax ** this.#prng.next());
    const bytes = pickWeighted(this.#prng, [
      [0, 2],
      [spread, 37],
      [bytesMax, 1],
    ]);
    return { ...uniquePut(key, bytes), prevKv: chance(this.#prng, 0.3) };
  }

  #range() {
    if (chance(this.#prng, 0.7)) return { key: utf8(this.#key()) };
    const limit = pick(this.#prng, [0n, 3n]);
    return { ...prefixRange(ALL), limit, keysOnly: chance(this.#prng, 0.5) };
  }

  #deletion(key: string) {
    const keys = chance(this.#prng, 0.7) ? prefixRange(key) : { key: utf8(key) };
    return { ...keys, prevKv: chance(this.#prng, 0.5) };
  }

  #txn() {
    const prng = this.#prng;
    const branch = (): Operation[] => {
      const read: Operation = { request: { case: 'requestRange', value: this.#range() } };
      if (chance(prng, 0.2)) return [read];
      const [key, other] = [this.#key(), this.#key()];
      // Both branches have to fit into one request.
      const value = this.#put(key, this.#valueBytesMax / 2);
      const put: Operation = { request: { case: 'requestPut', value } };
      if (key === other || chance(prng, 0.7)) return [put, read];
      return [put, { request: { case: 'requestDeleteRange', value: this.#deletion(other) } }];
    };
    const revision = BigInt(Math.max(0, this.#history.floor - intBetween(prng, 0, 20)));
    const compare = {
      key: utf8(this.#key()),
      target: Compare_CompareTarget.MOD,
      result: Compare_CompareResult.LESS,
      targetUnion: { case: 'modRevision', value: revision } as const,
    };
    return { compare: [compare], success: branch(), failure: branch() };
  }
}
