import { importLimits } from '../config/import.ts';
import { bytesOfMapKey, mapKey } from '../lib/bytes.ts';
import { NAMESPACE_BYTES_MAX, NOT_TEXT, namespaceOf, ownerOf } from './second_key.ts';
import { type Scanned, Scanner, type Source } from './source.ts';

/** The reads for a name on its own cost as much as this many names in a page. */
const SEARCH_WORTH = 16;
const FIRST_NAME = { limit: 1, keysOnly: true, withoutCount: true } as const;
const MARK = mapKey(NOT_TEXT);

/**
 * Finds the namespaces that have second keys at one revision. Only the app knows them, and any
 * prefix of a name may be one. But the second keys of a namespace follow all of its names. So if
 * none lies between a name and some later key, its namespace is a prefix of both.
 */
export class Namespaces {
  readonly #source: Source;
  readonly #revision: number;
  readonly #found = new Set<string>();
  /** The namespaces of all second keys from the one name to the other are found. */
  #scanned: readonly [from: string, to: string] | null = null;

  constructor(source: Source, revision: number) {
    this.#source = source;
    this.#revision = revision;
  }

  /** Learns from a page of a scan that has begun at this name, which saves reads. */
  note(from: string, { kvs, reached }: Scanned): void {
    for (const { key } of kvs) if (ownerOf(key) !== null) this.#found.add(namespaceOf(key));
    this.#scanned = [from, reached];
  }

  /** All namespaces of some sorted names, and perhaps others. */
  async of(sorted: readonly string[]): Promise<ReadonlySet<string>> {
    for (let at = 0; at < sorted.length; at += importLimits.pageKeys) {
      const possible = new Set<string>();
      let names = this.#unscanned(sorted.slice(at, at + importLimits.pageKeys), possible);
      if (names.length > 1) {
        const scan = new Scanner(this.#source, this.#revision).along(names, true, SEARCH_WORTH);
        for await (const page of scan) this.note(names[0] as string, page);
        names = this.#unscanned(names, possible);
      }
      const successors = await this.#successorsOf(names);
      for (const [i, name] of names.entries()) addShared(possible, name, successors[i] ?? name);
      await this.#probe([...possible]);
    }
    return this.#found;
  }

  /** Leaves out the names that the last scan has passed, and adds what remains possible. */
  #unscanned(names: readonly string[], possible: Set<string>): readonly string[] {
    if (this.#scanned === null) return names;
    const [from, to] = this.#scanned;
    const isPassed = (name: string) => from <= name && name <= to;
    const last = names.findLast(isPassed);
    if (last !== undefined) addShared(possible, last, to);
    return names.filter((name) => !isPassed(name));
  }

  /** For each name but the last, the next key, or else the next name. None if it is denied. */
  async #successorsOf(names: readonly string[]): Promise<(string | undefined)[]> {
    const nexts = names.slice(1);
    const found = await this.#firstIn(nexts.map((next, at) => [`${names[at]}\0`, `${next}\0`]));
    return found.map((each, at) =>
      each?.kvs[0] ? mapKey(each.kvs[0].key) : each ? nexts[at] : undefined,
    );
  }

  async #probe(possible: readonly string[]): Promise<void> {
    const found = await this.#firstIn(possible.map((each) => [each + MARK, each + MARK + MARK]));
    for (const [at, each] of possible.entries()) if (found[at]?.kvs.length) this.#found.add(each);
  }

  #firstIn(spans: readonly (readonly [from: string, to: string])[]) {
    const ranges = spans.map(([from, to]) => {
      const range = { key: bytesOfMapKey(from), rangeEnd: bytesOfMapKey(to) };
      return { ...range, revision: this.#revision, ...FIRST_NAME };
    });
    return this.#source.read(ranges, true);
  }
}

/** Adds the prefixes that two names share, as far as they can be namespaces. */
function addShared(possible: Set<string>, name: string, later: string): void {
  for (let length = 0; length <= Math.min(name.length, NAMESPACE_BYTES_MAX); length++) {
    possible.add(name.slice(0, length));
    if (name[length] !== later[length] || name[length] === MARK) return;
  }
}
