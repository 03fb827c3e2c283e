import type { DescEnum, DescField, DescFile, DescMessage } from '@bufbuild/protobuf';
import { ScalarType } from '@bufbuild/protobuf';
import { must } from '../../lib/assert.ts';
import { file_auth } from '../gen/auth_pb.ts';
import { file_command } from '../gen/command_pb.ts';
import { file_election } from '../gen/election_pb.ts';
import { file_history } from '../gen/history_pb.ts';
import { file_kv } from '../gen/kv_pb.ts';
import { file_lock } from '../gen/lock_pb.ts';
import { file_read_lease } from '../gen/read_lease_pb.ts';
import { file_rpc } from '../gen/rpc_pb.ts';

/**
 * What the JSON mapping and the size computation need to know about a message. It is computed once,
 * because reading a descriptor is too slow for a hot loop.
 */
export interface MessagePlan {
  readonly typeName: string;
  /** In the order of declaration, in which etcd reads and writes JSON. */
  readonly fields: readonly FieldPlan[];
  /** The names of the oneof groups. */
  readonly oneofs: readonly string[];
  /**
   * Twice the position in `fields` for the name in the proto file, and one more for the
   * lowerCamelCase name where that differs: a message may contain both. The slots after these are
   * for names that etcd does not know: {@link textSlot} and {@link prefixSlot}.
   */
  readonly slotByName: ReadonlyMap<string, number>;
}

/** The slot of `key_utf8`, which is the field `key` as text instead of base64. */
export function textSlot({ fields }: MessagePlan, position: number): number {
  return 2 * fields.length + 1 + position;
}

/** The slot of `prefix`, for messages with a key and the end of a range. */
export function prefixSlot({ fields }: MessagePlan): number {
  return 2 * fields.length;
}

export interface FieldPlan {
  readonly number: number;
  /** The name in the proto file, which responses use as well. */
  readonly name: string;
  readonly jsonName: string;
  /** The name of the property. */
  readonly localName: string;
  readonly repeated: boolean;
  readonly packed: boolean;
  /** The property of the oneof group that contains the field, or null. */
  readonly oneof: string | null;
  readonly type: FieldType;
}

export type ScalarKind = 'bytes' | 'string' | 'bool' | 'int64' | 'uint64' | 'int32' | 'uint32';

export type FieldType =
  | { readonly kind: ScalarKind }
  | {
      readonly kind: 'enum';
      /** The name of Go's generated type, which appears in error texts. */
      readonly goType: string;
      readonly numberByName: ReadonlyMap<string, number>;
      readonly nameByNumber: ReadonlyMap<number, string>;
    }
  | { readonly kind: 'message'; readonly plan: MessagePlan };

interface MutablePlan extends MessagePlan {
  readonly fields: FieldPlan[];
  readonly oneofs: string[];
  readonly slotByName: Map<string, number>;
}

const scalarKinds: ReadonlyMap<ScalarType, ScalarKind> = new Map([
  [ScalarType.BYTES, 'bytes'],
  [ScalarType.STRING, 'string'],
  [ScalarType.BOOL, 'bool'],
  [ScalarType.INT64, 'int64'],
  [ScalarType.UINT64, 'uint64'],
  [ScalarType.INT32, 'int32'],
  [ScalarType.UINT32, 'uint32'],
]);

const plans: ReadonlyMap<string, MessagePlan> = compile([
  file_kv,
  file_auth,
  file_rpc,
  file_lock,
  file_election,
  file_command,
  file_history,
  file_read_lease,
]);

/** The plan of an API message. */
export function planOf(typeName: string): MessagePlan {
  return must(plans.get(typeName), `${typeName} is no message of the API`);
}

function compile(files: readonly DescFile[]): Map<string, MessagePlan> {
  const messages = files.flatMap((file) => file.messages);
  const compiled = new Map<string, MutablePlan>();
  // Messages may refer to each other in cycles, so all plans exist before they are filled.
  for (const { typeName } of messages) {
    compiled.set(typeName, { typeName, fields: [], oneofs: [], slotByName: new Map() });
  }
  for (const message of messages) fill(message, compiled);
  return compiled;
}

function addTextNames(plan: MutablePlan): void {
  const isOwn = new Set(plan.slotByName.keys());
  const add = (name: string, slot: number): void => {
    if (!isOwn.has(name)) plan.slotByName.set(name, slot);
  };
  plan.fields.forEach(({ name, jsonName, repeated, type }, position) => {
    if (type.kind !== 'bytes' || repeated) return;
    add(`${name}_utf8`, textSlot(plan, position));
    add(`${jsonName}Utf8`, textSlot(plan, position));
  });
  if (isOwn.has('key') && isOwn.has('range_end')) add('prefix', prefixSlot(plan));
}

function fill(message: DescMessage, compiled: ReadonlyMap<string, MutablePlan>): void {
  const plan = must(compiled.get(message.typeName), 'every message has a plan');
  plan.oneofs.push(...message.oneofs.map((oneof) => oneof.localName));
  for (const field of message.fields) {
    plan.slotByName.set(field.jsonName, 2 * plan.fields.length + 1);
    plan.slotByName.set(field.name, 2 * plan.fields.length);
    plan.fields.push({
      number: field.number,
      name: field.name,
      jsonName: field.jsonName,
      localName: field.localName,
      repeated: field.fieldKind === 'list',
      packed: field.fieldKind === 'list' && field.packed,
      oneof: field.oneof?.localName ?? null,
      type: typeOf(field, compiled),
    });
  }
  addTextNames(plan);
}

function typeOf(field: DescField, compiled: ReadonlyMap<string, MutablePlan>): FieldType {
  if (field.message) {
    return { kind: 'message', plan: must(compiled.get(field.message.typeName), field.name) };
  }
  if (field.enum) return enumOf(field.enum);
  return {
    kind: must(scalarKinds.get(field.scalar), `${field.name}: a scalar that etcd never uses`),
  };
}

function enumOf(description: DescEnum): FieldType {
  const values = description.values;
  const { package: packageName } = description.file.proto;
  const path = description.typeName.slice(packageName.length + 1);
  return {
    kind: 'enum',
    goType: `${packageName}.${path.replaceAll('.', '_')}`,
    numberByName: new Map(values.map(({ name, number }) => [name, number])),
    nameByNumber: new Map(values.map(({ name, number }) => [number, name])),
  };
}
