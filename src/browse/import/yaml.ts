import {
  type AliasEvent,
  EVENT_ID,
  type Event,
  getScalarValue,
  type MappingEvent,
  parseEvents,
  SCALAR_STYLE,
  type ScalarEvent,
  type SequenceEvent,
  YAMLException,
} from 'js-yaml';
import { cited, ImportError, type Source } from './source.ts';
import type { Tree } from './tree.ts';

const NO_BREAK = 'a no-break space (U+00A0) is a letter in YAML: a plain space may be meant';

/** The documents of a text that are not empty. @throws ImportError */
export function yamlValues(source: Source): Tree[] {
  // Text from web pages has it. YAML takes it for a letter, so names and levels would be others.
  const space = source.text.search(/^ *(?:[^\s"'#:]+:)?\u00a0/m);
  try {
    const values = new Composer(source).documents();
    if (space >= 0) source.noteGap(space, NO_BREAK);
    return values;
  } catch (error) {
    if (!(error instanceof YAMLException)) throw error;
    if (space >= 0) throw source.error(space, NO_BREAK);
    throw new ImportError((error.mark?.line ?? 0) + 1, `this is not YAML: ${error.reason}`);
  }
}

/** The tags of YAML itself. Any other asks for a program that knows it. */
const KNOWN_TAG = /^(?:!|!!(?:str|int|float|bool|null|timestamp|binary|map|seq))?$/;

/** Aliases of aliases can make a small file mean more values than any memory holds. */
const ALIASED_MAX = 1_000_000;

/** Builds trees from the parser's events. The library's own would turn `1.10` into 1.1. */
class Composer {
  readonly #source: Source;
  /** Those that remain, the next one last. */
  readonly #events: Event[];
  readonly #anchors = new Map<string, { readonly tree: Tree; readonly size: number }>();
  #values = 0;
  #aliased = 0;
  /** The last known place, for empty values, which have none. */
  #at = 0;

  constructor(source: Source) {
    this.#source = source;
    this.#events = parseEvents(source.text, {}).reverse();
  }

  documents(): Tree[] {
    const trees: Tree[] = [];
    while (this.#events.pop() !== undefined) trees.push(...this.#children());
    return trees.filter(({ kind }) => kind !== 'null');
  }

  *#children(): Generator<Tree, void> {
    for (let event = this.#events.pop(); event !== undefined; event = this.#events.pop()) {
      if (event.type === EVENT_ID.POP || event.type === EVENT_ID.DOCUMENT) return;
      yield event.type === EVENT_ID.ALIAS ? this.#alias(event) : this.#value(event);
    }
  }

  #alias({ anchorStart: at, anchorEnd }: AliasEvent): Tree {
    const name = this.#source.text.slice(at, anchorEnd);
    const { tree, size = 0 } = this.#anchors.get(name) ?? {};
    if (tree === undefined) throw this.#source.error(at, `no earlier value has the anchor ${name}`);
    this.#values += size;
    this.#aliased += size;
    if (this.#aliased > ALIASED_MAX) throw this.#source.error(at, 'aliases repeat too many values');
    return tree;
  }

  #value(event: ScalarEvent | SequenceEvent | MappingEvent): Tree {
    const { text } = this.#source;
    this.#at = Math.max(this.#at, 'start' in event ? event.start : event.valueStart);
    const [at, before] = [this.#at, this.#values++];
    const tag = text.slice(event.tagStart, event.tagEnd);
    if (!KNOWN_TAG.test(tag)) {
      const advice = 'remove it, or put the value in quotes if it is a part of it';
      throw this.#source.error(event.tagStart, `the tag ${cited(tag)} is unknown: ${advice}`);
    }
    let tree: Tree;
    if (event.type === EVENT_ID.SCALAR) tree = this.#scalar(event, at, tag);
    else tree = event.type === EVENT_ID.MAPPING ? this.#map(at) : this.#list(at);
    const anchor = text.slice(event.anchorStart, event.anchorEnd);
    if (anchor !== '') this.#anchors.set(anchor, { tree, size: this.#values - before });
    return tree;
  }

  #scalar(event: ScalarEvent, at: number, tag: string): Tree {
    const text = getScalarValue(this.#source.text, event);
    if (tag === '!!binary') {
      return { kind: 'bytes', at, bytes: this.#source.base64(at, text, 'a binary value') };
    }
    const isText = tag === '' ? event.style !== SCALAR_STYLE.PLAIN : tag === '!' || tag === '!!str';
    if (isText) return { kind: 'text', at, text };
    if (!/^(?:~|null|Null|NULL|)$/.test(text)) return { kind: 'bare', at, text };
    return { kind: 'null', at, text: text === '' ? '' : 'null' };
  }

  #list(at: number): Tree {
    const items = [...this.#children()];
    return { kind: 'list', at, items: () => items };
  }

  #map(at: number): Tree {
    const source = this.#source;
    const members = new Map<string, Tree>();
    const merged: Tree[] = [];
    const children = this.#children();
    for (const key of children) {
      const value = children.next().value as Tree;
      if (!('text' in key)) throw source.error(key.at, 'a name must be text');
      const name = key.kind === 'null' ? this.#nullName(key) : key.text;
      if (key.kind === 'bare' && name === '<<') {
        merged.push(...(value.kind === 'list' ? value.items() : [value]));
      } else if (members.has(name)) {
        throw source.error(key.at, `YAML forbids a second ${cited(name)} in a map: remove one`);
      } else members.set(name, value);
    }
    for (const other of merged) {
      if (other.kind !== 'map') throw source.error(at, '<< needs a map, or a list of maps');
      for (const [name, value] of other.members()) if (!members.has(name)) members.set(name, value);
    }
    return { kind: 'map', at, members: () => members };
  }

  /** A name stays as written, also if it means null. */
  #nullName({ at, text }: { readonly at: number; readonly text: string }): string {
    return this.#source.text[at] === '~' ? '~' : this.#source.text.slice(at, at + text.length);
  }
}
