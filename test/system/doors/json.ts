import { type EventEmitter, on, once } from 'node:events';
import type { DescMessage, JsonObject, JsonValue, Message } from '@bufbuild/protobuf';
import WebSocket from 'ws';
import { provenanceOf } from '../../../src/shared/api/freshness.ts';
import {
  WatchCreateRequestSchema,
  WatchResponseSchema,
} from '../../../src/shared/api/gen/rpc_pb.ts';
import { tlsOptionsFor } from '../tls.ts';
import {
  CallError,
  clusterUrl,
  type Door,
  headersOf,
  pathOf,
  type Target,
  type WatchOptions,
  type WatchTransport,
} from './door.ts';
import { messageFromJson, messageToJson } from './large_values.ts';

/** etcd's JSON gateway, by the JSON of the protobuf library instead of the product's own. */
export function jsonDoor(target: Target): Door {
  return {
    async call(method, request, timeoutMs) {
      const body = JSON.stringify(encode(method.input, request));
      const signal = AbortSignal.timeout(timeoutMs);
      const init = { method: 'POST', headers: headersOf(target), body, signal };
      const [response, json] = await fetch(clusterUrl(target) + pathOf(method), init)
        .then(async (response) => [response, (await response.json()) as Reply] as const)
        .catch((error) => Promise.reject(CallError.lost(error)));
      target.onProvenance?.(provenanceOf(response.headers));
      return decode(method.output, json, response.headers.has('x-edgetcd-retry'));
    },
    close() {},
  };
}

export const watchByHttp: WatchTransport = async function* (target, options) {
  const body = JSON.stringify({ create_request: createOf(options) });
  const { requireLeader, signal } = options;
  const init = { method: 'POST', headers: headersOf(target, requireLeader), body, signal };
  for await (const line of linesOf(await fetch(`${clusterUrl(target)}/v3/watch`, init))) {
    yield watchResponse(line);
  }
};

export const watchByEvents: WatchTransport = async function* (target, options) {
  const fields = Object.entries(createOf(options)).map(([name, value]) => [name, String(value)]);
  const url = `${clusterUrl(target)}/v3/watch?${new URLSearchParams(fields)}`;
  const headers = { ...headersOf(target, options.requireLeader), accept: 'text/event-stream' };
  for await (const line of linesOf(await fetch(url, { headers, signal: options.signal }))) {
    if (line.startsWith('data: ')) yield watchResponse(line.slice('data: '.length));
    else if (line.startsWith('{')) yield watchResponse(line);
  }
};

export const watchByWebSocket: WatchTransport = async function* (target, options) {
  const { requireLeader, signal } = options;
  const socket = openSocket(target, '/v3/watch', requireLeader);
  try {
    const messages = messagesOf(socket, signal);
    await once(socket as unknown as EventEmitter, 'open', { signal });
    socket.send(JSON.stringify({ create_request: createOf(options) }));
    for await (const [data] of messages) yield watchResponse(String(data));
  } finally {
    socket.terminate();
  }
};

export function openSocket(target: Target, path: string, requireLeader: boolean): WebSocket {
  const url = clusterUrl(target).replace('http', 'ws') + path;
  const socket = new WebSocket(url, {
    headers: headersOf(target, requireLeader),
    maxPayload: 0,
    ...tlsOptionsFor(target.url),
  });
  // An error after the last reader has left must not end the process.
  return socket.on('error', () => {});
}

function messagesOf(socket: WebSocket, signal: AbortSignal) {
  return on(socket as unknown as EventEmitter, 'message', { signal, close: ['close'] });
}

/** A response, an error of a call, or a line of a stream. */
interface Reply {
  readonly result?: JsonValue;
  readonly code?: number;
  readonly error?: string | { readonly grpc_code: number; readonly message: string };
}

function encode(schema: DescMessage, message: Message): JsonObject {
  return messageToJson(schema, message) as JsonObject;
}

function decode<Schema extends DescMessage>(schema: Schema, reply: Reply, isMarked = false) {
  const { result = reply as JsonValue, code = 0, error } = reply;
  if (error === undefined) return messageFromJson(schema, result);
  const [number, text] =
    typeof error === 'string' ? [code, error] : [error.grpc_code, error.message];
  throw isMarked ? new CallError(number, text, true) : new CallError(number, text);
}

function createOf({ request }: WatchOptions): JsonObject {
  return encode(WatchCreateRequestSchema, request);
}

function watchResponse(text: string) {
  return decode(WatchResponseSchema, JSON.parse(text) as Reply);
}

/** The lines that are not blank. A last line without its end counts only in a complete body. */
export async function* linesOf({ body }: Response): AsyncGenerator<string> {
  let line = '';
  for await (const text of body?.pipeThrough(new TextDecoderStream()) ?? []) {
    const [first = '', ...others] = text.split('\n');
    line += first;
    for (const next of others) {
      if (line.trim() !== '') yield line;
      line = next;
    }
  }
  if (line.trim() !== '') yield line;
}
