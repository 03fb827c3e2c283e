import { signal } from '@preact/signals';
import { keysAt, keysWith } from '../../browse/keys.ts';
import type { Etcd } from '../../client/index.ts';
import { ownBytes, textOf } from '../../shared/lib/bytes.ts';
import { looksLikePartOfRecord } from '../../shared/records/record.ts';
import { withoutPause } from '../activity.ts';
import { problemOf } from '../connection.ts';

/** A user reads the first results, and then narrows the search. */
const FOUND_MAX = 1_000;
/** How many keys are read between two updates of the screen. */
const SHOWN_EVERY_KEYS = 500;

/**
 * Finds a text in the names and values below a folder. etcd has no index for that, so this reads
 * all of them, shows how far it is, and can be stopped.
 */
export class Search {
  readonly text: string;
  readonly found: Uint8Array[] = [];
  keysRead = 0;
  isRunning = true;
  /** There may be more: the search has ended after the first results. */
  isFull = false;
  problem: string | null = null;
  /** Rises with every change of the other fields. */
  readonly version = signal(0);
  #isStopped = false;

  constructor(text: string) {
    this.text = text.toLowerCase();
  }

  async run(etcd: Etcd, prefix: Uint8Array): Promise<void> {
    try {
      await withoutPause(() => this.#read(etcd, prefix));
    } catch (error) {
      this.problem = problemOf(error) ?? 'The connection has ended, so some keys were not read.';
    }
    this.isRunning = false;
    this.version.value++;
  }

  get isComplete(): boolean {
    return !this.isRunning && this.problem === null;
  }

  stop(): void {
    this.#isStopped = true;
  }

  async #read(etcd: Etcd, prefix: Uint8Array): Promise<void> {
    for await (const kv of keysAt(etcd, keysWith(prefix))) {
      if (this.#isStopped) return;
      if (looksLikePartOfRecord(kv)) continue;
      const { key, value } = kv;
      // A view would keep the whole response in memory.
      if (this.#matches(key) || this.#matches(value)) this.found.push(ownBytes(key));
      this.isFull = this.found.length >= FOUND_MAX;
      if (++this.keysRead % SHOWN_EVERY_KEYS === 0) this.version.value++;
      if (this.isFull) return;
    }
  }

  #matches(bytes: Uint8Array): boolean {
    return textOf(bytes).toLowerCase().includes(this.text);
  }
}
