import { limits } from '../../config.ts';
import { EMPTY_BYTES, utf8 } from '../../lib/bytes.ts';
import { Base64Error, decodeBase64 } from '../base64.ts';
import { type EtcdError, UnclearRequest } from '../errors/error.ts';
import { prefixRequest } from '../key_prefix.ts';
import {
  type FieldPlan,
  type FieldType,
  type MessagePlan,
  prefixSlot,
  textSlot,
} from '../protobuf/message_plan.ts';
import { type IntegerKind, integerOf } from './integer.ts';
import { kindOf, mismatch } from './kind.ts';
import { invalid, skipBlanks, skipValue } from './scan.ts';
import { goQuote, wellFormed } from './text.ts';

/** The position of a value in the text, from `start` to `end` exclusive. */
interface Span {
  readonly start: number;
  readonly end: number;
}

type Properties = Record<string, unknown>;

/**
 * Converts checked JSON text to a message by the rules of the gateway of etcd 3.4 and 3.5: it reads
 * the fields in the order of their declaration and oneof groups last, and reports the first error.
 */
export class JsonDecoder {
  readonly #text: string;
  readonly #ends: ReadonlyMap<number, number>;
  #items = 0;

  /** @param ends the result of scanValue for the text to decode */
  constructor(text: string, ends: ReadonlyMap<number, number>) {
    this.#text = text;
    this.#ends = ends;
  }

