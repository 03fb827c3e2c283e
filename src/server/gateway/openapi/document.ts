import { METHODS } from '../../../shared/api/methods.ts';
import { CORS_HEADERS } from '../http/cors.ts';
import { keyPaths } from './key_paths.ts';
import { methodPaths } from './method_paths.ts';
import { errorResponse, operationId, type Paths } from './operation.ts';
import { otherPaths } from './other_paths.ts';
import { messageSchemas } from './schemas.ts';

/**
 * Serves GET /openapi.json: the whole gateway in OpenAPI 3.1. Few clients ask for it, so each
 * request generates it, and neither the start of the Worker nor its memory pays for it.
 */
export function showOpenApi(hasV2: boolean): Response {
  const text = { type: 'string' };
  const code = { type: 'integer', description: 'the status code of gRPC' };
  const messages = METHODS.flatMap(({ input, output }) => [input.typeName, output.typeName]);
  const document = {
    openapi: '3.1.0',
    info: {
      title: 'edgetcd',
      version: '3',
      description:
        "etcd's API over HTTP. A named cluster has these paths below /clusters/{name}, and its " +
        'own copy of this document there. /v3beta is another name of /v3.',
    },
    // Relative to the document, so it holds behind a proxy and in a named cluster.
    servers: [{ url: '.' }],
    security: [{}, { token: [] }, { password: [] }],
    paths: completed({ ...keyPaths(), ...methodPaths(), ...otherPaths(hasV2) }),
    components: {
      securitySchemes: {
        token: { type: 'http', scheme: 'bearer' },
        password: { type: 'http', scheme: 'basic' },
      },
      responses: { Error: errorResponse("etcd's error") },
      schemas: {
        Error: { type: 'object', properties: { error: text, code, message: text } },
        ...messageSchemas(messages),
      },
    },
  };
  return Response.json(document, { headers: CORS_HEADERS });
}

/** Gives each operation its name, and etcd's error unless it has another. */
function completed(paths: Paths): Paths {
  const error = { $ref: '#/components/responses/Error' };
  for (const [path, operations] of Object.entries(paths)) {
    for (const [method, operation] of Object.entries(operations)) {
      const responses = { default: error, ...(operation['responses'] as object) };
      operations[method] = { operationId: operationId(method, path), ...operation, responses };
    }
  }
  return paths;
}
