import { EventEmitter, on, once } from 'node:events';
import { create, type DescMethod, fromBinary, type Message, toBinary } from '@bufbuild/protobuf';
import type WebSocket from 'ws';
import { formatRevision, parseRevision, type Source } from '../../../src/shared/api/freshness.ts';
import { Watch, type WatchResponse } from '../../../src/shared/api/gen/rpc_pb.ts';
import {
  Action,
  type Answer,
  ClientFrameSchema,
  FreshnessSchema,
  ServerFrameSchema,
} from '../../../src/shared/api/gen/session_pb.ts';
import { methodNumber } from '../../../src/shared/api/session/methods.ts';
import { CallError, type Door, pathOf, type Target, type WatchTransport } from './door.ts';
import { openSocket } from './json.ts';

/** A session, written from docs/reference/protocols.md and proto/session.proto alone. */
class Session {
  readonly #target: Target;
  readonly #socket: WebSocket;
  /** Emits each answer under its id, and `close`. */
  readonly #answers = new EventEmitter().setMaxListeners(0);
  readonly #opened: Promise<void>;
  #receivedBytes = 0n;
  #lastId = 0n;

  constructor(target: Target, requireLeader: boolean) {
    this.#target = target;
    this.#socket = openSocket(target, '/v3/session', false);
    this.#socket.on('message', (data: Buffer) => this.#receive(data));
    this.#socket.on('close', () => this.#answers.emit('close'));
    this.#opened = once(this.#socket as unknown as EventEmitter, 'open').then(
      () => this.#send({ hello: { version: 1, requireLeader } }),
      () => {},
    );
  }

  get isClosed(): boolean {
    return this.#socket.readyState > this.#socket.OPEN;
  }

  /** The responses to one operation. @throws CallError */
  async *run(method: DescMethod, request: Message, action: Action, signal: AbortSignal) {
    const id = ++this.#lastId;
    const answers = on(this.#answers, String(id), { signal, close: ['close'] });
    const { freshness, onProvenance } = this.#target;
    const minRevision = freshness?.minRevision && formatRevision(freshness.minRevision);
    const operation = {
      freshness: freshness && create(FreshnessSchema, { ...freshness, minRevision } as object),
      id,
      method: methodNumber(pathOf(method)),
      request: toBinary(method.input, request),
      action,
    };
    void this.#opened.then(() => this.#send({ operations: [operation] }));
    for await (const [{ response, failure, more, provenance }] of answers as AsyncIterable<
      [Answer]
    >) {
      if (failure !== undefined) throw new CallError(failure.code, failure.message);
      const at = parseRevision(provenance?.revision ?? '');
      if (provenance && at)
        onProvenance?.({ ...provenance, ...at, source: provenance.source as Source });
      if (response !== undefined) yield fromBinary(method.output, response);
      if (!more) return;
    }
  }

  close(): void {
    this.#socket.terminate();
  }

  #send(frame: Parameters<typeof create<typeof ClientFrameSchema>>[1] & object): void {
    if (this.isClosed) return;
    const whole = create(ClientFrameSchema, frame);
    whole.receivedBytes = this.#receivedBytes;
    this.#socket.send(toBinary(ClientFrameSchema, whole));
  }

  #receive(data: Buffer): void {
    const before = this.#receivedBytes;
    this.#receivedBytes += BigInt(data.length);
    for (const answer of fromBinary(ServerFrameSchema, data).answers) {
      this.#answers.emit(String(answer.id), answer);
    }
    if (before >> 15n !== this.#receivedBytes >> 15n) this.#send({});
  }
}

export function sessionDoor(target: Target): Door {
  let session: Session | null = null;
  return {
    async call(method, request, timeoutMs) {
      if (session === null || session.isClosed) session = new Session(target, false);
      try {
        const signal = AbortSignal.timeout(timeoutMs);
        for await (const first of session.run(method, request, Action.FINISH, signal)) return first;
      } catch (error) {
        throw error instanceof CallError ? error : CallError.lost(error);
      }
      throw CallError.lost('the session is closed');
    },
    close: () => session?.close(),
  };
}

export const watchBySession: WatchTransport = async function* (target, options) {
  const session = new Session(target, options.requireLeader);
  const { watch } = Watch.method;
  const requestUnion = { case: 'createRequest', value: options.request } as const;
  try {
    const request = create(watch.input, { requestUnion });
    yield* session.run(watch, request, Action.SEND, options.signal) as AsyncIterable<WatchResponse>;
  } finally {
    session.close();
  }
};
