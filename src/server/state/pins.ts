/** The readers that need a fixed revision. Compaction pauses for them. */
export class Pins {
  readonly #pins = new Set<{ readonly revision: number }>();

  get count(): number {
    return this.#pins.size;
  }

  /** Whether a reader needs what a compaction to that revision would remove. */
  holds(target: number): boolean {
    for (const { revision } of this.#pins) if (revision < target) return true;
    return false;
  }

  /**
   * Pauses compaction until the returned function is called.
   * @param revision the oldest that the reader needs; by default it reads the rows themselves
   */
  pin(revision = Number.NEGATIVE_INFINITY): () => void {
    const pin = { revision };
    this.#pins.add(pin);
    return () => void this.#pins.delete(pin);
  }
}
