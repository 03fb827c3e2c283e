import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Etcd, EtcdError, PutBuilder } from '../../src/client/index.ts';
import { Code } from '../../src/shared/api/errors/client_errors.ts';
import { assert } from '../../src/shared/lib/assert.ts';
import { intBetween, seededPrng } from '../../src/shared/lib/prng.ts';
import { inParallel } from '../scale/http.ts';

export const smallBytes = 100;
export const hotKeys = 500;
const daySeconds = 86_400;
/** Of so many keys, one has a lease and one a deadline. */
const mixKeys = 20;
const leaseCount = 10;
const txnPutsMax = 125;
const txnBytesMax = 512 * 1024;
const writers = 2;

/** The keys of the benchmark: it writes them in random order, and knows what each must hold. */
export class DataSet {
  readonly keys: number;
  /** How far the current step is. */
  progress = '';
  /** Of the latest acknowledged write. */
  revision = 0;
  /** Transactions that were sent again, because the cluster was making room. */
  refusals = 0;
  readonly #etcd: Etcd;
  readonly #signal: AbortSignal;
  /** The latest acknowledged version of each key that is overwritten. */
  readonly #hot = new Map<string, { readonly revision: number; readonly value: string }>();

  constructor(etcd: Etcd, keys: number, signal: AbortSignal) {
    this.#etcd = etcd;
    this.keys = keys;
    this.#signal = signal;
  }

  /** @param hasDeadlines false for etcd, which has only leases */
  async create(hasDeadlines: boolean): Promise<void> {
    const etcd = this.#etcd;
    const grant = () => etcd.lease(daySeconds, { keepalive: false }).grant();
    const leases = await Promise.all(Array.from({ length: leaseCount }, grant));
    const order = shuffled(this.keys);
    await this.#write(this.keys, smallBytes, (turn) => {
      const i = order[turn] as number;
      const put = etcd.put(keyOf(i)).value(textOf(i, bytesOf(i)));
      const lease = i % mixKeys === 0 && leases[(i / mixKeys) % leaseCount];
      if (lease) return put.lease(lease);
      return i % mixKeys === 1 && hasDeadlines ? put.ttl(daySeconds) : put;
    });
  }

  /** Further keys, which expire during the next step. */
  createBrief(): Promise<void> {
    const put = (i: number) => this.#etcd.put(`brief/${i}`).value('').ttl(2);
    return this.#write(Math.ceil(this.keys / 100), smallBytes, put);
  }

  /** Overwrites a few keys in turn. */
  overwrite(count: number, bytes: number): Promise<void> {
    const nameOf = (i: number) => `hot/${i % hotKeys}`;
    const put = (i: number) => this.#etcd.put(nameOf(i)).value(textOf(i, bytes));
    return this.#write(count, bytes, put, (i, revision) => {
      if (revision < (this.#hot.get(nameOf(i))?.revision ?? 0)) return;
      this.#hot.set(nameOf(i), { revision, value: textOf(i, bytes) });
    });
  }

  /** Reads all keys in pages. @param first those before it are deleted @throws if one is wrong */
  async verify(first = 0): Promise<string> {
    const etcd = this.#etcd;
    const list = etcd.getAll().prefix('k/').limit(1_000);
    let [i, cursor] = [first, null as string | null];
    do {
      const page = await list.page(cursor);
      if (cursor === null) {
        // A later write makes the other pages reads of the past.
        list.revision(page.revision);
        await etcd.put('other', '');
      }
      for (const kv of page.kvs) {
        const isRight = kv.key === keyOf(i) && kv.string() === textOf(i, bytesOf(i));
        assert(isRight && Boolean(kv.lease) === i % mixKeys < 2, `${keyOf(i)} is lost or wrong`);
        i++;
      }
      this.progress = `${i} of ${this.keys} keys read`;
      cursor = page.cursor;
    } while (cursor !== null);
    assert(i === this.keys, `the keys from ${keyOf(i)} on are lost`);
    for (const [key, { value }] of this.#hot) {
      assert((await etcd.get(key)) === value, `the last write of ${key} is lost`);
    }
    assert((await etcd.getAll().prefix('brief/').count()) === 0, 'keys have outlived their TTL');
    return `all ${i - first + this.#hot.size} keys are right`;
  }

  async #write(
    count: number,
    bytes: number,
    putOf: (i: number) => PutBuilder,
    acknowledged?: (i: number, revision: number) => void,
  ): Promise<void> {
    const each = Math.min(txnPutsMax, Math.floor(txnBytesMax / bytes));
    await inParallel(Math.ceil(count / each), writers, this.#signal, async (txn) => {
      const length = Math.min(each, count - txn * each);
      const numbers = Array.from({ length }, (_, i) => txn * each + i);
      const revision = await this.#commit(numbers.map(putOf));
      for (const i of numbers) acknowledged?.(i, revision);
      this.revision = Math.max(this.revision, revision);
      this.progress = `${txn * each + length} of ${count} puts`;
    });
  }

  async #commit(puts: readonly PutBuilder[]): Promise<number> {
    for (const endMs = performance.now() + 120_000; ; this.refusals++) {
      try {
        return (
          await this.#etcd
            .txn()
            .then(...puts)
            .commit()
        ).revision;
      } catch (error) {
        if ((error as EtcdError).code !== Code.resourceExhausted) throw error;
        if (performance.now() > endMs) throw error;
      }
      await sleep(250, undefined, { signal: this.#signal });
    }
  }
}

/** An id of 32 hexadecimal digits. The ids sort like their numbers. */
export function keyOf(i: number): string {
  const rest = createHash('md5').update(String(i)).digest('hex').slice(8);
  return `k/${(512 * i).toString(16).padStart(8, '0')}${rest}`;
}

/** Most values have 20 to 180 bytes, one in fifty 1 to 3 kB, and a few neighbours 300 kB. */
function bytesOf(i: number): number {
  if (i % 100_000 < 10) return 300_000;
  return i % 50 === 7 ? 1_000 + (i % 2_001) : 20 + ((37 * i) % 161);
}

function shuffled(count: number): Uint32Array {
  const [prng, order] = [seededPrng(count), new Uint32Array(count)];
  for (let i = 0; i < count; i++) {
    const other = intBetween(prng, 0, i);
    order[i] = order[other] as number;
    order[other] = i;
  }
  return order;
}

function textOf(i: number, bytes: number): string {
  return String(i).padEnd(bytes, '.');
}
