import { assert } from '../../lib/assert.ts';
import { textOrNull } from '../../lib/bytes.ts';
import { encodeBase64 } from '../base64.ts';
import type { FieldPlan, FieldType, MessagePlan } from '../protobuf/message_plan.ts';
import { jsonString } from './text.ts';

type Properties = Readonly<Record<string, unknown>>;

/**
 * Encodes a message like the gateway of etcd 3.4 and 3.5: names from the proto file in the order of
 * declaration, zero values omitted, 64-bit integers as strings, bytes as base64.
 */
export function encodeMessage(plan: MessagePlan, message: Properties, withText: boolean): string {
  let json = '';
  for (const field of plan.fields) {
    const value = encodeField(field, message, withText);
    if (value === '') continue;
    json += `${json === '' ? '{' : ','}"${field.name}":${value}`;
    if (withText && field.type.kind === 'bytes' && plan.typeName !== LEADER_KEY) {
      json += textBeside(field, message);
    }
  }
  return json === '' ? '{}' : `${json}}`;
}

/**
 * Has no text fields, because clients send it back unchanged and a request may not contain a field
 * in both forms.
 */
const LEADER_KEY = 'v3electionpb.LeaderKey';

/** The same field as text; empty if its bytes are not text. */
function textBeside({ name, localName, oneof, repeated }: FieldPlan, message: Properties): string {
  const group = oneof === null ? null : (message[oneof] as { readonly value?: unknown });
  const value = group === null ? message[localName] : group.value;
  const text = repeated
    ? (value as readonly Uint8Array[]).map(textOrNull)
    : textOrNull(value as Uint8Array);
  return text === null ? '' : `,"${name}_utf8":${JSON.stringify(text)}`;
}

/** The encoded value of a field; empty if the field is omitted. */
function encodeField(field: FieldPlan, message: Properties, withText: boolean): string {
  if (field.oneof !== null) {
    // The chosen member of a group is encoded even if it is zero.
    const group = message[field.oneof] as { readonly case?: string; readonly value?: unknown };
    return group.case === field.localName ? encodeValue(field.type, group.value, withText) : '';
  }
  const value = message[field.localName];
  if (field.repeated) return encodeList(field.type, value as readonly unknown[], withText);
  return isLeftOut(value) ? '' : encodeValue(field.type, value, withText);
}

function encodeList(type: FieldType, items: readonly unknown[], withText: boolean): string {
  if (items.length === 0) return '';
  let json = '';
  for (const item of items)
    json += `${json === '' ? '[' : ','}${encodeValue(type, item, withText)}`;
  return `${json}]`;
}

/**
 * Whether the value is zero, empty or absent. A message that is present is encoded, if only as
 * `{}`.
 */
function isLeftOut(value: unknown): boolean {
  return !value || (value instanceof Uint8Array && value.length === 0);
}

function encodeValue(type: FieldType, value: unknown, withText: boolean): string {
  switch (type.kind) {
    case 'message':
      return encodeMessage(type.plan, value as Properties, withText);
    case 'bytes':
      assert(value instanceof Uint8Array, 'a field of bytes holds bytes');
      return `"${encodeBase64(value)}"`;
    case 'string':
      return jsonString(value as string);
    case 'int64':
    case 'uint64':
      return `"${value}"`;
    case 'bool':
    case 'int32':
    case 'uint32':
      return `${value}`;
    case 'enum': {
      const name = type.nameByNumber.get(value as number);
      return name === undefined ? `${value}` : `"${name}"`;
    }
  }
}
