import {
  type FieldPlan,
  type FieldType,
  type MessagePlan,
  planOf,
} from '../../../shared/api/protobuf/message_plan.ts';

/** An object of the document. */
export type Json = Readonly<Record<string, unknown>>;

export function reference(name: string): Json {
  return { $ref: `#/components/schemas/${name}` };
}

/**
 * The JSON Schemas of these messages and of all that they contain, by name. They come from the
 * plans by which the gateway reads and writes JSON.
 */
export function messageSchemas(typeNames: readonly string[]): Record<string, Json> {
  const schemas: Record<string, Json> = {};
  // The loop also visits what it adds.
  const plans = new Set(typeNames.map(planOf));
  for (const plan of plans) {
    schemas[plan.typeName] = messageSchema(plan);
    for (const { type } of plan.fields) if (type.kind === 'message') plans.add(type.plan);
  }
  return schemas;
}

function messageSchema({ fields, oneofs, slotByName }: MessagePlan): Json {
  const properties: Record<string, Json> = {};
  for (const field of fields) {
    const { name, type } = field;
    properties[name] = listed(field, valueSchema(type));
    if (type.kind !== 'bytes') continue;
    properties[`${name}_utf8`] = slotByName.has(`${name}_utf8`)
      ? { type: 'string', description: `${name} as text; in responses with ?utf8=true` }
      : { ...listed(field, { type: ['string', 'null'] }), readOnly: true };
  }
  if (slotByName.has('prefix')) {
    properties['prefix'] ??= { type: 'boolean', description: 'all keys that begin with the key' };
  }
  const choices = oneofs.map((oneof) => {
    const names = fields.filter((field) => field.oneof === oneof).map(({ name }) => name);
    return `At most one of ${names.join(', ')}.`;
  });
  return { type: 'object', properties, description: choices.join(' ') || undefined };
}

function listed({ repeated }: FieldPlan, items: Json): Json {
  return repeated ? { type: 'array', items } : items;
}

function valueSchema(type: FieldType): Json {
  switch (type.kind) {
    case 'message':
      return reference(type.plan.typeName);
    case 'enum':
      return { type: 'string', enum: [...type.numberByName.keys()] };
    case 'bytes':
      return { type: 'string', contentEncoding: 'base64' };
    case 'string':
      return { type: 'string' };
    case 'bool':
      return { type: 'boolean' };
    case 'int32':
    case 'uint32':
      return { type: 'integer', format: type.kind };
    case 'int64':
    case 'uint64':
      return { type: 'string', format: type.kind, pattern: '^-?[0-9]+$' };
  }
}
