import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { httpStatusOf, messageTooLarge } from '../../../shared/api/errors/error_body.ts';
import { limits } from '../../../shared/config.ts';
import { concatBytes, EMPTY_BYTES, utf8 } from '../../../shared/lib/bytes.ts';

/** The encoding of a unary call in one of the protocols for web pages. */
export interface WebProtocol {
  /** The content type of the response. */
  readonly contentType: string;
  /** Messages are JSON, not protobuf. */
  readonly isJson: boolean;
  /** Extracts the message from a request's body. @throws EtcdError */
  message(body: Uint8Array): Uint8Array;
  /** What precedes and follows a response message of this size. */
  envelope(bytes: number): readonly [Uint8Array, Uint8Array];
  failure(error: EtcdError): {
    readonly status: number;
    readonly contentType: string;
    readonly body: Uint8Array;
  };
}

/** The protocol for a content type; null if the gateway does not support it. */
export function webProtocolOf(contentType: string): WebProtocol | null {
  const [type = ''] = contentType.split(';');
  switch (type.trim().toLowerCase()) {
    case 'application/json':
      return connect('application/json', true);
    case 'application/proto':
      return connect('application/proto', false);
    case 'application/grpc-web':
    case 'application/grpc-web+proto':
      return GRPC_WEB;
    default:
      return null;
  }
}

/** Connect's names for the gRPC codes, by number. */
const CONNECT_CODES = [
  'ok',
  'canceled',
  'unknown',
  'invalid_argument',
  'deadline_exceeded',
  'not_found',
  'already_exists',
  'permission_denied',
  'resource_exhausted',
  'failed_precondition',
  'aborted',
  'out_of_range',
  'unimplemented',
  'internal',
  'unavailable',
  'data_loss',
  'unauthenticated',
];
/** The only status that differs between Connect and etcd's gateway. */
const CONNECT_CANCELED = 499;

/** Connect: the body is the message, and an error is an HTTP status. */
function connect(contentType: string, isJson: boolean): WebProtocol {
  return {
    contentType,
    isJson,
    message: (body) => body,
    envelope: () => [EMPTY_BYTES, EMPTY_BYTES],
    failure: ({ code, message }) => ({
      status: code === Code.canceled ? CONNECT_CANCELED : httpStatusOf(code),
      contentType: 'application/json',
      body: utf8(JSON.stringify({ code: CONNECT_CODES[code], message })),
    }),
  };
}

const PREFIX_BYTES = 5;
/** The flag of a frame that contains trailers. */
const TRAILERS = 0x80;

/** gRPC-Web: frames like gRPC's, with the trailers in the last one. */
const GRPC_WEB: WebProtocol = {
  contentType: 'application/grpc-web+proto',
  isJson: false,
  message(body) {
    const view = new DataView(body.buffer, body.byteOffset, body.length);
    if (body.length < PREFIX_BYTES) throw new EtcdError(Code.internal, 'grpc: no request');
    if (view.getUint8(0) !== 0) {
      throw new EtcdError(Code.unimplemented, 'a compressed request is not taken');
    }
    const length = view.getUint32(1);
    if (length > limits.messageBytesMax) throw messageTooLarge(length);
    if (body.length !== PREFIX_BYTES + length) {
      throw new EtcdError(Code.internal, 'grpc: not one request');
    }
    return body.subarray(PREFIX_BYTES);
  },
  envelope: (bytes) => [prefixOf(0, bytes), frame(TRAILERS, utf8('grpc-status:0\r\n'))],
  failure({ code, message }) {
    const words = encodeURIComponent(message);
    const trailers = utf8(`grpc-status:${code}\r\ngrpc-message:${words}\r\n`);
    const contentType = 'application/grpc-web+proto';
    return { status: 200, contentType, body: frame(TRAILERS, trailers) };
  },
};

function frame(flags: number, payload: Uint8Array): Uint8Array {
  return concatBytes([prefixOf(flags, payload.length), payload]);
}

function prefixOf(flags: number, payloadBytes: number): Uint8Array {
  const prefix = new Uint8Array(PREFIX_BYTES);
  prefix[0] = flags;
  new DataView(prefix.buffer).setUint32(1, payloadBytes);
  return prefix;
}
