import { STALE_MS_MAX, STALENESS_MS_MAX } from '../../../shared/api/freshness.ts';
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

type Meaning = readonly [description: string, schema?: Json];

/** The options of a read that a copy may answer, by the names of their query parameters. */
export const FRESHNESS = {
  max_staleness: [
    'a copy may answer if its age is below these milliseconds',
    { type: 'integer', minimum: 0, maximum: STALENESS_MS_MAX },
  ],
  min_revision: ['<cluster id>.<revision>: a copy may answer if it has this revision'],
  read: ['a copy may answer under a read lease', { type: 'string', enum: ['leased'] }],
  stale_if_error: [
    'in an outage the isolate may answer up to this age, in milliseconds',
    { type: 'integer', minimum: 0, maximum: STALE_MS_MAX },
  ],
} as const satisfies Record<string, Meaning>;

export const FRESHNESS_PARAMETERS: readonly Json[] = [
  parameter('header', 'X-Edgetcd-Max-Staleness', ...FRESHNESS.max_staleness),
  parameter('header', 'X-Edgetcd-Min-Revision', ...FRESHNESS.min_revision),
  parameter('header', 'X-Edgetcd-Read', ...FRESHNESS.read),
  parameter('header', 'X-Edgetcd-Stale-If-Error', ...FRESHNESS.stale_if_error),
];

/** The headers of the response to such a read. */
export const PROVENANCE = {
  'X-Edgetcd-Revision': { description: '<cluster id>.<revision>', schema: { type: 'string' } },
  'X-Edgetcd-Age': {
    description: 'milliseconds, counted back from when the request was sent',
    schema: { type: 'integer' },
  },
  'X-Edgetcd-Source': { schema: { enum: ['member', 'replica', 'isolate', 'stale'] } },
  'X-Edgetcd-Read-Lease': {
    description: 'the keys cannot change before the age reaches this',
    schema: { type: 'integer' },
  },
} as const;

/** A name for generated code: `POST /v3/kv/put` is postV3KvPut. */
export function operationId(method: string, path: string): string {
  const words = path.match(/[a-z\d]+/gi) ?? [];
  return method + words.map((word) => word.charAt(0).toUpperCase() + word.slice(1)).join('');
}
