import { KEYS_MAX, PAGE_RECORDS } from '../../shared/config/records.ts';
import { type CallOptions, Code, EtcdError, type Namespace } from '../index.ts';
import type { Collection } from './collection.ts';
import { type ListOptions, list, QUERY_NAMES, type Query, type RecordPage } from './list.ts';
import { type ReindexOptions, type ReindexStep, reindex } from './reindex.ts';
import { Snapshot } from './snapshot.ts';
import { Draft, type Transaction } from './transaction.ts';

/** The records of a client or a namespace. Each call is a transaction of its own. */
export interface Records extends Transaction<[options?: CallOptions]> {
  /** A page of records, in the order of an index or of their ids. */
  list<T, Indexes, Name extends keyof Indexes | undefined = undefined>(
    of: Collection<T, unknown, Indexes>,
    options?: ListOptions<NoInfer<Indexes>, Name>,
  ): Promise<RecordPage<T>>;
  /**
   * Makes all writes of the function, or none. It runs again if something that it has read has
   * changed, so it should have no other effects. @returns what its last run has returned
   */
  transact<T>(work: (tx: Transaction) => T | Promise<T>, options?: CallOptions): Promise<T>;
  /** One step of writing the missing index keys, and of deleting the stale ones. */
  reindex(of: Collection, options?: ReindexOptions): Promise<ReindexStep>;
}

/** Reads and writes records through a client or a namespace. It makes no call by itself. */
export function records(etcd: Namespace): Records {
  if (typeof etcd?.pace !== 'function') {
    throw new TypeError('records() takes a client: new Etcd({ binding })');
  }
  const run: Records['transact'] = (work, options = {}) => transact(etcd, work, options);
  return {
    transact: run,
    get: (of, id, options) => run((tx) => tx.get(of, id), options),
    find: (of, index, parts, options) => run((tx) => tx.find(of, index, parts), options),
    create: (of, id, record, options) => run((tx) => tx.create(of, id, record), options),
    put: (of, id, record, options) => run((tx) => tx.put(of, id, record), options),
    update: (of, id, edit, options) => run((tx) => tx.update(of, id, edit), options),
    delete: (of, id, options) => run((tx) => tx.delete(of, id), options),
    async list<T>({ definition }: Collection, options: object = {}) {
      checkOptions(options, QUERY_NAMES);
      const { limit = PAGE_RECORDS }: Query = options;
      if (!(Number.isInteger(limit) && limit > 0 && limit <= KEYS_MAX)) {
        throw new TypeError(`limit is ${limit}: it must be a whole number from 1 to ${KEYS_MAX}`);
      }
      const page = paged(etcd, options, limit, (left, keys) =>
        list(etcd, left, definition, options, keys),
      );
      return page as Promise<RecordPage<T>>;
    },
    async reindex({ definition }, options = {}) {
      checkOptions(options, ['cursor']);
      // The records fit into one call with their index keys. A nested transaction takes one more.
      const limit = Math.floor((KEYS_MAX - 1) / (definition.indexes.length + 1));
      return paged(etcd, options, limit, (left, keys) =>
        reindex(etcd, left, definition, options, keys),
      );
    },
  };
}

async function transact<T>(
  etcd: Namespace,
  work: (tx: Transaction) => T | Promise<T>,
  options: CallOptions,
): Promise<T> {
  checkOptions(options);
  const { attempts, left, before } = etcd.pace(options);
  for (let keys: string[] = []; ; ) {
    const snapshot = new Snapshot(etcd, left);
    const draft = new Draft(snapshot);
    const prepare = async () => {
      // One call reads all that the last run has needed, and corrects its guesses.
      await snapshot.load(keys);
      try {
        return { result: await work(draft), ...(await draft.finish(etcd)) };
      } catch (error) {
        // The function may have wrapped the error of a read, or have thrown a like one of its own.
        if (await snapshot.load([]).catch(isRevisionGone)) return null;
        throw error;
      }
    };
    const run = await before(prepare());
    if (run) {
      const { result, txn } = run;
      if (!txn || (await attempts.commit(txn.op().requestTxn ?? {})).succeeded) return result;
    }
    keys = draft.keys;
    // A run that has read nothing has only guessed wrong, and has no rival to wait for.
    if (!run || snapshot.known.size > 0) await attempts.pause();
  }
}

/** Works on a page. It begins again with fewer keys if their records exceed a response. */
async function paged<T>(
  etcd: Namespace,
  options: CallOptions,
  limit: number,
  work: (left: () => CallOptions, limit: number) => Promise<T>,
): Promise<T> {
  const { attempts, left } = etcd.pace(options);
  for (let keys = limit; ; await attempts.pause()) {
    try {
      return await work(left, keys);
    } catch (error) {
      if (hasCode(error, Code.resourceExhausted) && keys > 1) keys = Math.ceil(keys / 8);
      else if (!isRevisionGone(error)) throw error;
    }
  }
}

const hasCode = (error: unknown, code: Code) => error instanceof EtcdError && error.code === code;

/** A compaction or a restore has come between two reads. */
const isRevisionGone = (error: unknown) => hasCode(error, Code.outOfRange);

/** A misspelt condition would select too many records, and a `ttl` would keep one for ever. */
function checkOptions(options: object, own: readonly string[] = []): void {
  const names = [...own, 'timeoutMs', 'signal'];
  const isObject = typeof options === 'object' && options !== null;
  const wrong = isObject ? Object.keys(options).find((name) => !names.includes(name)) : options;
  if (wrong === undefined) return;
  throw new TypeError(`${wrong} is not an option of this call: it takes { ${names.join(', ')} }`);
}
