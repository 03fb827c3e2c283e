/**
 * Converts between protobuf encoding and the gateway's JSON by the plans of the messages. The
 * library's codec needs descriptors, which take longer to build than the Free plan gives a request.
 */
import '../protobuf/text_encoding.ts';
import { BinaryReader, BinaryWriter, WireType } from '@bufbuild/protobuf/wire';
import { assert } from '../../lib/assert.ts';
import { Code, EtcdError } from '../errors/error.ts';
import {
  type FieldPlan,
  type FieldType,
  type MessageName,
  type MessagePlan,
  planOf,
} from '../protobuf/message_plan.ts';
import { setValue } from '../protobuf/message_size.ts';
import { zeroMessage } from './decode.ts';
import { encodeMessage } from './encode.ts';
import { decodeJson } from './json.ts';

type Properties = Record<string, unknown>;

/** The library's limit on nested messages. */
const DEPTH_MAX = 100;

/** Converts a request to JSON. @throws EtcdError if it is malformed */
export function jsonOfBinary({ typeName }: MessageName, bytes: Uint8Array): string {
  const plan = planOf(typeName);
  try {
    return encodeMessage(plan, read(plan, bytes, zeroMessage(plan), DEPTH_MAX), false);
  } catch {
    throw new EtcdError(Code.internal, 'grpc: error unmarshalling request');
  }
}

/** Converts a response from JSON. */
export function binaryOfJson(schema: MessageName, text: string): Uint8Array {
  const writer = new BinaryWriter();
  write(writer, planOf(schema.typeName), decodeJson(schema, text));
  return writer.finish();
}

function read(plan: MessagePlan, bytes: Uint8Array, message: Properties, depth: number) {
  assert(depth > 0, 'messages are nested too deeply');
  const reader = new BinaryReader(bytes);
  while (reader.pos < reader.len) {
    const [number, wireType] = reader.tag();
    const field = plan.fields.find((each) => each.number === number);
    if (field === undefined) {
      reader.skip(wireType, number, depth - 1);
      continue;
    }
    const { localName, type, oneof } = field;
    // A message that occurs twice is merged.
    const earlier = field.repeated ? undefined : setValue(field, message);
    const next = (from: BinaryReader) =>
      type.kind === 'message'
        ? read(
            type.plan,
            from.bytes(),
            (earlier as Properties) ?? zeroMessage(type.plan),
            depth - 1,
          )
        : from[type.kind === 'enum' ? 'int32' : type.kind]();
    if (oneof !== null) message[oneof] = { case: localName, value: next(reader) };
    else if (!field.repeated) message[localName] = next(reader);
    else if (wireType === WireType.LengthDelimited && wireTypeOf(type) === WireType.Varint) {
      const packed = new BinaryReader(reader.bytes());
      while (packed.pos < packed.len) (message[localName] as unknown[]).push(next(packed));
    } else (message[localName] as unknown[]).push(next(reader));
  }
  return message;
}

function write(writer: BinaryWriter, plan: MessagePlan, message: Readonly<Properties>): void {
  for (const field of plan.fields.toSorted((a, b) => a.number - b.number)) {
    const value = setValue(field, message);
    if (value !== undefined) writeField(writer, field, field.repeated ? (value as []) : [value]);
  }
}

function writeField(writer: BinaryWriter, field: FieldPlan, values: readonly unknown[]): void {
  const { number, type } = field;
  const isPacked = field.packed && values.length > 0;
  if (isPacked) writer.tag(number, WireType.LengthDelimited).fork();
  for (const value of values) {
    if (!isPacked) writer.tag(number, wireTypeOf(type));
    if (type.kind === 'message') {
      write(writer.fork(), type.plan, value as Properties);
      writer.join();
    } else writer[type.kind === 'enum' ? 'int32' : type.kind](value as never);
  }
  if (isPacked) writer.join();
}

function wireTypeOf({ kind }: FieldType): WireType {
  const hasLength = kind === 'message' || kind === 'bytes' || kind === 'string';
  return hasLength ? WireType.LengthDelimited : WireType.Varint;
}
