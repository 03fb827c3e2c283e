import { STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import type { EtcdError } from '../../api/error.ts';
import { encodeError } from '../../api/error_body.ts';
import type {
  DeleteRangeRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
} from '../../api/gen/rpc_pb.ts';
import { decodeJson, encodeJson } from '../../api/json/json.ts';
import { type Method, methodOf } from '../../api/methods.ts';
import { decodeBinary, encodeBinary } from '../../api/protobuf/protobuf.ts';
import { must } from '../../lib/assert.ts';
import { type HttpCall, RequestReader } from './http_request.ts';
import type { CallListener, SessionCalls } from './session_calls.ts';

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

/** How requests of a client reach the member. */
export interface Upstreams {
  /** Separate sessions for writes and reads, so that responses to one do not delay the other. */
  readonly writes: SessionCalls;
  readonly reads: SessionCalls;
  /** Sessions for reads of several keys, which take longer. */
  readonly lists: SessionCalls;
  /** Whether clients connect on loopback. */
  readonly isLoopback: boolean;
  /** Passes the connection through to the member for good. @param first what the client has sent */
  passThrough(socket: Socket, first: Buffer | null, hasEnded: boolean): void;
}

/**
 * An HTTP connection of a client. The most common kinds of request go to the member over sessions
 * that all clients share: a third of the cost of the runtime's own HTTP and the call into the
 * object. The first request of any other kind passes the connection through to the member, byte by
 * byte and for good, because only the member supports all of HTTP.
 */
export class HttpConnection implements CallListener {
  readonly #socket: Socket;
  readonly #upstreams: Upstreams;
  readonly #reader: RequestReader;
  /** The request in flight as received, and its method. */
  #bytes: Buffer | null = null;
  #method: Method | null = null;
  /** The bytes that the client has sent after it. */
  #pipelined: Buffer[] = [];
  #ended = false;
  readonly #onData = (bytes: Buffer): void => this.#received(bytes);
  readonly #onEnd = (): void => this.#clientEnded();

  constructor(socket: Socket, upstreams: Upstreams) {
    this.#socket = socket;
    this.#upstreams = upstreams;
    this.#reader = new RequestReader(upstreams.isLoopback);
    socket.on('data', this.#onData);
    socket.on('end', this.#onEnd);
    socket.resume();
  }

  answered(response: Uint8Array): void {
    const { output, kind } = must(this.#method, 'a call is under way');
    const json = encodeJson(output, decodeBinary(output, response));
    this.#answer(kind === 'unary' ? successAnswer(json) : streamAnswer(json), 'latin1');
  }

  failed(error: EtcdError): void {
    // A stream reports errors in another way. The only one here is a keepalive, which may be sent
    // twice.
    if (this.#method?.kind !== 'unary') return this.#passThrough();
    this.#answer(errorAnswer(error), 'utf8');
  }

  unsent(): void {
    this.#passThrough();
  }

  #received(bytes: Buffer): void {
    if (this.#bytes !== null) {
      // One request at a time. The pause bounds the bytes that wait here.
      this.#pipelined.push(bytes);
      this.#socket.pause();
      return;
    }
    this.#bytes = bytes;
    const call = this.#reader.read(bytes);
    if (call === null || !this.#call(call)) this.#passThrough();
  }

  /** @returns false when the member must see the original request */
  #call({ path, body }: HttpCall): boolean {
    const method = must(methodOf(path), 'a method of the gateway');
    if (method.kind !== 'unary' && !ONE_OBJECT.test(body)) return false;
    let request: Uint8Array;
    let isList = false;
    try {
      const message = decodeJson(method.input, body);
      isList = isPage(message);
      if (!isList && !isFastPath(message)) return false;
      request = encodeBinary(method.input, message);
    } catch {
      // The member responds with etcd's error.
      return false;
    }
    this.#method = method;
    const { writes, reads, lists } = this.#upstreams;
    const sessions = path !== '/v3/kv/range' ? writes : isList ? lists : reads;
    sessions.call(path, request, this);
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
    if (this.#pipelined.length > 0) {
      const bytes = Buffer.concat(this.#pipelined);
      this.#pipelined = [];
      this.#received(bytes);
      if (this.#bytes !== null) socket.resume();
    } else if (this.#ended) {
      socket.end();
    }
  }

  #clientEnded(): void {
    this.#ended = true;
    if (this.#bytes === null) this.#socket.end();
  }

  /** Passes the connection through to the member, from the request in flight on. */
  #passThrough(): void {
    const socket = this.#socket;
    socket.off('data', this.#onData);
    socket.off('end', this.#onEnd);
    socket.pause();
    const rest = this.#bytes === null ? this.#pipelined : [this.#bytes, ...this.#pipelined];
    this.#bytes = null;
    if (!socket.destroyed) this.#upstreams.passThrough(socket, Buffer.concat(rest), this.#ended);
  }
}

/**
 * Whether the response has a few keys at most. A longer one would delay the calls that share the
 * session.
 */
function isFastPath(message: { readonly $typeName: string }): boolean {
  switch (message.$typeName) {
    case 'etcdserverpb.PutRequest':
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
function successAnswer(json: string): string {
  return `HTTP/1.1 200 OK\r\nContent-Length: ${json.length}${SUCCESS_END}${json}`;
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
