import { type ServerResponse, STATUS_CODES } from 'node:http';
import { exposedProvenance } from '../../server/gateway/http/cors.ts';
import { EtcdError } from '../../shared/api/errors/error.ts';
import { encodeError } from '../../shared/api/errors/error_body.ts';
import type {
  DeleteRangeRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
} from '../../shared/api/gen/rpc_pb.ts';
import { decodeJson, encodeJson } from '../../shared/api/json/json.ts';
import type { Method } from '../../shared/api/methods.ts';
import { descriptorOf } from '../../shared/api/protobuf/descriptors.ts';
import { decodeBinary, encodeBinary } from '../../shared/api/protobuf/protobuf.ts';
import { clearSerializable } from '../../shared/api/serializable.ts';
import { methodNumber, type SessionPath } from '../../shared/api/session/methods.ts';
import { Action } from '../../shared/api/session/request.ts';
import type { Answer } from '../../shared/api/session/response.ts';
import { EMPTY_BYTES } from '../../shared/lib/bytes.ts';
import { credentials } from './connection.ts';
import type { HttpCall } from './http_call.ts';
import type { Operation } from './session_client.ts';
import type { Lane, SessionPool } from './session_pool.ts';

/** The most operations of a transaction on the fast path: more are not worth the check. */
const OPERATIONS_MAX = 8;

/** The most keys of a list on the fast path, because its JSON is encoded here, for all clients. */
const KEYS_MAX = 100;

/** The body of a stream that has one request without nested messages. */
const ONE_OBJECT = /^\s*\{[^{}]*\}\s*$/;

/** The headers that the gateway sets on every response. */
const HEADERS = Object.entries({
  'Content-Type': 'application/json',
  'Access-Control-Allow-Origin': '*',
  'Access-Control-Allow-Headers': 'accept, content-type, authorization',
  'Access-Control-Allow-Methods': 'POST, GET, OPTIONS, PUT, DELETE',
}).flat();

const SUCCESS_HEADERS = [...HEADERS, 'Grpc-Metadata-Content-Type', 'application/grpc'];

const STREAM_HEADERS = [
  ...['Transfer-Encoding', 'chunked'],
  ...HEADERS,
  ...['Cache-Control', 'no-store, no-transform'],
  ...['Content-Encoding', 'identity'],
  ...['Grpc-Metadata-Content-Type', 'application/grpc'],
  ...['X-Accel-Buffering', 'no'],
];

export interface FastPath {
  readonly pool: Pick<SessionPool, 'whenAccepted'>;
  /** Whether clients connect on loopback. */
  readonly isLoopback: boolean;
}

/**
 * Sends one of the most common calls to the member over a session that all clients with the same
 * token share, which costs less than the runtime's own HTTP and the call into the object.
 * @returns false if the member must see the original request, which is then safe to send
 */
export function serveBySession(
  { method, context }: HttpCall,
  body: Buffer,
  response: ServerResponse,
  pool: FastPath['pool'],
): Promise<boolean> | false {
  const encoded = encodeRequest(method, body.toString(), context.freshness !== undefined);
  if (encoded === null) return false;
  const token = context.token ?? credentials.get(response.req.socket) ?? null;
  return new Promise((settle) => {
    pool.whenAccepted({ token, requireLeader: context.requireLeader }, encoded.lane, (session) => {
      if (session === null) return settle(false);
      // The request is the only one, also of a method that is a stream.
      session.begin(
        methodNumber(method.path as SessionPath),
        encoded.request,
        Math.ceil(context.timeoutMs ?? 0),
        new Reply(method, response, settle),
        Action.finish,
        context.idempotency,
        context.freshness,
      );
    });
  });
}

