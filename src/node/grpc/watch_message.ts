import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { EtcdError } from '../../shared/api/errors/error.ts';
import {
  type ResponseHeader,
  type WatchRequest,
  WatchRequestSchema,
  type WatchResponse,
  WatchResponseSchema,
} from '../../shared/api/gen/rpc_pb.ts';
import { varint64Size, WireReader, WireWriter } from '../../shared/api/protobuf/wire.ts';
import { ownBytes } from '../../shared/lib/bytes.ts';

/** The id in responses that concern no watch, or one that was not created. */
export const NO_WATCH = -1n;

/** The tags of the watch id, a varint, and of an event, with its length. */
const WATCH_ID_TAG = 16;
const EVENT_TAG = 90;
/** The wire type of a varint, in the lowest three bits of a tag. */
const VARINT = 0;

/** Copies the bytes, because a watch outlives the buffer of its request. @throws EtcdError */
export function decodeWatchRequest(bytes: Uint8Array): WatchRequest {
  try {
    return fromBinary(WatchRequestSchema, ownBytes(bytes));
  } catch {
    throw new EtcdError(13, 'grpc: error unmarshalling request');
  }
}

/** An encoded response in several chunks, which are never copied. */
export type Chunks = readonly Uint8Array[];

export type ResponseFields = Partial<Omit<WatchResponse, '$typeName' | 'header'>> & {
  readonly header?: ResponseHeader | undefined;
};

export function encodeWatchResponse(fields: ResponseFields): Chunks {
  return [toBinary(WatchResponseSchema, create(WatchResponseSchema, fields))];
}

/** A response of a member. */
export interface Received {
  /** The response without its events. */
  readonly head: WatchResponse;
  readonly hasEvents: boolean;
  readonly chunks: Chunks;
}

/** Decodes a response except for its events, which members write after all other fields. */
export function decodeHead(bytes: Uint8Array): Received {
  const reader = new WireReader(bytes);
  let end = 0;
  for (;;) {
    end = reader.offset;
    const tag = reader.varint();
    if (tag < 0 || tag === EVENT_TAG) break;
    if ((tag & 7) === VARINT) reader.varint64();
    else reader.view();
  }
  const head = bytes.subarray(0, end);
  const hasEvents = end < bytes.length;
  const chunks = hasEvents ? [head, bytes.subarray(end)] : [head];
  return { head: fromBinary(WatchResponseSchema, head), hasEvents, chunks };
}

/**
 * Joins the fragments on one upstream stream. The bridge always asks for fragments, because a
 * member can send only those beyond the size of a message.
 */
export class FragmentJoiner {
  /** The encoded events of the fragments so far. */
  #events: Uint8Array[] = [];

  /** @returns the complete response, or null if more fragments follow */
  add({ head, hasEvents, chunks }: Received): Chunks | null {
    if (head.fragment) {
      this.#events.push(...chunks.slice(1));
      return null;
    }
    const events = this.#events;
    if (events.length === 0) return chunks;
    this.#events = [];
    // Only the end of their watch interrupts fragments.
    return hasEvents ? chunks.toSpliced(1, 0, ...events) : chunks;
  }
}

/**
 * Gives an encoded response another watch id, so a response to many watches is decoded and encoded
 * only once. Parsers of protobuf take the last value of a field.
 */
export function withWatchId(chunks: Chunks, watchId: bigint): Chunks {
  const writer = new WireWriter(1 + varint64Size(watchId));
  writer.varint(WATCH_ID_TAG, watchId);
  return [...chunks, writer.written];
}
