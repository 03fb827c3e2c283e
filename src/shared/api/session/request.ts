import { EMPTY_BYTES, textOf, utf8 } from '../../lib/bytes.ts';
import { type Freshness, formatRevision, parseRevision } from '../freshness.ts';
import type { IdempotencyKey } from '../idempotency.ts';
import { bytesSize, numberSize, WireReader, WireWriter } from '../protobuf/wire.ts';
import { MalformedFrame, readBytes, readMessage, readNumber, skipField } from './wire.ts';

/**
 * Hand-written codec for the frames that a client sends in a session, as defined in
 * proto/session.proto.
 */

/** The action of an operation: see proto/session.proto. */
export const Action = { send: 0, finish: 1, cancel: 2, repeat: 3 } as const;

/** The first message of a client. */
export interface Hello {
  readonly version: number;
  /** Null if no token was sent. */
  readonly token: string | null;
  readonly requireLeader: boolean;
  readonly takesPieces?: boolean;
}

/** One call, or the next request of a stream. */
export interface Operation {
  readonly id: number;
  /** 0 if the operation is already open. */
  readonly method: number;
  /** A view of the frame. */
  readonly request: Uint8Array;
  /** 0: only the server's own deadline applies. */
  readonly timeoutMs: number;
  /** One of {@link Action}, or an unknown number. */
  readonly action: number;
  readonly idempotency?: IdempotencyKey | undefined;
  /** Null if the floor that the client sent is malformed. */
  readonly freshness?: Freshness | null | undefined;
}

/** Consecutive operations that run on behalf of the preceding hello. */
export interface Section {
  /** Null if the frame begins with these operations and an earlier frame contained the hello. */
  readonly hello: Hello | null;
  readonly operations: readonly Operation[];
}

export interface ClientFrame {
  /** In the order of the frame. */
  readonly sections: readonly Section[];
  /** Null if the frame does not contain it. */
  readonly receivedBytes: number | null;
}

/** Tags: the field number times eight plus the wire type. */
const FRAME = { hello: 10, operation: 18, received: 24 } as const;
const HELLO = { version: 8, token: 18, requireLeader: 24, takesPieces: 32 } as const;
const OPERATION = {
  id: 8,
  method: 16,
  request: 26,
  timeout: 32,
  action: 40,
  key: 50,
  since: 56,
  freshness: 66,
} as const;
const FRESHNESS = { maxStaleness: 8, minRevision: 18, isLeased: 24 } as const;

/** Decodes a complete frame. @throws MalformedFrame */
export function decodeClientFrame(bytes: Uint8Array): ClientFrame {
  const reader = new WireReader(bytes);
  let operations: Operation[] = [];
  const sections: Section[] = [{ hello: null, operations }];
  let receivedBytes: number | null = null;
  while (!reader.done) {
    const tag = reader.varint();
    if (tag === FRAME.operation) operations.push(readOperation(readMessage(reader)));
    else if (tag === FRAME.received) receivedBytes = readNumber(reader);
    else if (tag === FRAME.hello) {
      operations = [];
      sections.push({ hello: readHello(readMessage(reader)), operations });
    } else skipField(reader, tag);
  }
  if (sections[0]?.operations.length === 0) sections.shift();
  return { sections, receivedBytes };
}

function readHello(reader: WireReader): Hello {
  let version = 0;
  let token: string | null = null;
  let requireLeader = false;
  let takesPieces = false;
  while (!reader.done) {
    const tag = reader.varint();
    if (tag === HELLO.version) version = readNumber(reader);
    else if (tag === HELLO.token) token = textOf(readBytes(reader));
    else if (tag === HELLO.requireLeader) requireLeader = readNumber(reader) !== 0;
    else if (tag === HELLO.takesPieces) takesPieces = readNumber(reader) !== 0;
    else skipField(reader, tag);
  }
  return { version, token, requireLeader, takesPieces };
}

