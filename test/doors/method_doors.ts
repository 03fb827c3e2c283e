import {
  type DescMessage,
  fromBinary,
  fromJson,
  type JsonObject,
  type Message,
  toBinary,
} from '@bufbuild/protobuf';
import type { ServiceError } from '@grpc/grpc-js';
import { Code } from '../../src/shared/api/errors/client_errors.ts';
import { Watch, type WatchResponse } from '../../src/shared/api/gen/rpc_pb.ts';
import { METHODS, type Method } from '../../src/shared/api/methods.ts';
import { descriptorOf } from '../../src/shared/api/protobuf/descriptors.ts';
import {
  SESSION_METHODS,
  SESSION_PATH,
  type SessionPath,
} from '../../src/shared/api/session/methods.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { GrpcWebCall, type Rpc } from '../support/gateway/grpc_web.ts';
import {
  type CallError,
  clusterUrl,
  headersOf,
  type Target,
  type WatchTransport,
} from '../system/doors/door.ts';
import { connect, metadataOf } from '../system/doors/grpc.ts';
import { linesOf, openSocket } from '../system/doors/json.ts';
import { sessionDoor } from '../system/doors/session.ts';
import { type Call, type OpenDoor, SERVED, USUAL, type Visitor } from './call.ts';
import { METHOD_CALLS } from './methods.ts';

/** The doors by which a client calls the methods of v3. A stream ends at its first response. */

const TIMEOUT_MS = 60_000;

type Send = (method: Method, request: JsonObject) => Promise<string>;

const isAlias = ({ path }: Method) => !(SESSION_METHODS as readonly string[]).includes(path);
const NAMED = METHODS.filter((method) => !isAlias(method));
const UNARY = NAMED.filter(({ kind }) => kind === 'unary');
/** Only a WebSocket can hold a lease. */
export const BY_REQUEST = METHODS.filter(({ name }) => name !== 'Hold');

function doorOf(methods: readonly Method[], send: Send, close = () => {}): OpenDoor {
  const calls = methods.map((method): Call => {
    const { path } = must(
      isAlias(method) ? NAMED.find(({ input }) => input === method.input) : method,
      `${method.path} has a number`,
    );
    const [traits, request] = must(METHOD_CALLS[path as SessionPath], `${path} is in the table`);
    const hasContent =
      JSON.stringify(request({ ...USUAL, padding: 'pad' })) !== JSON.stringify(request(USUAL));
    return {
      ...traits,
      name: method.path,
      hasContent,
      send: (input) => send(method, request(input)),
    };
  });
  return { calls, close };
}

export function json(visitor: Visitor): OpenDoor {
  return doorOf(BY_REQUEST, ({ path }, request) =>
    firstLine(clusterUrl(visitor) + path, {
      method: 'POST',
      headers: headersOf(visitor),
      body: JSON.stringify(request),
    }),
  );
}

export function events(visitor: Visitor): OpenDoor {
  const watch = NAMED.filter(({ name }) => name === 'Watch');
  return doorOf(watch, ({ path }, request) => {
    const query = new URLSearchParams(request['create_request'] as Record<string, string>);
    const headers = { ...headersOf(visitor), accept: 'text/event-stream' };
    return firstLine(`${clusterUrl(visitor)}${path}?${query}`, { headers });
  });
}

export function webSocket(visitor: Visitor): OpenDoor {
  return doorOf(METHODS, ({ path }, request) => bySocket(visitor, path, JSON.stringify(request)));
}

/** @param message null: the outcome is that of the handshake */
async function bySocket(visitor: Visitor, path: string, message: string | null): Promise<string> {
  const socket = openSocket(visitor, path, false);
  const outcome = await new Promise<string>((resolve) => {
    socket.on('open', () => (message === null ? resolve(SERVED) : socket.send(message)));
    socket.on('message', (data) => resolve(outcomeOfJson(String(data))));
    socket.on('close', (code, reason) => resolve(`closed with ${code} ${reason}`));
    socket.on('unexpected-response', async (_, response) => {
      resolve(outcomeOfJson((await response.toArray()).join('')));
    });
  });
  socket.terminate();
  return outcome;
}

export function session(visitor: Visitor): OpenDoor {
  const door = sessionDoor(visitor);
  const explain = async ({ code, message }: CallError) => {
    const handshake =
      code === Code.unavailable ? await bySocket(visitor, SESSION_PATH, null) : SERVED;
    return handshake === SERVED ? `${code} ${message}` : handshake;
  };
  const send: Send = (method, request) => {
    const [input, output] = [descriptorOf(method.input), descriptorOf(method.output)];
    const descriptor = { ...method, input, output, parent: { typeName: method.service } };
    return door
      .call(descriptor as never, fromJson(input, request), TIMEOUT_MS)
      .then(outcomeOf, explain);
  };
  return doorOf(NAMED, send, door.close);
}

