import { limits } from '../../config.ts';
import { jsonString } from '../json/text.ts';
import type { Failure } from '../second_attempt.ts';
import { Code, EtcdError } from './error.ts';

interface HttpStatus {
  readonly status: number;
  readonly text: string;
}

/**
 * grpc-gateway's mapping. Canceled is 408, as in etcd 3.5; 3.6 uses 499, which is not a registered
 * status.
 */
const HTTP: Readonly<Record<Code, HttpStatus>> = {
  [Code.ok]: { status: 200, text: 'OK' },
  [Code.canceled]: { status: 408, text: 'Request Timeout' },
  [Code.unknown]: { status: 500, text: 'Internal Server Error' },
  [Code.invalidArgument]: { status: 400, text: 'Bad Request' },
  [Code.deadlineExceeded]: { status: 504, text: 'Gateway Timeout' },
  [Code.notFound]: { status: 404, text: 'Not Found' },
  [Code.alreadyExists]: { status: 409, text: 'Conflict' },
  [Code.permissionDenied]: { status: 403, text: 'Forbidden' },
  [Code.resourceExhausted]: { status: 429, text: 'Too Many Requests' },
  [Code.failedPrecondition]: { status: 400, text: 'Bad Request' },
  [Code.aborted]: { status: 409, text: 'Conflict' },
  [Code.outOfRange]: { status: 400, text: 'Bad Request' },
  [Code.unimplemented]: { status: 501, text: 'Not Implemented' },
  [Code.internal]: { status: 500, text: 'Internal Server Error' },
  [Code.unavailable]: { status: 503, text: 'Service Unavailable' },
  [Code.dataLoss]: { status: 500, text: 'Internal Server Error' },
  [Code.unauthenticated]: { status: 401, text: 'Unauthorized' },
};

/** The HTTP status that the gateway uses for a code. */
export function httpStatusOf(code: Code): number {
  return HTTP[code].status;
}

export interface ErrorAnswer {
  readonly status: number;
  readonly body: string;
}

/**
 * The error response of a unary method, with the keys of etcd 3.5 in their order: clients of 3.4,
 * 3.5 and 3.6 find the keys that they expect.
 */
export function encodeError(error: EtcdError): ErrorAnswer {
  const message = jsonString(error.message);
  return {
    status: HTTP[error.code].status,
    body: `{"error":${message},"code":${error.code},"message":${message}}`,
  };
}

/** The error in a body that {@link encodeError} has written. */
export function decodeError(body: string): EtcdError {
  const { code, message } = JSON.parse(body) as { code: number; message: string };
  return EtcdError.reported(code, message);
}

/**
 * The error in a response of any route; null for a success. Its status stands in for the code if
 * the body has none, as in the v2 API or a proxy's page.
 */
export function failureOfResponse(status: number, body: string): Failure | null {
  if (status < 400) return null;
  const isRejection = status < 500 && status !== 408 && status !== 429;
  const otherwise = isRejection ? Code.invalidArgument : Code.unavailable;
  try {
    const { code, message, error } = JSON.parse(body);
    const own = error?.grpc_code ?? code;
    return {
      code: typeof own === 'number' ? own : otherwise,
      message: `${error?.message ?? message}`,
    };
  } catch {
    return { code: otherwise, message: '' };
  }
}

/**
 * The error of a streaming method: the entire body with this status if nothing has been sent,
 * otherwise the last chunk. No newline follows.
 */
export function encodeStreamError(error: EtcdError): ErrorAnswer {
  const { status, text } = HTTP[error.code];
  const message = jsonString(error.message);
  return {
    status,
    body: `{"error":{"grpc_code":${error.code},"http_code":${status},"message":${message},"http_status":"${text}"}}`,
  };
}

/** gRPC's error for a message beyond the server's receive limit. */
export function messageTooLarge(sizeBytes: number): EtcdError {
  return new EtcdError(
    Code.resourceExhausted,
    `grpc: received message larger than max (${sizeBytes} vs. ${limits.messageBytesMax})`,
  );
}