function readOperation(reader: WireReader): Operation {
  let id = 0;
  let method = 0;
  let request: Uint8Array = EMPTY_BYTES;
  let timeoutMs = 0;
  let action = 0;
  let key = '';
  let since = 0;
  let freshness: Operation['freshness'];
  while (!reader.done) {
    const tag = reader.varint();
    if (tag === OPERATION.id) id = readNumber(reader);
    else if (tag === OPERATION.method) method = readNumber(reader);
    else if (tag === OPERATION.request) request = readBytes(reader);
    else if (tag === OPERATION.timeout) timeoutMs = readNumber(reader);
    else if (tag === OPERATION.action) action = readNumber(reader);
    else if (tag === OPERATION.key) key = textOf(readBytes(reader));
    else if (tag === OPERATION.since) since = readNumber(reader);
    else if (tag === OPERATION.freshness) freshness = readFreshness(readMessage(reader));
    else skipField(reader, tag);
  }
  if (id === 0) throw new MalformedFrame('an operation has no id');
  const idempotency = key === '' && since === 0 ? undefined : { key, since };
  return { id, method, request, timeoutMs, action, idempotency, freshness };
}

function readFreshness(reader: WireReader): Freshness | null {
  let maxStalenessMs: number | undefined;
  let floor = '';
  let isLeased = false;
  while (!reader.done) {
    const tag = reader.varint();
    if (tag === FRESHNESS.maxStaleness) maxStalenessMs = readNumber(reader);
    else if (tag === FRESHNESS.minRevision) floor = textOf(readBytes(reader));
    else if (tag === FRESHNESS.isLeased) isLeased = readNumber(reader) !== 0;
    else skipField(reader, tag);
  }
  const minRevision = floor === '' ? undefined : parseRevision(floor);
  return minRevision === null ? null : { maxStalenessMs, minRevision, isLeased };
}

function encodeFreshness({ maxStalenessMs, minRevision, isLeased = false }: Freshness): Uint8Array {
  const writer = new WireWriter();
  // A bound of 0 is not the absence of a bound.
  if (maxStalenessMs !== undefined) writer.head(FRESHNESS.maxStaleness, maxStalenessMs);
  if (minRevision) writer.message(FRESHNESS.minRevision, utf8(formatRevision(minRevision)));
  writer.flag(FRESHNESS.isLeased, isLeased);
  return writer.written;
}

/** Packs operations into frames: operations that are issued at the same time share a frame. */
export class ClientFrameWriter extends WireWriter {
  hello({ version, token, requireLeader, takesPieces = false }: Hello): void {
    const inside = new WireWriter();
    inside.number(HELLO.version, version);
    if (token !== null) inside.message(HELLO.token, utf8(token));
    inside.flag(HELLO.requireLeader, requireLeader);
    inside.flag(HELLO.takesPieces, takesPieces);
    this.message(FRAME.hello, inside.written);
  }

  operation({ id, method, request, timeoutMs, action, idempotency, freshness }: Operation): void {
    const wanted = freshness ? encodeFreshness(freshness) : EMPTY_BYTES;
    const key = idempotency ? utf8(idempotency.key) : EMPTY_BYTES;
    const since = idempotency?.since ?? 0;
    const size =
      numberSize(id) +
      numberSize(method) +
      bytesSize(request.length) +
      numberSize(timeoutMs) +
      numberSize(action) +
      bytesSize(key.length) +
      numberSize(since) +
      bytesSize(wanted.length);
    this.head(FRAME.operation, size);
    this.number(OPERATION.id, id);
    this.number(OPERATION.method, method);
    this.bytes(OPERATION.request, request);
    this.number(OPERATION.timeout, timeoutMs);
    this.number(OPERATION.action, action);
    this.bytes(OPERATION.key, key);
    this.number(OPERATION.since, since);
    this.bytes(OPERATION.freshness, wanted);
  }

  received(bytes: number): void {
    this.number(FRAME.received, bytes);
  }
}
