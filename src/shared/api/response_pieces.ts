import { create, type DescField, type DescMessage, type Message } from '@bufbuild/protobuf';
import { concatBytes, utf8 } from '../lib/bytes.ts';
import type { HistoryResponse, KeyChange } from './gen/history_pb.ts';
import type { KeyValue } from './gen/kv_pb.ts';
import type { DeleteRangeResponse, PutResponse, RangeResponse, TxnResponse } from './gen/rpc_pb.ts';
import { encodeJson } from './json/json.ts';
import { marshalledSize } from './protobuf/message_size.ts';
import { encodeBinary } from './protobuf/protobuf.ts';
import { WireWriter } from './protobuf/wire.ts';

/**
 * Encodes a response while it is sent, so that its encoding is never in memory as a whole. The
 * pieces together are what the encoders of json.ts and protobuf.ts return.
 */

/** Less than the JSON around a key and its value, and more than protobuf needs for most. */
const KEY_VALUE_BYTES = 64;

/**
 * About the size of a response, and at least that of its keys and values. It is cheap for the
 * frequent responses.
 */
export function approximateBytes(response: Message | undefined): number {
  switch (response?.$typeName) {
    case undefined:
      return 0;
    case 'etcdserverpb.RangeResponse':
      return (response as RangeResponse).kvs.reduce(plusKeyValue, 0);
    case 'etcdserverpb.PutResponse':
      return plusKeyValue(0, (response as PutResponse).prevKv);
    case 'etcdserverpb.DeleteRangeResponse':
      return (response as DeleteRangeResponse).prevKvs.reduce(plusKeyValue, 0);
    case 'etcdserverpb.TxnResponse': {
      const { responses } = response as TxnResponse;
      return responses.reduce((bytes, op) => bytes + approximateBytes(op.response.value), 0);
    }
    case 'edgetcd.HistoryResponse':
      return (response as HistoryResponse).changes.reduce(plusChange, 0);
    default:
      return marshalledSize(response as Message);
  }
}

function plusChange(bytes: number, { kv, prevKv, user }: KeyChange): number {
  return plusKeyValue(plusKeyValue(bytes + user.length, kv), prevKv);
}

function plusKeyValue(bytes: number, kv: KeyValue | undefined): number {
  return kv === undefined ? bytes : bytes + KEY_VALUE_BYTES + kv.key.length + kv.value.length;
}

/** Each piece has a buffer of its own, of at least that size unless it is the last. */
export function* jsonPieces(
  schema: DescMessage,
  response: Message,
  withText: boolean,
  pieceBytes: number,
): Generator<Uint8Array> {
  for (const parts of grouped(jsonParts(schema, response, withText), pieceBytes)) {
    yield utf8(parts.join(''));
  }
}

/** As {@link jsonPieces}, in protobuf. */
export function* binaryPieces(
  schema: DescMessage,
  response: Message,
  pieceBytes: number,
): Generator<Uint8Array> {
  for (const parts of grouped(binaryParts(schema, response), pieceBytes)) yield concatBytes(parts);
}

function* grouped<T extends { length: number }>(
  parts: Iterable<T>,
  length: number,
): Generator<T[]> {
  let group: T[] = [];
  let filled = 0;
  for (const part of parts) {
    group.push(part);
    filled += part.length;
    if (filled < length) continue;
    yield group;
    group = [];
    filled = 0;
  }
  if (filled > 0) yield group;
}

function* jsonParts(schema: DescMessage, message: Message, withText: boolean): Generator<string> {
  if (isFlat(schema)) return yield encodeJson(schema, message, withText);
  let separator = '{';
  for (const field of schema.fields) {
    if (field.message === undefined) {
      const json = encodeJson(schema, withOnly(field, message), withText).slice(1, -1);
      if (json === '') continue;
      yield separator + json;
    } else {
      const children = childrenOf(field, message);
      if (children.length === 0) continue;
      const isList = field.fieldKind === 'list';
      for (const [i, child] of children.entries()) {
        yield i > 0 ? ',' : `${separator}"${field.name}":${isList ? '[' : ''}`;
        yield* jsonParts(field.message, child, withText);
      }
      if (isList) yield ']';
    }
    separator = ',';
  }
  yield separator === '{' ? '{}' : '}';
}

/** The wire type of a field that is a message. */
const LENGTH_DELIMITED = 2;

function* binaryParts(schema: DescMessage, message: Message): Generator<Uint8Array> {
  if (isFlat(schema)) return yield encodeBinary(schema, message);
  for (const field of schema.fields) {
    if (field.message === undefined) {
      yield encodeBinary(schema, withOnly(field, message));
      continue;
    }
    for (const child of childrenOf(field, message)) {
      const head = new WireWriter(8);
      head.head(8 * field.number + LENGTH_DELIMITED, marshalledSize(child));
      yield head.written;
      yield* binaryParts(field.message, child);
    }
  }
}

/** Whether the message has no messages in it, between which it could be divided. */
function isFlat({ fields }: DescMessage): boolean {
  return fields.every(({ message }) => message === undefined);
}

type Properties = Readonly<Record<string, unknown>>;

/** The messages in a field: those of a list, one, or none. */
function childrenOf({ localName, oneof }: DescField, message: Properties): readonly Message[] {
  const group = oneof && (message[oneof.localName] as { case?: string; value?: unknown });
  const value = group ? group.case === localName && group.value : message[localName];
  return Array.isArray(value) ? value : value ? [value as Message] : [];
}

/** A message with only this field of the given one. No response has such a field in a oneof. */
function withOnly({ parent, localName }: DescField, message: Properties): Message {
  return Object.assign(create(parent), { [localName]: message[localName] });
}
