/**
 * An undo log of the current command. Commands change the state in place, so that each step of a
 * transaction sees the ones before it; a command that fails is rolled back completely.
 */
export class UndoLog {
  #undo: (() => void)[] = [];

  get length(): number {
    return this.#undo.length;
  }

  /** Records how to undo the next change. */
  record(undo: () => void): void {
    // Most commands need one entry, and push() would allocate room for seventeen.
    if (this.#undo.length === 0) this.#undo = [undo];
    else this.#undo.push(undo);
  }

  /** Keeps all changes since the last commit. */
  commit(): void {
    if (this.#undo.length > 0) this.#undo = [];
  }

  /** Undoes all changes since the last commit, the newest first. */
  rollback(): void {
    const undo = this.#undo;
    this.#undo = [];
    for (let i = undo.length - 1; i >= 0; i--) undo[i]?.();
  }
}
