import { once } from 'node:events';
import { Agent, type IncomingMessage, request } from 'node:http';
import { type ClientHttp2Session, connect, type IncomingHttpHeaders } from 'node:http2';
import type { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import WebSocket from 'ws';
import { decodeBinary, encodeBinary } from '../../src/client/transport/binary.ts';
import { type Fields, requestSchema, responseSchema } from '../../src/client/transport/schema.ts';
import { ClientFrameWriter } from '../../src/shared/api/session/request.ts';
import { decodeServerFrame } from '../../src/shared/api/session/response.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { textOf } from '../../src/shared/lib/bytes.ts';
import { hello, operation } from './raw_session.ts';

/** How a client reads a response: at once, slowly, or not before a promise resolves. */
export type Pace = 'quick' | 'slow' | Promise<void>;

export type Path = '/v3/kv/put' | '/v3/kv/range';

export interface Pair {
  readonly key: string;
  readonly value: string;
}

/** One connection to a port of a cluster, over one protocol. */
export interface PacedClient {
  /** @returns the keys and values in the response */
  call(path: Path, fields: Fields, pace: Pace): Promise<Pair[]>;
  close(): void;
}

/** Reads a stream to its end, at this pace. */
async function readAll(stream: Readable, pace: Pace): Promise<Buffer> {
  if (typeof pace !== 'string') await pace;
  const parts: Buffer[] = [];
  for await (const part of stream) {
    parts.push(part as Buffer);
    if (pace === 'slow') await sleep(1);
  }
  return Buffer.concat(parts);
}

function pairsOf(kvs: unknown): Pair[] {
  return ((kvs ?? []) as { key: Uint8Array; value: Uint8Array }[]).map(({ key, value }) => ({
    key: textOf(key),
    value: textOf(value),
  }));
}

/** The JSON gateway, at a member or a proxy. */
export class JsonClient implements PacedClient {
  readonly #url: string;
  readonly #agent = new Agent({ keepAlive: true, maxSockets: 1 });

  constructor(url: string) {
    this.#url = url;
  }

  async call(path: Path, fields: Fields, pace: Pace): Promise<Pair[]> {
    const texts = Object.entries(fields).map(([name, value]) => {
      return [name, Buffer.from(value as Uint8Array).toString('base64')];
    });
    const answer = await readAll(await this.open(path, Object.fromEntries(texts)), pace);
    const { kvs } = JSON.parse(answer.toString()) as Record<string, unknown>;
    const decode = (text: string): Uint8Array => Buffer.from(text, 'base64');
    return pairsOf(
      (kvs as { key: string; value: string }[] | undefined)?.map(({ key, value }) => ({
        key: decode(key),
        value: decode(value),
      })),
    );
  }

  /** @returns the unread response */
  async open(path: string, body: unknown): Promise<Readable> {
    const asked = request(this.#url + path, { method: 'POST', agent: this.#agent });
    asked.end(JSON.stringify(body));
    const [response] = (await once(asked, 'response')) as [IncomingMessage];
    if (response.statusCode === 200) return response;
    throw new Error((await readAll(response, 'quick')).toString());
  }

  close(): void {
    this.#agent.destroy();
  }
}

/** A separate session, in whose frames all responses arrive. */
export class SessionClient implements PacedClient {
  readonly #socket: WebSocket;
  readonly #opened: Promise<unknown>;
  readonly #waiting = new Map<number, (bytes: Uint8Array, failure: string | null) => void>();
  #lastId = 0;
  #receivedBytes = 0;

  constructor(url: string) {
    this.#socket = new WebSocket(`${url.replace('http', 'ws')}/v3/session`);
    this.#opened = once(this.#socket as unknown as NodeJS.EventEmitter, 'open').then(() => {
      this.#socket.send(hello().take());
    });
    this.#socket.on('message', (data) => {
      const taken = new ClientFrameWriter();
      this.#receivedBytes += (data as Buffer).length;
      taken.received(this.#receivedBytes);
      this.#socket.send(taken.take());
      for (const { id, response, failure } of decodeServerFrame(data as Buffer).answers) {
        this.#waiting.get(id)?.(response ?? new Uint8Array(0), failure?.message ?? null);
      }
    });
  }

  async call(path: Path, fields: Fields, pace: Pace): Promise<Pair[]> {
    await this.#opened;
    const id = ++this.#lastId;
    const answered = new Promise<Pair[]>((resolve, reject) => {
      this.#waiting.set(id, (bytes, failure) => {
        if (failure === null) resolve(pairsOf(decodeBinary(responseSchema(path), bytes)['kvs']));
        else reject(new Error(failure));
      });
    });
    const frame = new ClientFrameWriter();
    frame.operation(operation(id, path, fields));
    this.#socket.send(frame.take());
    if (pace !== 'quick') {
      this.#socket.pause();
      await (pace === 'slow' ? sleep(20) : pace);
      this.#socket.resume();
    }
    return answered;
  }

  close(): void {
    this.#socket.terminate();
  }
}

/** gRPC over Node's own HTTP/2. */
export class GrpcClient implements PacedClient {
  readonly #session: ClientHttp2Session;

  /** @param ca the certificate authority of a TLS server */
  constructor(url: string, ca?: Buffer) {
    this.#session = connect(url, ca === undefined ? {} : { ca });
  }

  async call(path: Path, fields: Fields, pace: Pace): Promise<Pair[]> {
    const message = encodeBinary(requestSchema(path), fields);
    const prefix = Buffer.alloc(5);
    prefix.writeUInt32BE(message.length, 1);
    const stream = this.#session.request({
      ':method': 'POST',
      ':path': path === '/v3/kv/put' ? '/etcdserverpb.KV/Put' : '/etcdserverpb.KV/Range',
      'content-type': 'application/grpc',
      te: 'trailers',
    });
    let status: unknown;
    const read = (headers: IncomingHttpHeaders): void => {
      status ??= headers['grpc-status'];
    };
    stream.on('response', read).on('trailers', read);
    const closed = once(stream, 'close');
    stream.end(Buffer.concat([prefix, message]));
    const answer = await readAll(stream, pace);
    await closed;
    if (status !== '0') throw new Error(`status ${status}`);
    const schema = responseSchema(path);
    return pairsOf(must(decodeBinary(schema, answer.subarray(5)), 'a response')['kvs']);
  }

  close(): void {
    this.#session.destroy();
  }
}
