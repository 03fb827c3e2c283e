import { NOT_TEXT } from '../../shared/records/second_key.ts';
import type { Namespace, Txn } from '../index.ts';

/** The place of the metadata of the empty name. No key has that name, and no list reaches it. */
const KEY = NOT_TEXT;

/**
 * Says whether the last `edgetcd kv copy` to a prefix has succeeded. The record is a key below that
 * prefix, so a restore or a deletion that takes the copied keys away takes the record too.
 * Methods throw an EtcdError.
 */
export class CopyRecord {
  readonly #etcd: Namespace;
  readonly #binding: string;

  /** @param binding the name of the copied namespace in the Worker's env */
  constructor(etcd: Namespace, binding: string) {
    this.#etcd = etcd;
    this.#binding = binding;
  }

  /** Withdraws an earlier success, which may be that of an abandoned move. @returns the revision */
  async begin(): Promise<number> {
    return (await this.#etcd.put(KEY).value(this.#text('copying'))).revision;
  }

  /** @returns false if a restore or a deletion has undone the {@link begin} of that revision */
  async finish(begun: number): Promise<boolean> {
    const put = this.#etcd.put(KEY).value(this.#text('copied'));
    const ifKept = this.#etcd.if(KEY, 'Mod', '>', begun - 1);
    return (await ifKept.then(put).commit()).succeeded;
  }

  ifCopied(): Txn {
    return this.#etcd.if(KEY, 'Value', '==', this.#text('copied'));
  }

  async isCopied(): Promise<boolean> {
    return (await this.ifCopied().commit()).succeeded;
  }

  /** The record outlasts the move, and an app may read the whole prefix with `getAll().json()`. */
  #text(state: 'copying' | 'copied'): string {
    return JSON.stringify(`${state} from ${this.#binding}`);
  }
}
