import { type Change, sizeOf } from '../shared/records/record.ts';

/** In the order in which a user must see them. */
export const KINDS = ['delete', 'change', 'create'] as const;
export type Kind = (typeof KINDS)[number];

export function kindOf({ before, after }: Change): Kind {
  return after === null ? 'delete' : before === null ? 'create' : 'change';
}

/** What a confirmation shows of any number of changes. */
export class Summary {
  readonly counts: Record<Kind, number> = { delete: 0, change: 0, create: 0 };
  /** The first changes of each kind. */
  readonly shown: Record<Kind, Change[]> = { delete: [], change: [], create: [] };
  bytes = 0;
  readonly #shownMax: number;

  constructor(shownMax: number) {
    this.#shownMax = shownMax;
  }

  add(changes: Iterable<Change>): void {
    for (const change of changes) {
      this.bytes += sizeOf(change);
      const kind = kindOf(change);
      if (this.counts[kind]++ < this.#shownMax) this.shown[kind].push(change);
    }
  }

  get total(): number {
    return KINDS.reduce((sum, kind) => sum + this.counts[kind], 0);
  }

  /** `delete 5, change 0, create 150` */
  get text(): string {
    return KINDS.map((kind) => `${kind} ${this.counts[kind].toLocaleString('en')}`).join(', ');
  }
}
