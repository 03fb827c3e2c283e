import { WireReader, WireWriter } from '../../shared/api/protobuf/wire.ts';
import {
  MalformedFrame,
  readBytes,
  readInteger,
  readMessage,
  skipField,
} from '../../shared/api/session/wire.ts';
import { textOf, utf8 } from '../../shared/lib/bytes.ts';
import {
  emptyMessage,
  enumSchema,
  type FieldSchema,
  type Fields,
  isDefault,
  type MessageSchema,
  messageSchema,
} from './schema.ts';

/** Encodes and decodes messages in protobuf's binary format, for sessions. */

const VARINT = 0;
const LENGTH = 2;

/** @param writer an empty writer; the caller may reuse it afterwards */
export function encodeBinary(
  schema: MessageSchema,
  message: Fields,
  writer: WireWriter = new WireWriter(),
): Uint8Array {
  for (const field of schema.fields) {
    const value = message[field.property];
    if (isDefault(field, value)) continue;
    const values = field.repeated ? (value as readonly unknown[]) : [value];
    for (const each of values) writeValue(writer, field, each);
  }
  return writer.copy();
}

function writeValue(writer: WireWriter, field: FieldSchema, value: unknown): void {
  const { kind, type } = field;
  if (kind === 'b') return writer.message(tagOf(field, LENGTH), value as Uint8Array);
  if (kind === 's') return writer.message(tagOf(field, LENGTH), utf8(value as string));
  if (kind === '@') {
    return writer.message(tagOf(field, LENGTH), encodeBinary(messageSchema(type), value as Fields));
  }
  const isEnum = kind === '#';
  const number = isEnum ? enumSchema(type).numberByName.get(value as string) : value;
  writer.varint(tagOf(field, VARINT), BigInt(number as number | bigint | boolean));
}

function tagOf({ number }: FieldSchema, wireType: number): number {
  return number * 8 + wireType;
}

/** Byte strings are copied out of the input. @throws MalformedFrame */
export function decodeBinary(schema: MessageSchema, bytes: Uint8Array): Fields {
  return readFields(schema, new WireReader(bytes));
}

function readFields(schema: MessageSchema, reader: WireReader): Fields {
  const message = emptyMessage(schema);
  while (!reader.done) {
    const tag = reader.varint();
    const field = schema.byNumber.get(Math.floor(tag / 8));
    if (field === undefined) skipField(reader, tag);
    else if (field.repeated) readRepeated(field, tag % 8, reader, message);
    else message[field.property] = readValue(field, tag % 8, reader);
  }
  return message;
}

function readRepeated(
  field: FieldSchema,
  wireType: number,
  reader: WireReader,
  message: Record<string, unknown>,
): void {
  const items = message[field.property] as unknown[];
  const isPacked = wireType === LENGTH && !'bs@'.includes(field.kind);
  if (!isPacked) {
    items.push(readValue(field, wireType, reader));
    return;
  }
  const packed = readMessage(reader);
  while (!packed.done) items.push(readValue(field, VARINT, packed));
}

function readValue({ kind, type }: FieldSchema, wireType: number, reader: WireReader): unknown {
  const wanted = 'bs@'.includes(kind) ? LENGTH : VARINT;
  if (wireType !== wanted) throw new MalformedFrame('a field is not what it should be');
  switch (kind) {
    case 'b':
      return readBytes(reader).slice();
    case 's':
      return textOf(readBytes(reader));
    case '@':
      return readFields(messageSchema(type), readMessage(reader));
    case 't':
      return readSmall(reader) !== 0;
    case 'n':
      return readSmall(reader);
    case 'i':
      return BigInt.asIntN(64, readInteger(reader));
    case 'u':
      return readInteger(reader);
    case '#': {
      const number = readSmall(reader);
      // The server may know enumeration values that this client does not.
      return enumSchema(type).nameByNumber.get(number) ?? String(number);
    }
  }
}

/** Reads a number. Small positive numbers take a fast path. */
function readSmall(reader: WireReader): number {
  const { offset } = reader;
  const small = reader.varint();
  if (small >= 0) return small;
  reader.offset = offset;
  return Number(BigInt.asIntN(64, readInteger(reader)));
}
