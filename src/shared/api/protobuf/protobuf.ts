import type { DescMessage } from '@bufbuild/protobuf';
import { fromBinary, type Message, type MessageShape, toBinary } from '@bufbuild/protobuf';
import { utf8 } from '../../lib/bytes.ts';
import { messageOf } from '../../lib/error.ts';
import { ERRORS, EtcdError } from '../errors/error.ts';
import { type Event, type KeyValue, KeyValueSchema } from '../gen/kv_pb.ts';
import {
  DeleteRangeRequestSchema,
  type DeleteRangeResponse,
  DeleteRangeResponseSchema,
  type IncrementResponse,
  IncrementResponseSchema,
  PutRequestSchema,
  type PutResponse,
  PutResponseSchema,
  RangeRequestSchema,
  type RangeResponse,
  RangeResponseSchema,
  type ResponseHeader,
  type ResponseOp,
  TxnRequestSchema,
  type TxnResponse,
  TxnResponseSchema,
  type WatchResponse,
  WatchResponseSchema,
} from '../gen/rpc_pb.ts';
import { decodeDeleteRange, decodePut, decodeRange, decodeTxn } from './request_codec.ts';
import { bytesSize, integerSize, messageSize, WireReader, WireWriter } from './wire.ts';

/**
 * Messages in protobuf encoding. Hand-written codecs handle the most frequent requests and
 * responses; the generic codec handles the rest.
 */

const DECODERS = new Map<string, (reader: WireReader) => Message | null>([
  [PutRequestSchema.typeName, decodePut],
  [RangeRequestSchema.typeName, decodeRange],
  [DeleteRangeRequestSchema.typeName, decodeDeleteRange],
  [TxnRequestSchema.typeName, decodeTxn],
]);

/**
 * The log's decoder allows 100 levels, and a command is one level around its request. An entry that
 * it rejects has no proposer, whose client would wait in vain.
 */
const REQUEST_DEPTH = { recursionLimit: 99 } as const;

/** Decodes a request, which may refer to the bytes. @throws EtcdError if they are malformed */
export function decodeBinary<Schema extends DescMessage>(
  schema: Schema,
  bytes: Uint8Array,
): MessageShape<Schema> {
  const byHand = DECODERS.get(schema.typeName)?.(new WireReader(bytes));
  if (byHand) return byHand as MessageShape<Schema>;
  try {
    return fromBinary(schema, bytes, REQUEST_DEPTH);
  } catch (error) {
    const [code, text] = ERRORS.unreadableRequest;
    throw new EtcdError(code, `${text}: ${messageOf(error)}`);
  }
}

const ENCODERS = new Map<string, (message: never) => Uint8Array>([
  [PutResponseSchema.typeName, encodePut],
  [RangeResponseSchema.typeName, encodeRange],
  [DeleteRangeResponseSchema.typeName, encodeDelete],
  [IncrementResponseSchema.typeName, encodeIncrement],
  [TxnResponseSchema.typeName, encodeTxn],
  [WatchResponseSchema.typeName, encodeWatch],
  [KeyValueSchema.typeName, encodeKeyValue],
]);

export function encodeBinary<Schema extends DescMessage>(
  schema: Schema,
  message: MessageShape<Schema>,
): Uint8Array {
  const byHand = ENCODERS.get(schema.typeName);
  return byHand ? byHand(message as never) : toBinary(schema, message);
}

function encodePut({ header, prevKv }: PutResponse): Uint8Array {
  const writer = new WireWriter(fieldSize(header, headerSize) + fieldSize(prevKv, keyValueSize));
  if (header !== undefined) writeHeader(writer, header);
  if (prevKv !== undefined) writeKeyValue(writer, 18, prevKv);
  return writer.written;
}

function encodeRange({ header, kvs, more, count }: RangeResponse): Uint8Array {
  let size = fieldSize(header, headerSize) + (more ? 2 : 0) + integerSize(count);
  for (const kv of kvs) size += fieldSize(kv, keyValueSize);
  const writer = new WireWriter(size);
  if (header !== undefined) writeHeader(writer, header);
  for (const kv of kvs) writeKeyValue(writer, 18, kv);
  writer.flag(24, more);
  writer.integer(32, count);
  return writer.written;
}

function encodeDelete({ header, deleted, prevKvs }: DeleteRangeResponse): Uint8Array {
  let size = fieldSize(header, headerSize) + integerSize(deleted);
  for (const kv of prevKvs) size += fieldSize(kv, keyValueSize);
  const writer = new WireWriter(size);
  if (header !== undefined) writeHeader(writer, header);
  writer.integer(16, deleted);
  for (const kv of prevKvs) writeKeyValue(writer, 26, kv);
  return writer.written;
}

function encodeIncrement({ header, value }: IncrementResponse): Uint8Array {
  const writer = new WireWriter(fieldSize(header, headerSize) + integerSize(value));
  if (header !== undefined) writeHeader(writer, header);
  writer.integer(16, value);
  return writer.written;
}

