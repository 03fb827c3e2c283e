/** Standard Schema does not tell which fields a validator knows. These functions try it out. */
import { PROBES_MAX } from '../../shared/config/records.ts';
import type { Definition } from './collection.ts';
import {
  childOf,
  childrenOf,
  groupsOf,
  isBranch,
  isFields,
  isSame,
  type Path,
  treeOf,
} from './tree.ts';
import { invalid, jsonOf, validated } from './version.ts';

/** The validator's output as a tree, or undefined if the input is invalid. */
export async function outputOf(of: Definition, input: unknown): Promise<unknown> {
  try {
    return treeOf((await validated(of, jsonOf(input))).value);
  } catch {
    return undefined;
  }
}

/**
 * Finds the changes of an input that leave its output as it is. Usually all do, and one try shows
 * that. The same field of all items of a list is tried together.
 * @param inputsWith the input after these changes, in each form that must give that output
 */
export async function harmless<Change extends { readonly path: Path }>(
  of: Definition,
  id: string,
  changes: readonly Change[],
  inputsWith: (changes: readonly Change[]) => unknown[],
): Promise<Change[]> {
  if (changes.length === 0) return [];
  const [input] = inputsWith([]);
  const wanted = await outputOf(of, input);
  const keepsOutput = async (other: unknown) => {
    const output = await outputOf(of, other);
    if (output === undefined) return false;
    return isSame(output, wanted) || agrees(output, wanted, await outputOf(of, input));
  };
  let accepted: Change[] = [];
  let probes = 0;
  const search = async (groups: Change[][]): Promise<void> => {
    if (++probes > PROBES_MAX) {
      throw invalid(of, id, 'its validator moves too many fields: transform it after the read');
    }
    const tried = accepted.concat(groups.flat());
    if ((await Promise.all(inputsWith(tried).map(keepsOutput))).every(Boolean)) accepted = tried;
    else if (groups.length > 1) {
      await search(groups.slice(0, groups.length >> 1));
      await search(groups.slice(groups.length >> 1));
    }
  };
  const groups = groupsOf(changes, ({ path }) =>
    JSON.stringify(path.filter((step) => typeof step === 'string')),
  );
  if (wanted !== undefined) await search([...groups.values()]);
  return accepted;
}

/** Ignores what differs between two outputs of one input, such as a random default. */
function agrees(output: unknown, before: unknown, after: unknown): boolean {
  if (!isBranch(output) || !isBranch(before)) {
    return isSame(output, before) || !isSame(before, after);
  }
  return Object.keys({ ...output, ...before }).every((name) =>
    agrees(childOf(output, name), childOf(before, name), childOf(after, name)),
  );
}

/** No validator that reads a field gives the same output with this value as without the field. */
const NONSENSE = [{ '\0': null }];

/**
 * The input without the fields that the validator ignores. One that it renames must stay.
 * @param spared the paths of values that stay as they are
 */
export async function stripped(
  of: Definition,
  id: string,
  input: unknown,
  spared: readonly Path[],
): Promise<unknown> {
  const namesOf = (paths: readonly Path[]) => new Set(paths.map((path) => JSON.stringify(path)));
  const kept = namesOf(spared);
  const missing: { path: Path }[] = [];
  const search = (tree: unknown, output: unknown, path: Path) => {
    if (kept.has(JSON.stringify(path))) return;
    if (output === undefined && typeof path.at(-1) === 'string') missing.push({ path });
    for (const [name, child] of childrenOf(tree)) {
      search(child, childOf(output, name), [...path, name]);
    }
  };
  search(input, await outputOf(of, input), []);
  const replaced = (fields: readonly { path: Path }[], value?: unknown) => {
    const names = namesOf(fields.map(({ path }) => path));
    const copy = (tree: unknown, path: Path): unknown => {
      if (names.has(JSON.stringify(path))) return value;
      if (Array.isArray(tree)) return tree.map((item, at) => copy(item, [...path, at]));
      if (!isFields(tree)) return tree;
      return Object.fromEntries(
        childrenOf(tree).map(([name, child]) => [name, copy(child, [...path, name])]),
      );
    };
    return names.size > 0 ? copy(input, []) : input;
  };
  // A known field can equal its default, so its removal alone proves nothing.
  const inputsWith = (fields: readonly { path: Path }[]) => [
    replaced(fields),
    replaced(fields, NONSENSE),
  ];
  return replaced(await harmless(of, id, missing, inputsWith));
}
