import type { Message } from '@bufbuild/protobuf';
import { hasDeadline } from '../deadline.ts';
import type { PutRequest } from '../gen/rpc_pb.ts';
import { type FieldPlan, type FieldType, type MessagePlan, planOf } from './message_plan.ts';
import { bytesSize, integerSize, varint64Size, varintSize } from './wire.ts';

/**
 * The size of a message in protobuf encoding, computed without encoding it. etcd's size limits
 * apply to this size.
 */
export function marshalledSize(message: Message): number {
  if (isPut(message)) return putSize(message);
  return messageSize(planOf(message.$typeName), message);
}

function isPut(message: Message): message is PutRequest {
  return message.$typeName === 'etcdserverpb.PutRequest' && isPlainPut(message as PutRequest);
}

/** Whether the put has only etcd's fields, which the hand-written codec knows. */
function isPlainPut(put: PutRequest): boolean {
  return put.$unknown === undefined && !hasDeadline(put);
}

/** Like `marshalledSize`, for the most frequent request, if it is plain. */
function putSize(put: PutRequest): number {
  let size = bytesSize(put.key.length) + bytesSize(put.value.length) + integerSize(put.lease);
  if (put.prevKv) size += 2;
  if (put.ignoreValue) size += 2;
  if (put.ignoreLease) size += 2;
  return size;
}

function messageSize(plan: MessagePlan, message: Message): number {
  const properties = message as unknown as Readonly<Record<string, unknown>>;
  let size = 0;
  for (const { no, data } of message.$unknown ?? []) size += varintSize(no * 8) + data.length;
  for (const field of plan.fields) {
    const value = setValue(field, properties);
    if (value !== undefined) size += fieldSize(field, value);
  }
  return size;
}

/** The value to encode; undefined if the field is not set. */
export function setValue(field: FieldPlan, message: Readonly<Record<string, unknown>>): unknown {
  if (field.oneof !== null) {
    const group = message[field.oneof] as { readonly case?: string; readonly value?: unknown };
    return group.case === field.localName ? group.value : undefined;
  }
  const value = message[field.localName];
  return field.repeated || field.type.kind === 'message' || !isZero(value) ? value : undefined;
}

function isZero(value: unknown): boolean {
  return !value || (value instanceof Uint8Array && value.length === 0);
}

function fieldSize(field: FieldPlan, value: unknown): number {
  const tagSize = varintSize(field.number * 8);
  if (!field.repeated) return tagSize + valueSize(field.type, value);
  const items = value as readonly unknown[];
  if (items.length === 0) return 0;
  let size = 0;
  for (const item of items) size += valueSize(field.type, item);
  return field.packed ? tagSize + varintSize(size) + size : tagSize * items.length + size;
}

/** The size of a value without its tag. */
function valueSize(type: FieldType, value: unknown): number {
  switch (type.kind) {
    case 'bytes':
      return lengthAndBytes((value as Uint8Array).length);
    case 'string':
      return lengthAndBytes(utf8Size(value as string));
    case 'message':
      return lengthAndBytes(messageSize(type.plan, value as Message));
    case 'bool':
      return 1;
    case 'uint32':
      return varintSize(value as number);
    case 'int32':
    case 'enum':
      return varint64Size(BigInt(value as number));
    case 'int64':
    case 'uint64':
      return varint64Size(value as bigint);
  }
}

function lengthAndBytes(length: number): number {
  return varintSize(length) + length;
}

function utf8Size(text: string): number {
  let size = 0;
  for (const character of text) {
    const point = character.codePointAt(0) as number;
    size += point < 0x80 ? 1 : point < 0x800 ? 2 : point < 0x1_0000 ? 3 : 4;
  }
  return size;
}
