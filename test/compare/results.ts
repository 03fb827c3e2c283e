import type { Etcd, EtcdError, KeyValue, Page } from '../../src/client/index.ts';

interface Entry {
  readonly key: string;
  readonly id: string;
  /** Whether the call has made its last write. */
  effect: 'done' | 'none' | 'unknown';
}

/** What the calls of one run have got. No load and no fault excuses a wrong result. */
export class Results {
  readonly wrong: string[] = [];
  readonly calls: Entry[] = [];
  readonly #taken = new Set<string>();
  readonly #holders = new Map<string, { token: number; isHeld(): boolean }>();

  /** @param rule says what is right */
  expect(isRight: boolean, rule: string): void {
    if (!isRight) this.wrong.push(`it is not true that ${rule}`);
  }

  /** @param run returns false if it has changed nothing */
  async record(key: string, id: string, run: () => PromiseLike<unknown>): Promise<void> {
    const entry: Entry = { key, id, effect: 'unknown' };
    this.calls.push(entry);
    try {
      entry.effect = (await run()) === false ? 'none' : 'done';
    } catch (error) {
      // Each release has its own class of errors.
      if ((error as EtcdError).outcome === 'none') entry.effect = 'none';
      throw error;
    }
  }

  /** The number of calls with this key so far. */
  begun(key: string): number {
    return this.calls.filter((call) => call.key === key).length;
  }

  /** A call has got something that only one may get. */
  once(what: string): void {
    this.expect(!this.#taken.has(what), `only one call gets ${what}`);
    this.#taken.add(what);
  }

  /** A call has got a lock. @param isHeld whether its holder may still rely on it */
  acquired(lock: string, token: number, isHeld: () => boolean): void {
    if (!isHeld()) return;
    const last = this.#holders.get(lock);
    this.expect(!last?.isHeld(), `the lock of ${lock} has one holder`);
    this.expect(token > (last?.token ?? 0), `the fencing tokens of ${lock} rise`);
    this.#holders.set(lock, { token, isHeld });
  }
}

/** Compares the store with what the calls were told. */
export type Check = (etcd: Etcd, results: Results) => Promise<void>;

/** Each call adds one to a count, which its key has below this prefix. */
export function counts(prefix: string, countOf: (kv: KeyValue) => number): Check {
  return async (etcd, results) => {
    const found = new Map<string, number>();
    let cursor: string | null = null;
    do {
      const page: Page = await etcd.namespace(prefix).getAll().limit(1_000).page(cursor);
      for (const kv of page.kvs) found.set(kv.key, countOf(kv));
      cursor = page.cursor;
    } while (cursor);
    for (const key of new Set(results.calls.map((call) => call.key))) {
      const own = results.calls.filter((call) => call.key === key);
      const least = own.filter(({ effect }) => effect === 'done').length;
      const most = own.filter(({ effect }) => effect !== 'none').length;
      const count = found.get(key) ?? 0;
      const rule = `the count ${count} of ${prefix + key} is from ${least} to ${most}`;
      results.expect(count >= least && count <= most, rule);
    }
  };
}

/** No key is left with the name of a call that has succeeded, or of that call's key. */
export function leavesNone(name: 'id' | 'key'): Check {
  return async (etcd, results) => {
    const left = new Set(await etcd.getAll().keys());
    for (const call of results.calls) {
      results.expect(call.effect !== 'done' || !left.has(call[name]), `${call[name]} is gone`);
    }
  };
}
