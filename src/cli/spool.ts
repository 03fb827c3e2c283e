import { closeSync, readSync, writeFileSync } from 'node:fs';
import { deserialize, serialize } from 'node:v8';
import { openUnnamed } from '../node/common/unnamed_file.ts';
import { importLimits } from '../shared/config/import.ts';

/** A list of any size. What does not fit in memory goes to a temporary file. */
export class Spool<T> implements Iterable<T> {
  readonly #held: Buffer[] = [];
  #heldBytes = 0;
  /** Of the items in the file. */
  readonly #sizes: number[] = [];
  #file: number | null = null;

  push(item: T): void {
    const bytes = serialize(item);
    if (this.#heldBytes < importLimits.pipedBytesMax) {
      this.#held.push(bytes);
      this.#heldBytes += bytes.length;
      return;
    }
    this.#file ??= openUnnamed();
    writeFileSync(this.#file, bytes);
    this.#sizes.push(bytes.length);
  }

  *[Symbol.iterator](): Generator<T> {
    for (const bytes of this.#held) yield deserialize(bytes);
    if (this.#file === null) return;
    let at = 0;
    for (const size of this.#sizes) {
      const bytes = Buffer.alloc(size);
      at += readSync(this.#file, bytes, 0, size, at);
      yield deserialize(bytes);
    }
  }

  [Symbol.dispose](): void {
    if (this.#file !== null) closeSync(this.#file);
  }
}
