import {
  METHODS,
  type Method,
  takesFreshness,
  takesIdempotencyKey,
} from '../../../shared/api/methods.ts';
import {
  content,
  FRESHNESS_PARAMETERS,
  IDEMPOTENCY_PARAMETERS,
  type Paths,
  PROVENANCE,
  parameter,
  response,
} from './operation.ts';
import { type Json, reference } from './schemas.ts';

/** The methods of the API's table: in JSON, over a WebSocket, and by Connect and gRPC-Web. */
export function methodPaths(): Paths {
  const paths: Paths = {};
  for (const method of METHODS) {
    // A held lease lives as long as its socket.
    const post = method.path !== '/v3/lease/hold' && { post: inJson(method) };
    paths[method.path] = { ...post, get: overSocket(method) };
    if (method.kind !== 'unary') continue;
    paths[`/${method.service}/${method.name}`] = { post: byName(method) };
  }
  return paths;
}

function inJson({ path, service, name, kind, input, output }: Method): Json {
  const result = reference(output.typeName);
  const line = { type: 'object', properties: { result, error: { type: 'object' } } };
  const success =
    kind === 'unary'
      ? response(`${name}Response`, { ...content('application/json', result), ...stated(path) })
      : response('A stream with one such object in each line', content('application/json', line));
  return {
    tags: [service],
    summary: name,
    parameters: [
      parameter('query', 'utf8', 'adds text beside base64', { type: 'boolean' }),
      parameter('header', 'Grpc-Timeout', 'the deadline of the call, such as 5S'),
      ...(takesIdempotencyKey(path) ? IDEMPOTENCY_PARAMETERS : []),
      ...(takesFreshness(path) ? FRESHNESS_PARAMETERS : []),
    ],
    requestBody: content('application/json', reference(input.typeName)),
    responses: { 200: success },
  };
}

function overSocket({ path, name, input, output }: Method): Json {
  const events = response(
    'Server-sent events: docs/reference/watches.md',
    content('text/event-stream'),
  );
  return {
    tags: ['WebSockets'],
    summary: name,
    description: `The client sends ${input.typeName}, the server ${output.typeName}, in JSON.`,
    responses: { 101: response('A WebSocket'), ...(path === '/v3/watch' && { 200: events }) },
  };
}

function stated(path: string): Json {
  return takesFreshness(path) ? { headers: PROVENANCE } : {};
}

function byName({ path, name, input, output }: Method): Json {
  const forms = (typeName: string) => ({
    content: {
      'application/json': { schema: reference(typeName) },
      'application/proto': {},
      'application/grpc-web+proto': {},
    },
  });
  return {
    tags: ['Connect and gRPC-Web'],
    summary: name,
    ...(takesFreshness(path) && { parameters: FRESHNESS_PARAMETERS }),
    requestBody: forms(input.typeName),
    responses: {
      200: response(`${name}Response`, { ...forms(output.typeName), ...stated(path) }),
      default: response("An error in the protocol's form"),
    },
  };
}
