import { must } from '../../lib/assert.ts';
import { ENUM_OUTLINES, MESSAGE_OUTLINES } from '../gen/outlines.ts';
import { camelCase } from './field_name.ts';

/** Names a message of the API, as its descriptor does too. */
export interface MessageName {
  readonly typeName: string;
}

/**
 * What the JSON mapping and the size computation need to know about a message. Reading a descriptor
 * is too slow for a hot loop, and building all of them too slow for the start of a gateway.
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

/** Compiles each plan at its first use. Plans never change, so all objects may share them. */
class Plans {
  readonly #compiled = new Map<string, MessagePlan>();

  of(typeName: string): MessagePlan {
    return this.#compiled.get(typeName) ?? this.#compile(typeName);
  }

  #compile(typeName: string): MessagePlan {
    const outline = must(MESSAGE_OUTLINES[typeName], `${typeName} is no message of the API`);
    const plan: MutablePlan = { typeName, fields: [], oneofs: [], slotByName: new Map() };
    // Messages may refer to each other in cycles, so the plan exists before it is filled.
    this.#compiled.set(typeName, plan);
    if (outline !== '') for (const field of outline.split(' ')) addField(plan, field);
    addTextNames(plan);
    return plan;
  }
}

const plans = new Plans();

/** The plan of an API message. */
export function planOf(typeName: string): MessagePlan {
  return plans.of(typeName);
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

function addField(plan: MutablePlan, outline: string): void {
  const [number, name = '', type = '', label = null] = outline.split(':');
  const jsonName = camelCase(name);
  const repeated = label === 'repeated' || label === 'packed';
  const oneof = repeated ? null : label;
  if (oneof !== null && !plan.oneofs.includes(oneof)) plan.oneofs.push(oneof);
  plan.slotByName.set(jsonName, 2 * plan.fields.length + 1);
  plan.slotByName.set(name, 2 * plan.fields.length);
  plan.fields.push({
    number: Number(number),
    name,
    jsonName,
    localName: jsonName,
    repeated,
    packed: label === 'packed',
    oneof,
    type: typeOf(type),
  });
}

function typeOf(name: string): FieldType {
  if (!name.includes('.')) return { kind: name as ScalarKind };
  const outline = ENUM_OUTLINES[name];
  if (outline === undefined) return { kind: 'message', plan: planOf(name) };
  const [goType = '', ...texts] = outline.split(' ');
  const values = texts.map((text) => text.split(':') as [number: string, name: string]);
  return {
    kind: 'enum',
    goType,
    numberByName: new Map(values.map(([number, value]) => [value, Number(number)])),
    nameByNumber: new Map(values.map(([number, value]) => [Number(number), value])),
  };
}
