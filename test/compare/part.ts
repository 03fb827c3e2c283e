import type { Release } from './release.ts';

export interface Sides {
  readonly earlier: Release;
  readonly later: Release;
}

/** A way in which the later release serves a program worse than the earlier one. */
export interface Finding {
  /** What the program does. The report has the smallest finding of each subject and figure. */
  readonly subject: string;
  /** What differs. */
  readonly figure: string;
  readonly size: number;
  /** The program, and its results with both releases. */
  readonly text: string;
  /** What the rows of accepted.ts may ask about the program. */
  readonly facts: Readonly<Record<string, unknown>>;
  /** Looks for a smaller program with the same difference. @param isOpen no row accepts it */
  shrink?(isOpen: (finding: Finding) => boolean): Promise<Finding>;
}

/** One kind of program that runs with both releases. */
export interface Part {
  readonly name: string;
  /** The number of its seeds for each one of `--scenarios`. */
  readonly share: number;
  compare(seed: number, sides: Sides): Promise<Finding[]>;
}