  message(plan: MessagePlan, span: Span): Properties {
    const message = zeroMessage(plan);
    if (this.#isNull(span)) return message;
    if (this.#text[span.start] !== '{') throw this.#mismatch(span, 'map[string]json.RawMessage');
    const spans = this.#members(plan, span.start);
    plan.fields.forEach((field, position) => {
      const value = field.oneof === null ? spanOf(spans, position) : undefined;
      if (value !== undefined) this.#field(message, field, value);
    });
    // Names that etcd does not know are present only if there are more slots than etcd's fields
    // have.
    const hasMore = spans.length > 2 * plan.fields.length;
    if (hasMore) this.#texts(message, plan, spans);
    if (plan.oneofs.length > 0) this.#oneofs(message, plan, spans, hasMore);
    if (hasMore) this.#prefix(message, plan, spans);
    return message;
  }

  /** The positions of the known fields' values, by slot. The last of several equal names counts. */
  #members(plan: MessagePlan, start: number): Span[] {
    const text = this.#text;
    const spans: Span[] = [];
    let at = skipBlanks(text, start + 1);
    while (text[at] !== '}') {
      const nameEnd = skipValue(text, at, this.#ends);
      const name = this.#string({ start: at, end: nameEnd });
      const valueStart = skipBlanks(text, skipBlanks(text, nameEnd) + 1);
      const valueEnd = skipValue(text, valueStart, this.#ends);
      const slot = plan.slotByName.get(name);
      if (slot !== undefined) spans[slot] = { start: valueStart, end: valueEnd };
      at = skipBlanks(text, valueEnd);
      if (text[at] === ',') at = skipBlanks(text, at + 1);
    }
    return spans;
  }

  #field(message: Properties, field: FieldPlan, span: Span): void {
    if (field.repeated) message[field.localName] = this.#list(field, span);
    else if (!this.#isNull(span)) message[field.localName] = this.#value(field.type, span);
  }

  /**
   * Sets the given member of each oneof group. etcd 3.5 accepts several members and uses any one;
   * like 3.6, this decoder rejects them. A null beside another member is ignored; alone it sets the
   * zero value of its member. A group with one member is an optional field, which null leaves out.
   */
  #oneofs(message: Properties, plan: MessagePlan, spans: readonly Span[], hasMore: boolean): void {
    let given: FieldPlan | null = null;
    for (const [position, field] of plan.fields.entries()) {
      if (field.oneof === null) continue;
      const text = hasMore ? spans[textSlot(plan, position)] : undefined;
      const isText = text !== undefined && !this.#isNull(text);
      const span = isText ? text : spanOf(spans, position);
      if (span === undefined) continue;
      const other: FieldPlan | null = given?.oneof === field.oneof ? given : null;
      if (this.#isNull(span)) {
        if (other !== null || field.type.kind === 'message' || isOptional(plan, field)) continue;
      } else if (other === null) given = field;
      else throw exclusive(plan, other, field);
      const value = isText ? this.#utf8(field, span) : this.#value(field.type, span);
      message[field.oneof] = { case: field.localName, value };
    }
  }

  /** Decodes bytes fields that are given as text. */
  #texts(message: Properties, plan: MessagePlan, spans: readonly Span[]): void {
    plan.fields.forEach((field, position) => {
      const text = spans[textSlot(plan, position)];
      if (text === undefined || this.#isNull(text)) return;
      if (this.#isGiven(spanOf(spans, position)))
        throw givenTwice(field.name, `${field.name}_utf8`);
      if (field.oneof === null) message[field.localName] = this.#utf8(field, text);
    });
  }

  /** `"prefix": true` selects the range of all keys that begin with the key. */
  #prefix(message: Properties, plan: MessagePlan, spans: readonly Span[]): void {
    const span = spans[prefixSlot(plan)];
    if (span === undefined || !this.#bool(span)) return;
    const isNamed = (name: string): boolean => {
      const position = plan.fields.findIndex((field) => field.name === name);
      const text = spans[textSlot(plan, position)];
      return this.#isGiven(spanOf(spans, position)) || this.#isGiven(text);
    };
    if (isNamed('range_end')) throw givenTwice('range_end', 'prefix');
    // A request with a forgotten or misspelt key does not mean all keys.
    if (!isNamed('key')) {
      throw new UnclearRequest(
        '"prefix" is given without a key; "key_utf8":"" stands for all keys',
      );
    }
    Object.assign(message, prefixRequest(message['key'] as Uint8Array));
  }

  #isGiven(span: Span | undefined): boolean {
    return span !== undefined && !this.#isNull(span);
  }

  /**
   * Encodes text as UTF-8. U+FFFD replaces invalid UTF-8 in the body before it arrives here, and
   * would replace half a surrogate pair. The client meant neither, so both are rejected.
   */
  #utf8({ name }: FieldPlan, span: Span): Uint8Array {
    const { start, end } = span;
    const json = this.#text.slice(start, end);
    if (json[0] !== '"') throw this.#mismatch(span, 'string');
    const text = json.includes('\\') ? (JSON.parse(json) as string) : json.slice(1, -1);
    if (json.includes('\ufffd') || wellFormed(text) !== text) {
      throw invalid(`"${name}_utf8" is not UTF-8: send the bytes as base64 in "${name}"`);
    }
    return utf8(text);
  }

  #list(field: FieldPlan, span: Span): unknown[] {
    if (this.#isNull(span)) return [];
    if (this.#text[span.start] !== '[') throw this.#mismatch(span, '[]json.RawMessage');
    return this.#elements(span.start).map((element) => {
      if (field.type.kind === 'message' && this.#isNull(element)) {
        throw invalid(`proto: repeated field ${goQuote(field.name)} has a null element`);
      }
      return this.#value(field.type, element);
    });
  }

  #elements(start: number): Span[] {
    const text = this.#text;
    const spans: Span[] = [];
    let at = skipBlanks(text, start + 1);
    while (text[at] !== ']') {
      if (++this.#items > limits.jsonItemsMax) {
        throw invalid(`more than ${limits.jsonItemsMax} list elements`);
      }
      const end = skipValue(text, at, this.#ends);
      spans.push({ start: at, end });
      at = skipBlanks(text, end);
      if (text[at] === ',') at = skipBlanks(text, at + 1);
    }
    return spans;
  }

