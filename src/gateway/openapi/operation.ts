import { type Json, reference } from './schemas.ts';

/** The operations of the document: by path, then by method in lower case. */
export type Paths = Record<string, Record<string, Json>>;

export function content(type: string, schema: Json = {}): Json {
  return { content: { [type]: { schema } } };
}

export function response(description: string, others: Json = {}): Json {
  return { description, ...others };
}

export function errorResponse(description: string): Json {
  return response(description, content('application/json', reference('Error')));
}

export function parameter(
  where: 'path' | 'query' | 'header',
  name: string,
  description: string,
  schema: Json = { type: 'string' },
): Json {
  return { name, in: where, description, schema, ...(where === 'path' && { required: true }) };
}

export const IDEMPOTENCY_PARAMETERS: readonly Json[] = [
  parameter('header', 'Idempotency-Key', 'a write with the same key returns the first result'),
  parameter('header', 'Idempotency-Since', 'in a repeat: a revision from before the first attempt'),
];

/** A name for generated code: `POST /v3/kv/put` is postV3KvPut. */
export function operationId(method: string, path: string): string {
  const words = path.match(/[a-z\d]+/gi) ?? [];
  return method + words.map((word) => word.charAt(0).toUpperCase() + word.slice(1)).join('');
}
