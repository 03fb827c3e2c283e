/** Recognizes the items of a list after a validator or an update has changed it. */
import { childOf, isFields, isSame, printed } from './tree.ts';

/** The earlier position of an item. */
export interface Origin {
  readonly at: number;
  /** Other earlier items resemble it as much. */
  readonly isGuess?: boolean;
}

/** For each item that a read shows, its position in the stored list. Null if that is unknown. */
export function storedPositions(stored: unknown[], seen: unknown[]): number[] | null {
  const alike = matcherOf(stored, new Set(stored.keys()));
  const found = seen.map(alike).flatMap((origin) => (origin && !origin.isGuess ? origin.at : []));
  if (new Set(found).size === seen.length) return found;
  return stored.length === seen.length ? [...seen.keys()] : null;
}

/**
 * For each item that a function has returned, the one that it was given: the same object, or an
 * equal value, or else the most similar of those that are left. A new item has none.
 */
export function originsOf(
  seen: unknown[],
  next: unknown[],
  originals: ReadonlyMap<unknown, unknown>,
): (Origin | undefined)[] {
  const origins: (Origin | undefined)[] = [];
  const left = new Set(seen.keys());
  for (const markOf of [(item: unknown) => originals.get(item), printed]) {
    const positions = positionsBy(left, (at) => [markOf(seen[at])]);
    positions.delete(undefined);
    for (const [to, item] of next.entries()) {
      const at = origins[to] ? undefined : positions.get(markOf(item))?.shift();
      if (at !== undefined && left.delete(at)) origins[to] = { at };
    }
  }
  for (const [to, match] of next.map(matcherOf(seen, left)).entries()) {
    if (!origins[to] && match && !match.isGuess && left.delete(match.at)) origins[to] = match;
  }
  const alike = matcherOf(seen, left);
  const placeOf = (at: number) => origins.findIndex((origin) => origin?.at === at);
  const [first, last] = [placeOf(0), placeOf(seen.length - 1)];
  return next.map((item, to) => {
    let origin = origins[to] ?? alike(item);
    if (origin && !origin.isGuess) return origin;
    if (seen.length === next.length && left.has(to)) origin = { at: to };
    // A list of the latest events gains an item at one end, and loses a similar one at the other.
    else if (to < first || (last >= 0 && to > last)) return undefined;
    return origin && isSame(idOf(seen[origin.at]), idOf(item)) ? origin : undefined;
  });
}

/** An item with another `id` is another item, however much else they share. */
const idOf = (item: unknown) => childOf(item, 'id');

/** The fields that tell an item from others. Numbers change more often than text, and collide. */
function namesOf(item: unknown): unknown[] {
  if (idOf(item) !== undefined) return [printed(idOf(item))];
  const texts = fieldsOf(item).filter(([, value]) => typeof value === 'string');
  return (texts.length > 0 ? texts : fieldsOf(item)).map(printed);
}

const fieldsOf = (item: unknown) => (isFields(item) ? Object.entries(item) : []);

/** Finds the candidate that alone has most of an item's names. Another shared field is a guess. */
function matcherOf(items: unknown[], candidates: ReadonlySet<number>) {
  const named = positionsBy(items.keys(), (at) => namesOf(items[at]));
  const sharing = positionsBy(candidates, (at) => fieldsOf(items[at]).map(printed));
  return (item: unknown): Origin | undefined => {
    const votes = new Map<number, number>();
    for (const field of fieldsOf(item)) {
      const [at] = sharing.get(printed(field)) ?? [];
      if (at !== undefined) votes.set(at, 0);
    }
    for (const name of namesOf(item)) {
      const [at = -1, other] = named.get(name) ?? [];
      if (candidates.has(at) && other === undefined) votes.set(at, (votes.get(at) ?? 0) + 1);
    }
    const [best, second] = [...votes].sort((a, b) => b[1] - a[1]);
    return best && { at: best[0], isGuess: best[1] === (second?.[1] ?? 0) };
  };
}

function positionsBy(all: Iterable<number>, marksAt: (at: number) => unknown[]) {
  const positions = new Map<unknown, number[]>();
  for (const at of all) {
    for (const mark of marksAt(at)) {
      if (!positions.has(mark)) positions.set(mark, []);
      positions.get(mark)?.push(at);
    }
  }
  return positions;
}
