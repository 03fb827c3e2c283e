import { kvMoveLimits } from '../../shared/config/workers_kv.ts';
import { concatBytes, utf8 } from '../../shared/lib/bytes.ts';
import { NOT_TEXT } from '../../shared/records/second_key.ts';
import type { KeyValue, Namespace, Operation, Txn } from '../index.ts';

/**
 * Orders the writes that wait for a key during a move. The *arrival* of a write is the revision of
 * its first transaction. The queue is a key whose value is the latest arrival that has reached both
 * stores. The mark cannot keep that number, because the next write replaces the mark and may fail.
 *
 * Only a write that has to wait creates the queue, so most keys never have a queue.
 */
export class WriteQueue {
  readonly #etcd: Namespace;
  readonly #key: Uint8Array;

  constructor(etcd: Namespace, name: string) {
    this.#etcd = etcd;
    // A copy finds this key among the marks, and passes over it because its value is a number.
    this.#key = concatBytes([NOT_TEXT, NOT_TEXT, NOT_TEXT, utf8(name)]);
  }

  /** Always writes, so that no two writes have the same arrival. */
  join(): Operation {
    // The queue expires together with the mark, so that the cluster wakes up only once for both.
    const put = () => this.#etcd.put(this.#key).ttl(kvMoveLimits.markSeconds);
    return this.#ifExists()
      .then(put().touch())
      .else(put().value(sortable(0)));
  }

  /** Tells the waiting writes that the write with this arrival has reached both stores. */
  finish(arrival: number): Operation {
    return this.#ifExists().then(this.#etcd.put(this.#key).value(sortable(arrival)).ignoreLease());
  }

  /** Reads the key for {@link isOfThisCluster}. */
  get(): Operation {
    return this.#etcd.get(this.#key);
  }

  /** Adds the condition that a write with a later arrival has reached both stores. */
  andOvertaken(txn: Txn, arrival: number): Txn {
    return txn.and(this.#key, 'Value', '>', sortable(arrival));
  }

  #ifExists(): Txn {
    return this.#etcd.if(this.#key, 'Create', '>', 0);
  }
}

/** An imported queue may name a revision of another cluster, until a write finishes here. */
export function isOfThisCluster(queue: KeyValue): boolean {
  return queue.number() < queue.modRevision;
}

/** A transaction compares values as bytes. */
function sortable(revision: number): string {
  return `${revision}`.padStart(`${Number.MAX_SAFE_INTEGER}`.length, '0');
}