function encodeTxn(response: TxnResponse): Uint8Array {
  const { header, succeeded, responses, backoff } = response;
  // Each update gets advice, and without a rival that is empty.
  if (backoff?.pauseMs || backoff?.isOverloaded || backoff?.hasTurn) {
    return toBinary(TxnResponseSchema, response);
  }
  const parts = responses.map(encodeOp);
  let size = fieldSize(header, headerSize) + (succeeded ? 2 : 0) + (backoff ? 3 : 0);
  for (const part of parts) size += messageSize(part === null ? 0 : messageSize(part.bytes.length));
  const writer = new WireWriter(size);
  if (header !== undefined) writeHeader(writer, header);
  writer.flag(16, succeeded);
  for (const part of parts) {
    writer.head(26, part === null ? 0 : messageSize(part.bytes.length));
    if (part !== null) writer.message(part.tag, part.bytes);
  }
  if (backoff) writer.head(8_002, 0);
  return writer.written;
}

/** The response to an operation, encoded, with its tag; null if there is none. */
function encodeOp({ response }: ResponseOp): { tag: number; bytes: Uint8Array } | null {
  switch (response.case) {
    case 'responseRange':
      return { tag: 10, bytes: encodeRange(response.value) };
    case 'responsePut':
      return { tag: 18, bytes: encodePut(response.value) };
    case 'responseDeleteRange':
      return { tag: 26, bytes: encodeDelete(response.value) };
    case 'responseTxn':
      return { tag: 34, bytes: encodeTxn(response.value) };
    case 'responseIncrement':
      return { tag: 122, bytes: encodeIncrement(response.value) };
    case undefined:
      return null;
  }
}

const SHARED_BYTES = Symbol('the bytes of an event that is sent to many');

/** Watchers share events, so an event is encoded once and its bytes are cached with it. */
function eventBytes(event: Event & { [SHARED_BYTES]?: Uint8Array }): Uint8Array {
  event[SHARED_BYTES] ??= encodeEvent(event);
  return event[SHARED_BYTES];
}

function encodeEvent({ type, kv, prevKv }: Event): Uint8Array {
  const size =
    integerSize(BigInt(type)) + fieldSize(kv, keyValueSize) + fieldSize(prevKv, keyValueSize);
  const writer = new WireWriter(size);
  writer.integer(8, BigInt(type));
  if (kv !== undefined) writeKeyValue(writer, 18, kv);
  if (prevKv !== undefined) writeKeyValue(writer, 26, prevKv);
  return writer.written;
}

function encodeWatch(response: WatchResponse): Uint8Array {
  const { header, watchId, created, canceled, compactRevision, fragment, events } = response;
  const reason = utf8(response.cancelReason);
  const encoded = events.map(eventBytes);
  let size = fieldSize(header, headerSize) + integerSize(watchId) + integerSize(compactRevision);
  size += (created ? 2 : 0) + (canceled ? 2 : 0) + (fragment ? 2 : 0) + bytesSize(reason.length);
  for (const { length } of encoded) size += messageSize(length);
  const writer = new WireWriter(size);
  if (header !== undefined) writeHeader(writer, header);
  writer.integer(16, watchId);
  writer.flag(24, created);
  writer.flag(32, canceled);
  writer.integer(40, compactRevision);
  writer.bytes(50, reason);
  writer.flag(56, fragment);
  for (const event of encoded) writer.message(90, event);
  return writer.written;
}

function headerSize({ clusterId, memberId, revision, raftTerm }: ResponseHeader): number {
  return (
    integerSize(clusterId) + integerSize(memberId) + integerSize(revision) + integerSize(raftTerm)
  );
}

function writeHeader(writer: WireWriter, header: ResponseHeader): void {
  writer.head(10, headerSize(header));
  writer.integer(8, header.clusterId);
  writer.integer(16, header.memberId);
  writer.integer(24, header.revision);
  writer.integer(32, header.raftTerm);
}

function keyValueSize(kv: KeyValue): number {
  return (
    bytesSize(kv.key.length) +
    integerSize(kv.createRevision) +
    integerSize(kv.modRevision) +
    integerSize(kv.version) +
    bytesSize(kv.value.length) +
    integerSize(kv.lease) +
    // Its tag has two bytes.
    (kv.deadlineMs === 0n ? 0 : 1 + integerSize(kv.deadlineMs))
  );
}

function writeKeyValue(writer: WireWriter, tag: number, kv: KeyValue): void {
  writer.head(tag, keyValueSize(kv));
  writeKeyValueFields(writer, kv);
}

function encodeKeyValue(kv: KeyValue): Uint8Array {
  const writer = new WireWriter(keyValueSize(kv));
  writeKeyValueFields(writer, kv);
  return writer.written;
}

function writeKeyValueFields(writer: WireWriter, kv: KeyValue): void {
  writer.bytes(10, kv.key);
  writer.integer(16, kv.createRevision);
  writer.integer(24, kv.modRevision);
  writer.integer(32, kv.version);
  writer.bytes(42, kv.value);
  writer.integer(48, kv.lease);
  writer.integer(8_000, kv.deadlineMs);
}

/** The size of a field that is a message, or 0 if it is absent. */
function fieldSize<M>(message: M | undefined, sizeOf: (message: M) => number): number {
  return message === undefined ? 0 : messageSize(sizeOf(message));
}
