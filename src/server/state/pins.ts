/** The readers that need a fixed revision. Compaction pauses for them. */
export class Pins {
  #count = 0;

  get count(): number {
    return this.#count;
  }

  /** Pauses compaction until the returned function is called. */
  pin(): () => void {
    let pinned = true;
    this.#count++;
    return () => {
      if (pinned) this.#count--;
      pinned = false;
    };
  }
}