export function grpc(visitor: Visitor): OpenDoor {
  const client = connect(visitor);
  const send: Send = (method, request) =>
    new Promise((resolve) => {
      const stream = client.makeBidiStreamRequest(
        `/${method.service}/${method.name}`,
        (bytes: Uint8Array) => Buffer.from(bytes),
        (bytes: Buffer) => bytes,
        metadataOf(visitor, false),
      );
      stream.on('error', ({ code, details }: ServiceError) => resolve(`${code} ${details}`));
      stream.once('data', (bytes: Buffer) => {
        resolve(outcomeOf(fromBinary(descriptorOf(method.output), bytes)));
        stream.cancel();
      });
      stream.write(binaryOf(method, request));
      if (method.kind !== 'bidi_streaming') stream.end();
    });
  return doorOf(NAMED, send, () => client.close());
}

export function connectProtocol(visitor: Visitor): OpenDoor {
  return doorOf(UNARY, async (method, request) => {
    const response = await webRpc(visitor, method, 'application/proto', binaryOf(method, request));
    const text = await response.text();
    return response.ok ? SERVED : outcomeOfJson(text);
  });
}

export function grpcWeb(visitor: Visitor): OpenDoor {
  return doorOf(UNARY, async (method, request) => {
    const message = binaryOf(method, request);
    const body = Buffer.concat([Buffer.alloc(5), message]);
    body.writeUInt32BE(message.length, 1);
    const text = await (await webRpc(visitor, method, 'application/grpc-web', body)).text();
    const code = /grpc-status: ?(\d+)/.exec(text)?.[1];
    if (code === undefined) return outcomeOfJson(text);
    const reason = /grpc-message: ?(.*)/.exec(text)?.[1] ?? '';
    return code === '0' ? SERVED : `${code} ${decodeURIComponent(reason)}`;
  });
}

/** What Cloudflare's edge makes of a call of gRPC: streams too, the metadata, and no length. */
export function grpcAtTheEdge(visitor: Visitor): OpenDoor {
  const served = NAMED.filter(({ name }) => name !== 'Hold' && name !== 'Snapshot');
  return doorOf(served, async ({ service, name, ...method }, request) => {
    const [input, output] = [descriptorOf(method.input), descriptorOf(method.output)];
    const call = callAtTheEdge(visitor, { name, input, output, parent: { typeName: service } });
    const response = await call.write(fromJson(input, request)).end().read();
    if (response === null) return call.status();
    call.cancel();
    return outcomeOf(response);
  });
}

export const watchAtTheEdge: WatchTransport = async function* (target, { request, signal }) {
  const call = callAtTheEdge(target, Watch.method.watch);
  signal.addEventListener('abort', () => call.cancel());
  call.write({ requestUnion: { case: 'createRequest', value: request } }).end();
  try {
    for (let next = await call.read(); next !== null; next = await call.read()) yield next;
  } finally {
    call.cancel();
  }
};

function callAtTheEdge<I extends DescMessage, O extends DescMessage>(
  target: Target,
  rpc: Rpc<I, O>,
): GrpcWebCall<I, O> {
  const { url, token, cluster } = target;
  return new GrpcWebCall((path, init) => fetch(url + path, init), rpc, {
    ...headersOf({ ...target, token: null }),
    ...(token !== null && { token }),
    ...(cluster !== null && { 'edgetcd-cluster': cluster }),
  });
}

function webRpc(visitor: Visitor, { service, name }: Method, type: string, body: Uint8Array) {
  const headers = { ...headersOf(visitor), 'content-type': type };
  return fetch(`${clusterUrl(visitor)}/${service}/${name}`, { method: 'POST', headers, body });
}

function binaryOf(method: Method, request: JsonObject): Uint8Array {
  const input = descriptorOf(method.input);
  return toBinary(input, fromJson(input, request));
}

async function firstLine(url: string, init: RequestInit): Promise<string> {
  const response = await fetch(url, { ...init, signal: AbortSignal.timeout(TIMEOUT_MS) });
  for await (const line of linesOf(response)) {
    if (/^(data: )?\{/.test(line)) return outcomeOfJson(line.slice(line.indexOf('{')));
  }
  return `${response.status} without a response`;
}

function outcomeOf(response: Message): string {
  const { canceled, cancelReason } = response as WatchResponse;
  return canceled ? `canceled ${cancelReason}` : SERVED;
}

function outcomeOfJson(text: string): string {
  if (!text.startsWith('{')) return text;
  const { result, ...top } = JSON.parse(text);
  const { error, code, message, canceled, cancel_reason: reason } = result ?? top;
  if (typeof error === 'object') return `${error.grpc_code} ${error.message}`;
  if (code !== undefined) return `${code} ${message}`;
  return canceled ? `canceled ${reason}` : SERVED;
}