  #value(type: FieldType, span: Span): unknown {
    switch (type.kind) {
      case 'message':
        return this.message(type.plan, span);
      case 'bytes':
        return this.#bytes(span);
      case 'bool':
        return this.#bool(span);
      case 'string':
        if (this.#isNull(span)) return '';
        if (this.#text[span.start] !== '"') throw this.#mismatch(span, 'string');
        return this.#string(span);
      case 'enum':
        return this.#enum(type, span);
      case 'int64':
      case 'uint64':
        return this.#integer(type.kind, span);
      case 'int32':
      case 'uint32':
        return Number(this.#integer(type.kind, span));
    }
  }

  #string({ start, end }: Span): string {
    const raw = this.#text.slice(start + 1, end - 1);
    if (!raw.includes('\\')) return raw;
    return wellFormed(JSON.parse(this.#text.slice(start, end)) as string);
  }

  #bytes(span: Span): Uint8Array {
    if (this.#isNull(span)) return EMPTY_BYTES;
    const first = this.#text[span.start];
    if (first === '[') return this.#byteList(span);
    if (first !== '"') throw this.#mismatch(span, '[]uint8');
    try {
      return decodeBase64(this.#string(span));
    } catch (error) {
      throw error instanceof Base64Error ? invalid(error.message) : error;
    }
  }

  /** Like Go, also reads a list of small numbers as bytes. */
  #byteList(span: Span): Uint8Array {
    const elements = this.#elements(span.start);
    return Uint8Array.from(elements, (element) => {
      if (this.#text[element.start] === '"') throw this.#mismatch(element, 'uint8');
      return Number(this.#integer('uint8', element));
    });
  }

  #bool(span: Span): boolean {
    const first = this.#text[span.start];
    if (first === 't' || first === 'f') return first === 't';
    if (this.#isNull(span)) return false;
    throw this.#mismatch(span, 'bool');
  }

  /** Reads a name or a number, which need not have a name. */
  #enum(type: FieldType & { readonly kind: 'enum' }, span: Span): number {
    const { start, end } = span;
    if (this.#text[start] !== '"') {
      return Number(integerOf(this.#text.slice(start, end), 'int32', type.goType));
    }
    const name = this.#text.slice(start + 1, end - 1);
    const number = type.numberByName.get(name);
    if (number === undefined) {
      throw invalid(`unknown value ${goQuote(name)} for enum ${type.goType}`);
    }
    return number;
  }

  /**
   * Reads a number, or a string that contains one, because JavaScript's numbers are exact only up
   * to 2^53.
   */
  #integer(kind: IntegerKind, { start, end }: Span): bigint {
    const quoted = this.#text[start] === '"';
    const raw = quoted ? this.#text.slice(start + 1, end - 1) : this.#text.slice(start, end);
    return integerOf(raw, kind, kind);
  }

  #isNull({ start }: Span): boolean {
    return this.#text[start] === 'n';
  }

  #mismatch({ start }: Span, goType: string): EtcdError {
    return mismatch(kindOf(this.#text, start), goType);
  }
}

function isOptional({ fields }: MessagePlan, field: FieldPlan): boolean {
  return fields.every((other) => other === field || other.oneof !== field.oneof);
}

function exclusive({ typeName }: MessagePlan, one: FieldPlan, other: FieldPlan): UnclearRequest {
  const type = typeName.slice(typeName.lastIndexOf('.') + 1);
  return new UnclearRequest(
    `"${one.name}" and "${other.name}" are both given: a ${type} takes one of them`,
  );
}

function givenTwice(one: string, other: string): UnclearRequest {
  return new UnclearRequest(`"${one}" and "${other}" are both given: send one of them`);
}

function spanOf(spans: readonly Span[], position: number): Span | undefined {
  return spans[2 * position + 1] ?? spans[2 * position];
}

/** A message with all fields unset, as the protobuf library's `create` returns it. */
export function zeroMessage(plan: MessagePlan): Properties {
  const message: Properties = { $typeName: plan.typeName };
  for (const field of plan.fields) {
    if (field.oneof === null) {
      const zero = field.repeated ? [] : zeroOf(field.type);
      if (zero !== undefined) message[field.localName] = zero;
    } else {
      message[field.oneof] = { case: undefined };
    }
  }
  return message;
}

function zeroOf(type: FieldType): unknown {
  switch (type.kind) {
    case 'message':
      return undefined;
    case 'bytes':
      return EMPTY_BYTES;
    case 'string':
      return '';
    case 'bool':
      return false;
    case 'int64':
    case 'uint64':
      return 0n;
    case 'int32':
    case 'uint32':
    case 'enum':
      return 0;
  }
}
