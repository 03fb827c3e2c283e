import { STATUS_CODES } from 'node:http';
import type { Duplex } from 'node:stream';
import { exposedProvenance } from '../../server/gateway/http/cors.ts';
import { EtcdError } from '../../shared/api/errors/error.ts';
import { encodeError } from '../../shared/api/errors/error_body.ts';
import type { Provenance } from '../../shared/api/freshness.ts';
import type {
  DeleteRangeRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
} from '../../shared/api/gen/rpc_pb.ts';
import { decodeJson, encodeJson } from '../../shared/api/json/json.ts';
import type { Method } from '../../shared/api/methods.ts';
import { decodeBinary, encodeBinary } from '../../shared/api/protobuf/protobuf.ts';
import { clearSerializable } from '../../shared/api/serializable.ts';
import { methodNumber, type SessionPath } from '../../shared/api/session/methods.ts';
import { Action } from '../../shared/api/session/request.ts';
import type { Answer } from '../../shared/api/session/response.ts';
import { must } from '../../shared/lib/assert.ts';
import { EMPTY_BYTES } from '../../shared/lib/bytes.ts';
import { credentials } from './connection.ts';
import { HeadReader } from './http_head.ts';
import type { Operation } from './session_client.ts';
import type { SessionPool } from './session_pool.ts';

/** The most operations of a transaction on the fast path: more are not worth the check. */
const OPERATIONS_MAX = 8;

/** The most keys of a list on the fast path, because its JSON is encoded here, for all clients. */
const KEYS_MAX = 100;

/** The body of a stream that has one request without nested messages. */
const ONE_OBJECT = /^\s*\{[^{}]*\}\s*$/;

/** The headers that the gateway sets on every response. */
const HEADERS = [
  'Content-Type: application/json',
  'Access-Control-Allow-Origin: *',
  'Access-Control-Allow-Headers: accept, content-type, authorization',
  'Access-Control-Allow-Methods: POST, GET, OPTIONS, PUT, DELETE',
].join('\r\n');

const SUCCESS_END = `\r\n${HEADERS}\r\nGrpc-Metadata-Content-Type: application/grpc\r\n\r\n`;

const STREAM_END = [
  '',
  HEADERS,
  'Cache-Control: no-store, no-transform',
  'Content-Encoding: identity',
  'Grpc-Metadata-Content-Type: application/grpc',
  'X-Accel-Buffering: no',
  '\r\n',
].join('\r\n');

export interface FastPath {
  readonly pool: Pick<SessionPool, 'whenAccepted'>;
  /** Whether clients connect on loopback. */
  readonly isLoopback: boolean;
}

/**
 * An HTTP connection whose requests go to the member over sessions that all clients with the same
 * token share: a third of the cost of the runtime's own HTTP and the call into the object. It
 * serves the most common calls, if each arrives in one read, and gives the connection up at the
 * first request of any other kind.
 */
export class FastConnection implements Operation {
  readonly #socket: Duplex;
  readonly #pool: FastPath['pool'];
  readonly #declined: (unanswered: Buffer) => void;
  readonly #heads: HeadReader;
  /** The request in flight as received, and its method. */
  #bytes: Buffer | null = null;
  #method: Method | null = null;
  /** The response of a stream, until the stream ends. */
  #response: Uint8Array = EMPTY_BYTES;
  readonly #onData = (bytes: Buffer): void => this.#received(bytes);
  readonly #onEnd = (): void => this.#clientEnded();

