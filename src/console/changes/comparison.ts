import { signal } from '@preact/signals';
import { sideBySide } from '../../browse/changes.ts';
import { type Keys, keyAfter, keysAt } from '../../browse/keys.ts';
import type { Etcd } from '../../client/index.ts';
import type { KeyInBoth } from '../../shared/records/record_reader.ts';
import { differenceOf, type KeyDifference } from './listed_change.ts';

/** Rows read beyond the visible ones. */
const AHEAD = 200;
/** How often the screen shows how many keys have been compared. */
const SHOWN_EVERY_MS = 100;

/** Two revisions of the same keys. 0: the current revision. */
export interface Compared {
  readonly from: number;
  readonly to: number;
  /** Leaves out the keys that are equal; otherwise those that the first revision does not have. */
  readonly isOnlyDifferent: boolean;
}

/** Keys at two revisions, read in pages as the user scrolls. */
export class Comparison {
  readonly compared: Compared;
  readonly rows: KeyDifference[] = [];
  /** Keys that were compared, also those without a row. */
  keysRead = 0;
  isComplete = false;
  /** Rises with every change of the other fields. */
  readonly version = signal(0);
  readonly #etcd: Etcd;
  readonly #keys: Keys;
  readonly #signal: AbortSignal;
  #from: Uint8Array;
  #rowsWanted = AHEAD;
  #isReading = false;

  constructor(etcd: Etcd, keys: Keys, compared: Compared, signal: AbortSignal) {
    this.#etcd = etcd;
    this.#keys = keys;
    this.#signal = signal;
    this.#from = keys.key;
    this.compared = compared;
  }

  /** Reads until there are rows behind this one. */
  async read(row = 0): Promise<void> {
    this.#rowsWanted = Math.max(this.#rowsWanted, row + AHEAD);
    if (this.#signal.aborted || this.#isReading || this.isComplete) return;
    if (this.rows.length >= this.#rowsWanted) return;
    this.#isReading = true;
    try {
      await this.#read();
    } finally {
      this.#isReading = false;
      this.version.value++;
    }
  }

  async #read(): Promise<void> {
    const { from, to } = this.compared;
    const keys = { ...this.#keys, key: this.#from };
    let shownMs = performance.now();
    for await (const pair of sideBySide(
      keysAt(this.#etcd, keys, from),
      keysAt(this.#etcd, keys, to),
    )) {
      if (this.#signal.aborted) return;
      const { key } = (pair.before ?? pair.after) as NonNullable<KeyInBoth['before']>;
      this.keysRead++;
      this.#from = keyAfter(key);
      const row = differenceOf(key, pair.before?.value ?? null, pair.after?.value ?? null);
      const isShown = this.compared.isOnlyDifferent ? !row.isEqual : row.before !== null;
      if (isShown) this.rows.push(row);
      if (this.rows.length >= this.#rowsWanted) return;
      if (performance.now() - shownMs < SHOWN_EVERY_MS) continue;
      this.version.value++;
      shownMs = performance.now();
    }
    this.isComplete = true;
  }
}
