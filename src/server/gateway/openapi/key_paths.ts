import { limits } from '../../../shared/config.ts';
import { REVISION_HEADER } from '../keys/key_responses.ts';
import { KEY_PARAMETERS } from '../keys/key_url.ts';
import {
  content,
  errorResponse,
  FRESHNESS,
  FRESHNESS_PARAMETERS,
  IDEMPOTENCY_PARAMETERS,
  type Paths,
  PROVENANCE,
  parameter,
  response,
} from './operation.ts';
import { type Json, reference } from './schemas.ts';

type Kind = keyof typeof KEY_PARAMETERS;
type Name = (typeof KEY_PARAMETERS)[Kind][number];

/** The operations of /v3/keys, with the key in the path and in the query. */
export function keyPaths(): Paths {
  const inPath = parameter(
    'path',
    'key',
    'any bytes, percent-encoded; write a slash at the start, or after another one, as %2F',
  );
  return {
    '/v3/keys/{key}': operations((kind) => [inPath, ...query(kind, 'key')]),
    '/v3/keys': operations((kind) => query(kind)),
  };
}

function query(kind: Kind, without?: Name): Json[] {
  const flag = { type: 'boolean' };
  const positive = { type: 'integer', minimum: 1 };
  const limit = { ...positive, maximum: limits.keyPageMax, default: limits.keyPageDefault };
  const meanings: Record<Name, readonly [description: string, schema?: Json]> = {
    key: ['the key, instead of one in the path'],
    prefix: ['all keys that begin with the key', flag],
    revision: ['reads the store at this revision', positive],
    serializable: ["reads one member's state, which may be old", flag],
    limit: ['the most keys of a page', limit],
    after: ['the page begins after this key'],
    keys_only: ['the page has no values', flag],
    ttl: ['the seconds after which the key expires', positive],
    deadline_ms: ['when the key expires, in milliseconds since 1970', positive],
    ...FRESHNESS,
  };
  return KEY_PARAMETERS[kind]
    .filter((name) => name !== without)
    .map((name) => parameter('query', name, ...meanings[name]));
}

function operations(parametersOf: (kind: Kind) => Json[]): Record<string, Json> {
  const text = { type: 'string' };
  const stored = { headers: { [REVISION_HEADER]: { schema: text }, ...PROVENANCE } };
  const tagged = { headers: { ...stored.headers, ETag: { schema: text } } };
  const operation = (kind: Kind, summary: string, responses: Json): Json => ({
    tags: ['Keys'],
    summary,
    parameters: [
      ...parametersOf(kind),
      ...['If-Match', 'If-None-Match'].map((name) => parameter('header', name, '* or ETags')),
      ...(kind === 'list' ? FRESHNESS_PARAMETERS : IDEMPOTENCY_PARAMETERS),
    ],
    responses: { ...responses, 412: errorResponse('A condition does not hold') },
  });
  const kvs = { type: 'array', items: reference('mvccpb.KeyValue') };
  const page = { type: 'object', properties: { revision: text, kvs, next: text } };
  const deleted = { type: 'object', properties: { revision: text, deleted: text } };
  const missing = errorResponse('The key does not exist');
  const get = operation('list', 'Reads a value, or a page of keys', {
    200: response('The value; with prefix, a page in JSON', {
      ...tagged,
      content: {
        'text/plain': { schema: text },
        'application/octet-stream': {},
        'application/json': { schema: page },
      },
    }),
    304: response('If-None-Match has the tag of the key or the page', tagged),
    404: missing,
  });
  const put = operation('put', 'Writes a value', {
    201: response('The key is new', tagged),
    204: response('The value is written', tagged),
    413: errorResponse('The value is too large'),
  });
  return {
    get,
    head: { ...get, summary: 'As GET, without the body' },
    put: { ...put, requestBody: { content: { 'application/octet-stream': {} } } },
    delete: operation('delete', 'Deletes a key, or all keys with a prefix', {
      200: response('The number of keys', { ...stored, ...content('application/json', deleted) }),
      204: response('The key is deleted', stored),
      404: missing,
    }),
  };
}
