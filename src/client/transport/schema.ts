import {
  MESSAGES,
  METHOD_MESSAGES,
  type StreamMethods,
  type UnaryMethods,
} from '../../shared/api/gen/messages.ts';
import { must } from '../../shared/lib/assert.ts';

/**
 * The schema of a message for the codecs, parsed from a line of MESSAGES in api/gen/messages.ts.
 */
export interface MessageSchema {
  readonly name: string;
  readonly fields: readonly FieldSchema[];
  readonly byNumber: ReadonlyMap<number, FieldSchema>;
  /** By the name in the proto file, which JSON uses, too. */
  readonly byName: ReadonlyMap<string, FieldSchema>;
}

/**
 * b: bytes, s: string, t: boolean, n: number, i: signed and u: unsigned 64-bit integer as bigint
 * (ids), #: enumeration, @: message
 */
export type Kind = 'b' | 's' | 't' | 'n' | 'i' | 'u' | '#' | '@';

export interface FieldSchema {
  readonly name: string;
  /** The name of the property: modRevision for mod_revision. */
  readonly property: string;
  readonly number: number;
  readonly kind: Kind;
  readonly repeated: boolean;
  /** Whether an absent field differs from its default value. */
  readonly optional: boolean;
  /** The name of the message or of the enumeration. */
  readonly type: string;
}

export interface EnumSchema {
  readonly numberByName: ReadonlyMap<string, number>;
  readonly nameByNumber: ReadonlyMap<number, string>;
}

/** A message, as the codecs handle it. */
export type Fields = Readonly<Record<string, unknown>>;

/** Every method of etcd's v3 API, by path. */
export type Methods = UnaryMethods & StreamMethods;

const LINES = MESSAGES.split('\n');

/** Reads a line of the table at its first use, because all would slow the start of a Worker. */
class Schemas<Schema> {
  readonly #known = new Map<string, Schema>();
  readonly #mark: string;
  readonly #parse: (name: string, texts: readonly string[]) => Schema;

  /** @param mark what the lines of this kind have before their name */
  constructor(mark: string, parse: (name: string, texts: readonly string[]) => Schema) {
    this.#mark = mark;
    this.#parse = parse;
  }

  of(name: string): Schema {
    const known = this.#known.get(name);
    if (known !== undefined) return known;
    const [head, start] = [this.#mark + name, `${this.#mark}${name} `];
    const line = LINES.find((each) => each === head || each.startsWith(start));
    const schema = this.#parse(name, must(line, `${name} has no schema`).split(' ').slice(1));
    this.#known.set(name, schema);
    return schema;
  }
}

const messages = new Schemas('', messageOf);
const enums = new Schemas('#', enumOf);

function messageOf(name: string, texts: readonly string[]): MessageSchema {
  const fields = texts.map(fieldOf);
  const byNumber = new Map(fields.map((field) => [field.number, field]));
  const byName = new Map(fields.map((field) => [field.name, field]));
  return { name, fields, byNumber, byName };
}

function fieldOf(text: string): FieldSchema {
  const [, name = '', number, flag, kind, type = ''] = must(
    /^(\w+)=(\d+)([*?]?)([bstniu#@])(\w*)$/.exec(text),
    `a field: ${text}`,
  );
  return {
    name,
    property: name.replace(/_([a-z])/g, (_, letter: string) => letter.toUpperCase()),
    number: Number(number),
    kind: kind as Kind,
    repeated: flag === '*',
    optional: flag === '?',
    type,
  };
}

function enumOf(_: string, texts: readonly string[]): EnumSchema {
  const values = texts.map((text) => text.split('=')).map(([value = '', n]) => [value, Number(n)]);
  const pairs = values as [string, number][];
  const nameByNumber = new Map(pairs.map(([value, number]) => [number, value]));
  return { numberByName: new Map(pairs), nameByNumber };
}

export function messageSchema(name: string): MessageSchema {
  return messages.of(name);
}

export function enumSchema(name: string): EnumSchema {
  return enums.of(name);
}

export function requestSchema(path: keyof Methods): MessageSchema {
  // RangeStream takes the request of Range.
  return messageSchema(`${METHOD_MESSAGES[path].replace('Stream', '')}Request`);
}

export function responseSchema(path: keyof Methods): MessageSchema {
  return messageSchema(`${METHOD_MESSAGES[path]}Response`);
}

/** The value of an absent field. */
export function zeroOf(field: FieldSchema): unknown {
  if (field.repeated) return [];
  switch (field.kind) {
    case 'b':
      return new Uint8Array(0);
    case 's':
      return '';
    case 't':
      return false;
    case 'n':
      return 0;
    case 'i':
    case 'u':
      return 0n;
    case '#':
      return enumSchema(field.type).nameByNumber.get(0);
    case '@':
      return undefined;
  }
}

/** A message in which every field has its default value. */
export function emptyMessage({ fields }: MessageSchema): Record<string, unknown> {
  const message: Record<string, unknown> = {};
  for (const field of fields) if (!field.optional) message[field.property] = zeroOf(field);
  return message;
}

/** Whether the encoders can omit a value. @throws TypeError */
export function isDefault(
  { property, repeated, optional, kind, type }: FieldSchema,
  value: unknown,
): boolean {
  // As an absent revision, it would mean the present.
  if (Number.isNaN(value)) throw new TypeError(`${property} is NaN: it must be an integer`);
  if (value === undefined || value === null) return true;
  if (repeated) return (value as readonly unknown[]).length === 0;
  if (optional) return false;
  if (kind === 'b') return (value as Uint8Array).length === 0;
  if (kind === '#') return enumSchema(type).numberByName.get(value as string) === 0;
  return !value;
}
