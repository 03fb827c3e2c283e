/** Recognizes the items of a list after a validator or an update has changed it. */
import { childOf, childrenOf, groupsOf, printed } from './tree.ts';

/** For each item that a read shows, its position in the stored list. Null if that is unknown. */
export function storedPositions(stored: unknown, seen: unknown[]): number[] | null {
  if (!Array.isArray(stored)) return null;
  // The validator may sort the items, and strip or transform any of their fields.
  const fields = childrenOf(seen[0]).map(
    ([name]) =>
      (item: unknown) =>
        printed(childOf(item, name)),
  );
  const telling = fields.filter((signOf) => new Set(stored.map(signOf)).size === stored.length);
  for (const signOf of [...telling, printed]) {
    const found = positionsIn(stored, seen, [signOf]).filter((at) => at !== undefined);
    if (found.length === seen.length) return found;
  }
  return stored.length === seen.length ? [...seen.keys()] : null;
}

/**
 * For each item, the earlier one for which one of the functions gives the same sign. Each earlier
 * item serves once, and the first function counts most.
 */
export function positionsIn(
  earlier: unknown[],
  items: unknown[],
  signs: readonly ((item: unknown) => unknown)[],
): (number | undefined)[] {
  const positions = items.map((): number | undefined => undefined);
  const left = new Set(earlier.keys());
  for (const signOf of signs) {
    const bySign = groupsOf(left, (at) => signOf(earlier[at]));
    bySign.delete(undefined);
    for (const [to, item] of bySign.size > 0 ? items.entries() : []) {
      positions[to] ??= bySign.get(signOf(item))?.shift();
      left.delete(positions[to] ?? -1);
    }
  }
  return positions;
}

/** Names the items of a list. A name that several of them have is none. */
export function namerOf(items: unknown[]): (item: unknown) => unknown {
  const named = groupsOf(items, nameOf);
  return (item) => (named.get(nameOf(item))?.length === 1 ? nameOf(item) : undefined);
}

/** An item's `id`, or else all of its text and its other ids. The remaining fields often change. */
function nameOf(item: unknown): string | undefined {
  const names = childrenOf(item).filter(
    ([name, value]) => typeof value === 'string' || /(_id|Id|ID)$/.test(`${name}`),
  );
  return printed(childOf(item, 'id') ?? (names.length > 0 ? names.sort() : undefined));
}