function encodeRequest(
  method: Method,
  body: string,
  hasFreshness: boolean,
): { readonly request: Uint8Array; readonly lane: Lane } | null {
  if (method.kind !== 'unary' && !ONE_OBJECT.test(body)) return null;
  try {
    const message = decodeJson(method.input, body);
    const isList = isPage(message);
    if (!isList && !isFastPath(message)) return null;
    if (hasFreshness) clearSerializable(message);
    // Separate sessions, so that the responses of one kind do not delay those of another.
    const lane = method.path !== '/v3/kv/range' ? 'writes' : isList ? 'lists' : 'reads';
    return { request: encodeBinary(descriptorOf(method.input), message), lane };
  } catch {
    // The member responds with etcd's error.
    return null;
  }
}

/** Turns the outcome of an operation into the response that the gateway would give. */
class Reply implements Operation {
  readonly #method: Method;
  readonly #response: ServerResponse;
  readonly #settle: (isAnswered: boolean) => void;
  /** The message of a stream, until the stream ends. */
  #message: Uint8Array = EMPTY_BYTES;

  constructor(method: Method, response: ServerResponse, settle: (isAnswered: boolean) => void) {
    this.#method = method;
    this.#response = response;
    this.#settle = settle;
  }

  answered({ response, failure, more, provenance }: Answer): void {
    if (failure !== null) return this.#failed(EtcdError.reported(failure.code, failure.message));
    if (response !== null) this.#message = response;
    if (more) return;
    const { output, kind } = this.#method;
    // It is ASCII, because keys and values are base64.
    const json = encodeJson(output, decodeBinary(descriptorOf(output), this.#message));
    if (kind !== 'unary') return this.#send(200, STREAM_HEADERS, `{"result":${json}}\n`);
    const stated = provenance ? Object.entries(exposedProvenance(provenance)).flat() : [];
    this.#send(200, ['Content-Length', `${json.length}`, ...stated, ...SUCCESS_HEADERS], json);
  }

  lost(sent: boolean): void {
    if (sent) this.#failed(EtcdError.of('timeoutDueToConnectionLost'));
    else this.#settle(false);
  }

  #failed(error: EtcdError): void {
    // A stream reports errors in another way. The only one here is a keepalive, which may be sent
    // twice.
    if (this.#method.kind !== 'unary') return this.#settle(false);
    const { status, body } = encodeError(error);
    this.#send(status, ['Content-Length', `${Buffer.byteLength(body)}`, ...HEADERS], body);
  }

  #send(status: number, headers: string[], body: string): void {
    this.#response.writeHead(status, STATUS_CODES[status] ?? '', headers).end(body);
    this.#settle(true);
  }
}

/**
 * Whether the response has a few keys at most. A longer one would delay the calls that share the
 * session.
 */
function isFastPath(message: { readonly $typeName: string }): boolean {
  switch (message.$typeName) {
    case 'etcdserverpb.PutRequest':
    case 'etcdserverpb.IncrementRequest':
    case 'etcdserverpb.LeaseKeepAliveRequest':
      return true;
    case 'etcdserverpb.RangeRequest':
    case 'etcdserverpb.DeleteRangeRequest':
      return (message as RangeRequest | DeleteRangeRequest).rangeEnd.length === 0;
    case 'etcdserverpb.TxnRequest': {
      const { success, failure } = message as TxnRequest;
      return areShort(success) && areShort(failure);
    }
    default:
      return false;
  }
}

/** Whether the message requests a bounded number of keys of a range, or only their number. */
function isPage(message: { readonly $typeName: string }): boolean {
  if (message.$typeName !== 'etcdserverpb.RangeRequest') return false;
  const { rangeEnd, limit, countOnly } = message as RangeRequest;
  return rangeEnd.length > 0 && (countOnly || (limit > 0n && limit <= KEYS_MAX));
}

/** Nested transactions are excluded, because they may have any number of operations. */
function areShort(operations: readonly RequestOp[]): boolean {
  if (operations.length > OPERATIONS_MAX) return false;
  return operations.every(({ request }) => {
    return (
      request.value !== undefined && request.case !== 'requestTxn' && isFastPath(request.value)
    );
  });
}
