export type Pairs = readonly (readonly [name: string, value: string])[];

/**
 * Parses `a=1,b=2`, etcd's notation for lists of members: pairs in order, with unique names. As in
 * etcd, empty items between commas are allowed. Null if the text has another form.
 */
export function parsePairs(text: string): Pairs | null {
  const pairs = readPairs(text);
  return typeof pairs === 'string' ? null : pairs;
}

/** Like `parsePairs`, but returns a description of the error instead of null. */
export function readPairs(text: string): Pairs | string {
  const pairs = new Map<string, string>();
  for (const item of text.split(',')) {
    if (item.trim() === '') continue;
    const [, name, value] = /^\s*([^=\s]+)=(\S+)\s*$/.exec(item) ?? [];
    if (name === undefined || value === undefined) return `"${item}" is not name=value`;
    if (pairs.has(name)) return `${name} is there twice`;
    pairs.set(name, value);
  }
  return pairs.size === 0 ? `"${text}" is not name=value` : [...pairs];
}
