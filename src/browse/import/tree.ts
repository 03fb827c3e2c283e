import { cited, type Source } from './source.ts';

/** A value of JSON or YAML. Unlike one of JavaScript it has its place, and a number its digits. */
export type Tree = Scalar | Bytes | List | Mapping;

export interface Scalar {
  /** `bare`: without quotes, such as a number. */
  readonly kind: 'text' | 'bare' | 'null';
  readonly at: number;
  readonly text: string;
}

interface Bytes {
  readonly kind: 'bytes';
  readonly at: number;
  readonly bytes: Uint8Array;
}

export interface List {
  readonly kind: 'list';
  readonly at: number;
  items(): Iterable<Tree>;
}

export interface Mapping {
  readonly kind: 'map';
  readonly at: number;
  members(): Iterable<Member>;
}

export type Member = readonly [name: string, value: Tree];

/** The bytes that a key stores for this value: a scalar as written, anything larger as JSON. */
export function bytesOf(source: Source, tree: Tree): Uint8Array {
  if (tree.kind === 'bytes') return tree.bytes;
  return source.utf8(tree.at, 'text' in tree ? tree.text : jsonOf(source, tree));
}

const JSON_WORD = /^(?:true|false|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?)$/;

/** Numbers and truth values to some readers of YAML, and text or other numbers to others. */
const DISPUTED =
  /^(?:yes|no|on|off|[+-]?(?:\.inf|\.nan|0[xob][\da-f_]+|\d[\d_]*(?::[0-5]?\d)+|(?:\d[\d_]*\.?|\.\d)[\d_]*(?:e[+-]?\d+)?))$/i;

export function jsonOf(source: Source, tree: Tree): string {
  switch (tree.kind) {
    case 'list':
      return `[${Array.from(tree.items(), (item) => jsonOf(source, item)).join(',')}]`;
    case 'map': {
      const member = ([name, value]: Member) => `${JSON.stringify(name)}:${jsonOf(source, value)}`;
      return `{${Array.from(tree.members(), member).join(',')}}`;
    }
    case 'bytes':
      throw source.error(tree.at, 'JSON cannot hold a binary value: give it a key of its own');
    case 'null':
      return 'null';
    case 'text':
      return JSON.stringify(tree.text);
    case 'bare': {
      const { at, text } = tree;
      if (JSON_WORD.test(text)) return text;
      if (/^(?:True|TRUE|False|FALSE)$/.test(text)) return text.toLowerCase();
      if (!DISPUTED.test(text)) return JSON.stringify(text);
      const advice = 'put it in quotes, or write it as JSON does';
      throw source.error(at, `readers of YAML disagree on the type of ${cited(text)}: ${advice}`);
    }
  }
}
