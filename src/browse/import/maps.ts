import { choices, cited, type Entry, type Source } from './source.ts';
import { bytesOf, type Mapping, type Tree } from './tree.ts';

/** Reads a map from keys to values. @throws ImportError */
export function* mapEntries(source: Source, map: Mapping, folder = ''): Generator<Entry, void> {
  const { nested } = source.options;
  const folders = new Set<string>();
  for (const [name, value] of map.members()) {
    const { at } = value;
    const key = folder + name;
    if (nested === undefined && (value.kind === 'map' || value.kind === 'list')) {
      const ways = choices('nested', 'keys', 'json');
      if (hasMember(value, 'value')) ways.push(...choices('format', 'kv'));
      throw source.error(at, `the value of ${cited(key)} is a ${value.kind}`, ways);
    }
    if (nested === 'keys' && value.kind === 'map' && hasMember(value)) {
      if (folders.has(name)) source.note(at, 'the map is in the file again: both are read');
      folders.add(name);
      yield* mapEntries(source, value, key.endsWith('/') ? key : `${key}/`);
      continue;
    }
    if (value.kind === 'null' && value.text !== '') source.note(at, 'null becomes the text null');
    yield { key: source.utf8(at, key), value: bytesOf(source, value), at };
  }
}

/** Whether it is a map with one of these names; without names, with any. */
export function hasMember(tree: Tree, ...names: readonly string[]): boolean {
  if (tree.kind !== 'map') return false;
  for (const [name] of tree.members()) if (names.length === 0 || names.includes(name)) return true;
  return false;
}
