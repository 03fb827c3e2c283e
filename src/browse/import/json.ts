import { choices, cited, type Source } from './source.ts';
import type { Member, Tree } from './tree.ts';

/**
 * Reads JSON. `JSON.parse` would round numbers, drop repeated names and lose the lines, and a whole
 * tree takes ten times the memory of its text. So a list or a map is only checked at first, and is
 * read again when its content is needed.
 */

/** With comments, and the byte order marks that joined files have. */
const SPACE = /(?:\s+|\/\/[^\n\r]*|\/\*[\s\S]*?\*\/)*/y;
/** Usually no space precedes these. */
const SIGNS = new Set<string | undefined>('"{}:,');
const WORD = /(?:true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?)(?![\w.+-])/y;

/** Far above real files, and far below the limit of the stack. */
const DEPTH_MAX = 100;

/** The object of a key is small, and is read several times, so such maps keep their members. */
const KEPT_DEPTH = 2;
const KEPT_MEMBERS = 16;

/** The values of a text: one, or several in a row as in JSON Lines. @throws ImportError */
export function* jsonValues(source: Source): Generator<Tree, void> {
  const reader = new Reader(source, 0, 0);
  while (reader.peek() !== undefined) yield reader.value();
}

class Reader {
  readonly #source: Source;
  readonly #depth: number;
  #at: number;

  constructor(source: Source, at: number, depth: number) {
    this.#source = source;
    this.#at = at;
    this.#depth = depth;
    if (depth > DEPTH_MAX) throw source.error(at, `values are nested over ${DEPTH_MAX} deep`);
  }

  /** Skips space. @returns the next character */
  peek(): string | undefined {
    const { text } = this.#source;
    if (!SIGNS.has(text[this.#at])) this.#match(SPACE);
    return text[this.#at];
  }

  value(): Tree {
    const first = this.peek();
    const at = this.#at;
    if (first === '"') return { kind: 'text', at, text: this.#string() };
    if (first !== '[' && first !== '{') {
      const text = this.#match(WORD) ?? this.#fail('a value');
      return { kind: text === 'null' ? 'null' : 'bare', at, text };
    }
    const inside = () => new Reader(this.#source, at + 1, this.#depth + 1);
    const check = inside();
    if (first === '[') {
      for (const _ of check.#items());
      this.#at = check.#at;
      return { kind: 'list', at, items: () => inside().#items() };
    }
    let kept: Member[] | null = this.#depth < KEPT_DEPTH ? [] : null;
    for (const member of check.#members()) {
      if (kept !== null && kept.push(member) > KEPT_MEMBERS) kept = null;
    }
    this.#at = check.#at;
    return { kind: 'map', at, members: () => kept ?? inside().#members() };
  }

  *#items(): Generator<Tree, void> {
    while (!this.#take(']')) {
      yield this.value();
      if (!this.#take(',') && this.peek() !== ']') this.#fail('"," or "]"');
    }
  }

  *#members(): Generator<Member, void> {
    while (!this.#take('}')) {
      if (this.peek() !== '"') this.#fail('a name in double quotes');
      const name = this.#string();
      if (!this.#take(':')) this.#fail('":"');
      yield [name, this.value()];
      if (!this.#take(',') && this.peek() !== '}') this.#fail('"," or "}"');
    }
  }

  #string(): string {
    const { text } = this.#source;
    const at = this.#at;
    let end = text.indexOf('"', at + 1);
    while (end >= 0 && isEscaped(text, end)) end = text.indexOf('"', end + 1);
    this.#at = end + 1;
    try {
      return JSON.parse(text.slice(at, this.#at));
    } catch {
      const faults = 'no end in its line, a control character, or an unknown escape';
      throw this.#source.error(at, `this is not JSON: a string has ${faults}`);
    }
  }

  #take(character: string): boolean {
    const isNext = this.peek() === character;
    if (isNext) this.#at++;
    return isNext;
  }

  #match(pattern: RegExp): string | null {
    const { text } = this.#source;
    const from = this.#at;
    pattern.lastIndex = from;
    if (!pattern.test(text)) return null;
    this.#at = pattern.lastIndex;
    return text.slice(from, this.#at);
  }

  #fail(wanted: string): never {
    const source = this.#source;
    const [rest = ''] = source.text.slice(this.#at, this.#at + 20).split(/[\r\n]/);
    const reason = `this is not JSON: it needs ${wanted}`;
    if (rest === '') throw source.error(this.#at, `${reason}, but the file ends`);
    // YAML has maps in braces, too, with names that need no quotes.
    const mayBeYaml = source.options.format === undefined && /^[\w'][^:]*: /.test(rest);
    const ways = mayBeYaml ? choices('format', 'yaml') : [];
    throw source.error(this.#at, `${reason} in front of ${cited(rest)}`, ways);
  }
}

function isEscaped(text: string, at: number): boolean {
  let start = at;
  while (text[start - 1] === '\\') start--;
  return (at - start) % 2 === 1;
}
