import type { Mutant } from './mutant.ts';

/** Bugs of `edgetcd/records`. */
export const COLLECTION_MUTANTS: readonly Mutant[] = [
  {
    name: 'listed-range-unguarded',
    origin: 'a phantom: a transaction compares only the records that it has seen',
    effect: 'a transaction commits although its list has gained a record',
    edits: [
      {
        file: 'src/client/records/transaction.ts',
        find: 'const range of this.#guarded',
        replace: 'const range of MUTATED ? [] : this.#guarded',
      },
    ],
  },
];