  /** @param declined takes over the connection, which is paused */
  constructor(socket: Duplex, fast: FastPath, declined: (unanswered: Buffer) => void) {
    this.#socket = socket;
    this.#pool = fast.pool;
    this.#declined = declined;
    this.#heads = new HeadReader(fast.isLoopback);
    socket.on('data', this.#onData).on('end', this.#onEnd).resume();
  }

  answered({ response, failure, more, provenance }: Answer): void {
    if (failure !== null) return this.#failed(EtcdError.reported(failure.code, failure.message));
    if (response !== null) this.#response = response;
    if (more) return;
    const { output, kind } = must(this.#method, 'a call is under way');
    const json = encodeJson(output, decodeBinary(output, this.#response));
    this.#response = EMPTY_BYTES;
    this.#answer(kind === 'unary' ? successAnswer(json, provenance) : streamAnswer(json), 'latin1');
  }

  lost(sent: boolean): void {
    if (sent) this.#failed(EtcdError.of('timeoutDueToConnectionLost'));
    else this.#decline();
  }

  #failed(error: EtcdError): void {
    // A stream reports errors in another way. The only one here is a keepalive, which may be sent
    // twice.
    if (this.#method?.kind !== 'unary') return this.#decline();
    this.#answer(errorAnswer(error), 'utf8');
  }

  #received(bytes: Buffer): void {
    if (this.#bytes !== null) {
      // One request at a time. While the next waits in the socket, the client's end waits too.
      this.#socket.pause().unshift(bytes);
      return;
    }
    this.#bytes = bytes;
    if (!this.#call(bytes)) this.#decline();
  }

  /** @returns false when the member must see the original request */
  #call(bytes: Buffer): boolean {
    const read = this.#heads.read(bytes);
    if (!read?.head.call || bytes.length !== read.end + read.head.bodyBytes) return false;
    const { method, context } = read.head.call;
    const body = bytes.toString('utf8', read.end);
    if (method.kind !== 'unary' && !ONE_OBJECT.test(body)) return false;
    let request: Uint8Array;
    let isList = false;
    try {
      const message = decodeJson(method.input, body);
      isList = isPage(message);
      if (!isList && !isFastPath(message)) return false;
      if (context.freshness) clearSerializable(message);
      request = encodeBinary(method.input, message);
    } catch {
      // The member responds with etcd's error.
      return false;
    }
    this.#method = method;
    // Separate sessions, so that the responses of one kind do not delay those of another.
    const lane = method.path !== '/v3/kv/range' ? 'writes' : isList ? 'lists' : 'reads';
    const token = context.token ?? credentials.get(this.#socket) ?? null;
    this.#pool.whenAccepted({ token, requireLeader: context.requireLeader }, lane, (session) => {
      if (session === null) return this.#decline();
      const timeoutMs = Math.ceil(context.timeoutMs ?? 0);
      // The request is the only one, also of a method that is a stream.
      session.begin(
        methodNumber(method.path as SessionPath),
        request,
        timeoutMs,
        this,
        Action.finish,
        context.idempotency,
        context.freshness,
      );
    });
    return true;
  }

  /**
   * If the client reads slowly, one response is in the socket's buffer and one waits here. The next
   * request is read after that.
   */
  #answer(text: string, encoding: 'latin1' | 'utf8'): void {
    const socket = this.#socket;
    if (socket.destroyed) return;
    if (socket.writableNeedDrain) {
      socket.once('drain', () => this.#answer(text, encoding));
      return;
    }
    this.#bytes = null;
    socket.write(text, encoding);
    if (socket.readableEnded) socket.end();
    else socket.resume();
  }

  #clientEnded(): void {
    if (this.#bytes === null) this.#socket.end();
  }

  /** Gives the connection up, from the request in flight on. */
  #decline(): void {
    const socket = this.#socket.off('data', this.#onData).off('end', this.#onEnd).pause();
    const unanswered = must(this.#bytes, 'a request is under way');
    this.#bytes = null;
    if (!socket.destroyed) this.#declined(unanswered);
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

/** The response of a method. It is ASCII, because keys and values are base64. */
function successAnswer(json: string, provenance: Provenance | undefined): string {
  const stated = provenance === undefined ? '' : lines(exposedProvenance(provenance));
  return `HTTP/1.1 200 OK\r\nContent-Length: ${json.length}${stated}${SUCCESS_END}${json}`;
}

function lines(headers: Record<string, string>): string {
  return Object.entries(headers).reduce((all, [name, value]) => `${all}\r\n${name}: ${value}`, '');
}

/** The only response of a stream. */
function streamAnswer(json: string): string {
  const line = `{"result":${json}}\n`;
  const chunks = `${line.length.toString(16)}\r\n${line}\r\n0\r\n\r\n`;
  return `HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked${STREAM_END}${chunks}`;
}

function errorAnswer(error: EtcdError): string {
  const { status, body } = encodeError(error);
  const line = `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}`;
  return `${line}\r\nContent-Length: ${Buffer.byteLength(body)}\r\n${HEADERS}\r\n\r\n${body}`;
}
