import { decodeBinary, encodeBinary } from '../../src/client/transport/binary.ts';
import { encodeJson } from '../../src/client/transport/json.ts';
import { type Methods, requestSchema, responseSchema } from '../../src/client/transport/schema.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { LoadConnection } from '../connection.ts';
import { GrpcConnection } from '../grpc/grpc_connection.ts';
import { type GrpcRequest, GrpcSocket, prefixed, requestHeaders } from '../grpc/grpc_socket.ts';
import type { Loop } from '../loop.ts';
import { httpRequest } from '../requests.ts';
import { WatchStream, type WatchTally } from '../scale/watch_stream.ts';
import { type Call, endOf } from './population.ts';

/** gRPC, or etcd's JSON gateway. */
export type Via = 'grpc' | 'gateway';

/** The calls of a run on one connection. */
export interface Calls {
  next(): Call | null;
  /** @param revision of a transaction whose comparison held; null: it failed, or is a read */
  answered(us: number, isOk: boolean, revision: number | null): void;
  lost(): void;
}

export interface Closable {
  close(): void;
}

/** How one of the two APIs is called. */
export interface Transport {
  connect(url: URL, calls: Calls): { start(): void; stop(): void };
  /** Watches a prefix, with the previous values. */
  watch(url: URL, prefix: string, tally: WatchTally): Closable;
}

const grpcPaths: Partial<Record<keyof Methods, string>> = {
  '/v3/kv/txn': '/etcdserverpb.KV/Txn',
  '/v3/kv/range': '/etcdserverpb.KV/Range',
  '/v3/lease/keepalive': '/etcdserverpb.Lease/LeaseKeepAlive',
  '/v3/watch': '/etcdserverpb.Watch/Watch',
};

/** Responses have gRPC's prefix before the message. */
const PREFIX_BYTES = 5;

const grpc: Transport = {
  connect(url, calls) {
    const encode = ({ path, request }: Call) => grpcRequest(url, path, request);
    return new GrpcConnection(url, loopOf(calls, encode, grpcRevision));
  },
  watch(url, prefix, tally) {
    const create = { key: Buffer.from(prefix), rangeEnd: endOf(prefix), prevKv: true };
    const frames = new WatchFrames(tally);
    const ended = (): void => {
      tally.ended++;
      tally.received();
    };
    const socket: GrpcSocket = new GrpcSocket(url, {
      opened: () => socket.call(grpcRequest(url, '/v3/watch', { createRequest: create }), false),
      data: (payload) => frames.add(payload),
      ended,
      closed: ended,
    });
    return socket;
  },
};

const gateway: Transport = {
  connect(url, calls) {
    const encode = ({ path, request }: Call) =>
      httpRequest(url, path, encodeJson(requestSchema(path), request));
    return new LoadConnection(url, loopOf(calls, encode, jsonRevision));
  },
  watch(url, prefix, tally) {
    const key = Buffer.from(prefix).toString('base64');
    const more = { range_end: Buffer.from(endOf(prefix)).toString('base64'), prev_kv: true };
    return new WatchStream(url.origin, [key], tally, more);
  },
};

export const transports: Readonly<Record<Via, Transport>> = { grpc, gateway };

function loopOf<Request>(
  calls: Calls,
  encode: (call: Call) => Request,
  revisionOf: (response: Buffer) => number | null,
): Loop<Request> {
  let isWrite = false;
  return {
    next() {
      const call = calls.next();
      isWrite = call?.written != null;
      return call === null ? null : encode(call);
    },
    answered(us, isOk, response) {
      // Other responses may be long, and nothing in them is needed.
      calls.answered(us, isOk, isOk && isWrite ? revisionOf(response) : null);
    },
    lost: () => calls.lost(),
  };
}

const headers = new Map<string, Buffer>();

function grpcRequest(url: URL, path: keyof Methods, request: Call['request']): GrpcRequest {
  const id = url.host + path;
  const known =
    headers.get(id) ?? requestHeaders(must(grpcPaths[path], `${path} by gRPC`), url.host);
  headers.set(id, known);
  return { headers: known, message: prefixed(encodeBinary(requestSchema(path), request)) };
}

function grpcRevision(response: Buffer): number | null {
  const txn = decodeBinary(responseSchema('/v3/kv/txn'), response.subarray(PREFIX_BYTES));
  const { revision } = txn['header'] as { revision: number };
  return txn['succeeded'] === true ? revision : null;
}

/** The header is the first field of the response. */
function jsonRevision(response: Buffer): number | null {
  const text = response.toString('latin1');
  const [, revision] = must(/"revision":"(\d+)"/.exec(text), 'a revision in the response');
  return text.includes('"succeeded":true') ? Number(revision) : null;
}

/** Counts the messages of a watch, which may be in several frames of HTTP/2. */
export class WatchFrames {
  readonly #tally: WatchTally;
  #parts: Buffer[] = [];
  #length = 0;

  constructor(tally: WatchTally) {
    this.#tally = tally;
  }

  add(payload: Buffer): void {
    this.#parts.push(payload);
    this.#length += payload.length;
    // Only complete messages are joined, because a message may have thousands of frames.
    while (this.#length >= this.#wanted()) this.#take();
  }

  /** The length of the first message, with its prefix. */
  #wanted(): number {
    if (this.#length < PREFIX_BYTES) return PREFIX_BYTES;
    const [first] = this.#parts;
    if (first === undefined || first.length < PREFIX_BYTES) this.#join();
    return PREFIX_BYTES + must(this.#parts[0], 'it has a prefix').readUInt32BE(1);
  }

  #take(): void {
    const end = this.#wanted();
    const all = this.#join();
    const schema = responseSchema('/v3/watch');
    const { created, events } = decodeBinary(schema, all.subarray(PREFIX_BYTES, end));
    this.#parts = [all.subarray(end)];
    this.#length -= end;
    if (created === true) this.#tally.created++;
    this.#tally.events += (events as readonly unknown[]).length;
    this.#tally.received();
  }

  #join(): Buffer {
    const all = this.#parts.length === 1 ? this.#parts[0] : undefined;
    const joined = all ?? Buffer.concat(this.#parts);
    this.#parts = [joined];
    return joined;
  }
}
