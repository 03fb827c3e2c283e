// @module-tag nightly, because other files make these checks in other shapes.

import { Agent, request } from 'node:http';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Code } from '../../src/shared/api/errors/error.ts';
import { METHODS, type Method } from '../../src/shared/api/methods.ts';
import { descriptorOf } from '../../src/shared/api/protobuf/descriptors.ts';
import { limits } from '../../src/shared/config.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { currentRevision, get, hashAgreement, put } from './client.ts';
import { eventually, freeFirstPort, type RunningCluster, Workshop } from './cluster.ts';
import { type BadBody, badBodies } from './malformed.ts';
import { openTextSocket } from './text_socket.ts';

/**
 * Sends every kind of malformed body to every method, over HTTP and, for streams, over WebSockets.
 * With real sockets, thousands of requests take seconds.
 */

/** Concurrent clients. */
const CLIENTS = 8;
/** Aborts calls that wait, such as that of a lock. */
const TIMEOUT_MS = 400;
/** The limit for the response to an invalid body. */
const IN_TIME_MS = 6_000;

interface Answer {
  readonly status: number;
  readonly text: string;
  readonly ms: number;
}

const workshop = new Workshop();
const agent = new Agent({ keepAlive: true, maxSockets: CLIENTS });
let cluster: RunningCluster;
let url = '';

beforeAll(async () => {
  const env = { EDGETCD_ACCESS_LOG: 'off' };
  const options = { dataDir: workshop.dataDir(), port: await freeFirstPort(), env };
  cluster = await workshop.launch(options);
  url = must(cluster.endpoints[1], 'three members');
}, 60_000);

afterAll(async () => {
  agent.destroy();
  await workshop.clear();
});

/**
 * @param length the announced length: the server rejects a huge body before it is sent
 */
function post(path: string, body: string, length = Buffer.byteLength(body)): Promise<Answer> {
  const startMs = performance.now();
  const headers = { 'content-length': length, 'grpc-timeout': `${TIMEOUT_MS}m` };
  return new Promise((resolve, reject) => {
    const sent = request(`${url}${path}`, { method: 'POST', agent, headers }, (response) => {
      let text = '';
      response.on('data', (chunk: Buffer) => {
        text += chunk.toString();
      });
      response.on('error', reject);
      response.on('end', () => {
        const ms = performance.now() - startMs;
        if (!sent.writableEnded) sent.destroy();
        resolve({ status: response.statusCode ?? 0, text: text.trim(), ms });
      });
    });
    sent.on('error', reject);
    if (length === Buffer.byteLength(body)) sent.end(body);
    else sent.flushHeaders();
  });
}

/** The member serves reads, and writes succeed. */
async function expectServing(): Promise<void> {
  const value = String(performance.now());
  await put(url, 'serving', value);
  expect(await get(url, 'serving')).toBe(value);
}

/**
 * Checks that the response is in time, and has etcd's format and one of its codes. @returns the
 * error, or null
 */
function complaint(method: Method, { kind }: BadBody, { status, text, ms }: Answer): string | null {
  const summary = `${status} ${text.slice(0, 200)}`;
  if (ms > IN_TIME_MS) return `after ${Math.round(ms)} ms: ${summary}`;
  if (status === 200) return kind === 'refused' ? `taken: ${summary}` : null;
  const error = errorOf(text);
  if (error === null) return `not an error of etcd's: ${summary}`;
  // In etcd, an invalid first request of a client stream is an unknown error.
  const [wanted, wantedStatus] = method.kind === 'bidi_streaming' ? [2, 500] : [3, 400];
  if (kind === 'refused' && (error.code !== wanted || status !== wantedStatus)) return summary;
  // By this code the client learns that it must keep its lease alive without a WebSocket.
  if (method.name === 'Hold' && error.code === Code.unimplemented) return null;
  return error.code === Code.internal || error.code === Code.unimplemented ? summary : null;
}

/** Parses both formats: a response that is an error, and a stream that did not start. */
function errorOf(text: string): { code: unknown; message: string } | null {
  let json: Record<string, unknown>;
  try {
    json = JSON.parse(text) as Record<string, unknown>;
  } catch {
    return null;
  }
  const { error, code, message } = json;
  if (typeof error === 'string') {
    return message === error && error !== '' ? { code, message: error } : null;
  }
  const { grpc_code: streamCode, message: streamMessage } = (error ?? {}) as typeof json;
  return typeof streamMessage === 'string' ? { code: streamCode, message: streamMessage } : null;
}

async function complaints(method: Method): Promise<string[]> {
  const found: string[] = [];
  const waiting = badBodies(descriptorOf(method.input));
  const client = async (): Promise<void> => {
    for (let bad = waiting.pop(); bad !== undefined; bad = waiting.pop()) {
      const wrong = complaint(method, bad, await post(method.path, bad.body));
      if (wrong !== null) found.push(`${bad.what}: ${wrong}`);
    }
  };
  await Promise.all(Array.from({ length: CLIENTS }, client));
  return found;
}

describe.each(METHODS.map((method) => ({ method, path: method.path })))('$path', ({ method }) => {
  test('rejects every malformed body like etcd, and continues to serve', async () => {
    expect(await complaints(method)).toEqual([]);
    await expectServing();
  });

  test('rejects a body above the size limit', async () => {
    const { text } = await post(method.path, '', limits.discardedBytesMax + 1);
    expect(errorOf(text)?.code, text.slice(0, 200)).toBe(Code.resourceExhausted);
    await expectServing();
  });
});

const streams = METHODS.filter(({ kind }) => kind !== 'unary');

describe.each(streams.map((method) => ({ method, path: method.path })))(
  '$path over a WebSocket',
  ({ method }) => {
    test('reports the error of a malformed message, and continues to serve', async () => {
      const refused = badBodies(descriptorOf(method.input)).filter(
        ({ kind }) => kind === 'refused',
      );
      const found: string[] = [];
      for (const { what, body } of refused) {
        const response = await firstWord(method.path, body);
        if (errorOf(response) === null) found.push(`${what}: ${response.slice(0, 200)}`);
      }
      expect(found).toEqual([]);
      await expectServing();
    });
  },
);

/** The first message of the member after this message. */
async function firstWord(path: string, body: string): Promise<string> {
  const socket = await openTextSocket(Number(new URL(url).port), path);
  try {
    socket.send(body);
    await eventually(`an answer to ${body.slice(0, 80)}`, IN_TIME_MS, () => {
      return socket.messages.length > 0;
    });
    return must(socket.messages[0], 'a message');
  } finally {
    socket.close();
  }
}

test('all members have the same state afterwards', async () => {
  await hashAgreement(cluster.endpoints, await currentRevision(url));
});
