import type {
  ChangeStep,
  Collection,
  Records,
  ReindexStep,
} from '../../../src/client/records/index.ts';
import type { Bounds } from '../../../src/client/records/keys.ts';

/** The order that the reference promises, without any encoding. */
export function compareParts(a: readonly unknown[], b: readonly unknown[]): number {
  const differences = a.slice(0, b.length).map((part, at) => compare(part, b[at]));
  return differences.find(Boolean) ?? a.length - b.length;
}

function compare(a: unknown, b: unknown): number {
  const rank = (part: unknown) => ['number', 'string', 'boolean'].indexOf(typeof part);
  if (typeof a !== typeof b) return rank(a) - rank(b);
  if (typeof a !== 'string') return a === b ? 0 : Number(a) - Number(b);
  const points = (text: unknown) => [...`${text}`].map((char) => char.codePointAt(0));
  return compareParts(points(a), points(b));
}

export function isWithin(part: unknown, { gt, gte, lt, lte, prefix }: Bounds): boolean {
  const meets = (bound: unknown, ...signs: number[]) =>
    bound === undefined ||
    (typeof bound === typeof part && signs.includes(Math.sign(compare(part, bound))));
  const hasPrefix =
    prefix === undefined || (typeof part === 'string' && part.startsWith(`${prefix}`));
  return hasPrefix && meets(gt, 1) && meets(gte, 0, 1) && meets(lt, -1) && meets(lte, -1, 0);
}

export async function reindexAll(db: Records, of: Collection) {
  const steps: ReindexStep[] = [];
  do steps.push(await db.reindex(of, { cursor: steps.at(-1)?.cursor }));
  while (steps.at(-1)?.cursor);
  return {
    duplicates: steps.flatMap((step) => step.duplicates),
    invalid: steps.flatMap((step) => step.invalid.map(({ id }) => id)),
  };
}

/** @returns the count of each step */
export async function allSteps(step: (cursor: string | undefined) => Promise<ChangeStep>) {
  const counts: number[] = [];
  for (let cursor: string | undefined; counts.length < 200; ) {
    const done = await step(cursor);
    counts.push(done.count);
    if (done.cursor === null) return counts;
    cursor = done.cursor;
  }
  throw new Error('the steps do not end');
}
