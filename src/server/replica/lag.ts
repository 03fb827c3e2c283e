import { replicaLimits } from '../../shared/config/reads/replicas.ts';

/** Tells whether a replica keeps up with its parent, by the time that it needs to get an entry. */
export class Lag {
  /** An entry that the parent has named and the replica lacks, and since when. */
  #wanted: { readonly index: number; readonly sinceMs: number } | null = null;
  #isLagging = false;

  /** It stays so until the replica gets an entry in time. */
  get isLagging(): boolean {
    return this.#isLagging;
  }

  /** Whether the replica lacks an entry that may still arrive in time. */
  get isWaiting(): boolean {
    return this.#wanted !== null && !this.#isLagging;
  }

  /** The replica has taken a batch. @param lastIndex the parent's */
  took(appliedIndex: number, lastIndex: number, nowMs: number): void {
    if (this.#wanted !== null && appliedIndex < this.#wanted.index) return;
    const isBehind = appliedIndex < lastIndex;
    this.#isLagging &&= isBehind && this.#isLate(nowMs);
    this.#wanted = isBehind ? { index: lastIndex, sinceMs: nowMs } : null;
  }

  /** @returns true if the replica begins to lag now */
  check(nowMs: number): boolean {
    const begins = !this.#isLagging && this.#isLate(nowMs);
    this.#isLagging ||= begins;
    return begins;
  }

  #isLate(nowMs: number): boolean {
    return this.#wanted !== null && nowMs >= this.#wanted.sinceMs + replicaLimits.lagMsMax;
  }
}
