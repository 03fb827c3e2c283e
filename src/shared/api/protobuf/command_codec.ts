import { type Feature, levelOf } from '../../config/features.ts';
import { EMPTY_BYTES, mapKey } from '../../lib/bytes.ts';
import type { Command, Idempotency } from '../gen/command_pb.ts';
import { decodeDeleteRange, decodePut, decodeTxn, readMessage } from './request_codec.ts';
import {
  bytesSize,
  integerSize,
  messageSize,
  varint64Size,
  WireReader,
  writeBytes,
  writeFlag,
  writeHead,
  writeInteger,
} from './wire.ts';

/**
 * Hand-written codecs for the commands that write keys.
 *
 * Tags of proto/command.proto: the field number times eight plus the wire type.
 */
const COMMAND = {
  memberId: 10,
  epoch: 16,
  sequence: 24,
  timeMs: 32,
  onlyInTerm: 40,
  username: 50,
  authRevision: 56,
  internal: 64,
} as const;
const REQUEST = { put: 82, deleteRange: 90, txn: 98 } as const;
/** The field has a tag of two bytes, of which this is the first. The second is 1. */
const IDEMPOTENCY_TAG = 154;
const IDEMPOTENCY = { digest: 10, fingerprint: 18, since: 24, bytesMax: 32 } as const;

/** From this value on, `only_in_term` names a feature level: see proto/command.proto. */
export const LEVEL_MARK = 1n << 53n;

export function levelMark(feature: Feature): bigint {
  return LEVEL_MARK + BigInt(levelOf(feature));
}

/** Everything in a command but its request. */
export type CommandHead = Omit<Command, '$typeName' | '$unknown' | 'request'>;

/** Whether {@link encodeWrite} supports the head. */
export function isPlainHead({ memberId, username, subject }: CommandHead): boolean {
  return subject === '' && isAscii(memberId) && isAscii(username);
}

/** Encodes a command around the encoded request. */
export function encodeWrite(
  head: CommandHead,
  kind: keyof typeof REQUEST,
  request: Uint8Array,
): Uint8Array {
  const bytes = new Uint8Array(headSize(head) + messageSize(request.length));
  const start = writeHead(bytes, writeFields(bytes, head), REQUEST[kind], request.length);
  bytes.set(request, start);
  if (head.idempotency) writeIdempotency(bytes, start + request.length, head.idempotency);
  return bytes;
}

function headSize(head: CommandHead): number {
  const { memberId, epoch, sequence, timeMs, username, authRevision, internal } = head;
  let size = internal ? 2 : 0;
  if (memberId !== '') size += messageSize(memberId.length);
  if (epoch !== 0n) size += 1 + varint64Size(epoch);
  if (sequence !== 0n) size += 1 + varint64Size(sequence);
  if (timeMs !== 0n) size += 1 + varint64Size(timeMs);
  if (head.onlyInTerm !== 0n) size += 1 + varint64Size(head.onlyInTerm);
  if (head.idempotency) size += 1 + messageSize(idempotencySize(head.idempotency));
  if (username !== '') size += messageSize(username.length);
  if (authRevision !== 0n) size += 1 + varint64Size(authRevision);
  return size;
}

/** Writes the head. @returns the offset after it */
function writeFields(bytes: Uint8Array, head: CommandHead): number {
  let at = writeAscii(bytes, 0, COMMAND.memberId, head.memberId);
  at = writeInteger(bytes, at, COMMAND.epoch, head.epoch);
  at = writeInteger(bytes, at, COMMAND.sequence, head.sequence);
  at = writeInteger(bytes, at, COMMAND.timeMs, head.timeMs);
  at = writeInteger(bytes, at, COMMAND.onlyInTerm, head.onlyInTerm);
  at = writeAscii(bytes, at, COMMAND.username, head.username);
  at = writeInteger(bytes, at, COMMAND.authRevision, head.authRevision);
  return writeFlag(bytes, at, COMMAND.internal, head.internal);
}

function idempotencySize({ digest, fingerprint, since, bytesMax }: Idempotency): number {
  const numbers = integerSize(since) + integerSize(BigInt(bytesMax));
  return bytesSize(digest.length) + bytesSize(fingerprint.length) + numbers;
}

/** It follows the request, in the order of the fields. */
function writeIdempotency(bytes: Uint8Array, offset: number, key: Idempotency): void {
  bytes[offset] = IDEMPOTENCY_TAG;
  let at = writeHead(bytes, offset + 1, 1, idempotencySize(key));
  at = writeBytes(bytes, at, IDEMPOTENCY.digest, key.digest);
  at = writeBytes(bytes, at, IDEMPOTENCY.fingerprint, key.fingerprint);
  at = writeInteger(bytes, at, IDEMPOTENCY.since, key.since);
  writeInteger(bytes, at, IDEMPOTENCY.bytesMax, BigInt(key.bytesMax));
}

function writeAscii(bytes: Uint8Array, at: number, tag: number, text: string): number {
  if (text === '') return at;
  const start = writeHead(bytes, at, tag, text.length);
  for (let i = 0; i < text.length; i++) bytes[start + i] = text.charCodeAt(i);
  return start + text.length;
}

function isAscii(text: string): boolean {
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) >= 0x80) return false;
  return true;
}

/**
 * Decodes the command if it writes keys and has the usual form; otherwise returns null, and the
 * generic decoder must be used.
 * @param likelyMemberId the member id of the previous command: an equal id allocates no new string
 */
export function decodeWrite(bytes: Uint8Array, likelyMemberId = ''): Command | null {
  const reader = new WireReader(bytes);
  let memberId = '';
  let epoch = 0n;
  let sequence = 0n;
  let timeMs = 0n;
  let onlyInTerm = 0n;
  let idempotency: Idempotency | null = null;
  let username = '';
  let authRevision = 0n;
  let internal = false;
  let request: Command['request'] | null = null;
  while (!reader.done) {
    const tag = reader.bytes[reader.offset++];
    if (tag === REQUEST.put || tag === REQUEST.txn || tag === REQUEST.deleteRange) {
      // The generic decoder would merge a second request into the first.
      if (request !== null) return null;
      request = readRequest(reader, tag);
      if (request === null) return null;
    } else if (tag === IDEMPOTENCY_TAG) {
      idempotency = idempotency ? null : readIdempotency(reader);
      if (idempotency === null) return null;
    } else if (tag === COMMAND.memberId || tag === COMMAND.username) {
      const isMemberId = tag === COMMAND.memberId;
      const text = readAscii(reader, isMemberId ? likelyMemberId : '');
      if (text === null) return null;
      if (isMemberId) memberId = text;
      else username = text;
    } else {
      const value = reader.varint64();
      if (value === null) return null;
      if (tag === COMMAND.epoch) epoch = value;
      else if (tag === COMMAND.sequence) sequence = value;
      else if (tag === COMMAND.timeMs) timeMs = BigInt.asIntN(64, value);
      else if (tag === COMMAND.onlyInTerm) onlyInTerm = value;
      else if (tag === COMMAND.authRevision) authRevision = value;
      else if (tag === COMMAND.internal) internal = value !== 0n;
      else return null;
    }
  }
  if (request === null) return null;
  return {
    $typeName: 'edgetcd.Command',
    memberId,
    epoch,
    sequence,
    timeMs,
    onlyInTerm,
    username,
    subject: '',
    authRevision,
    internal,
    idempotency: idempotency ?? undefined,
    request,
  };
}

/** Whether the first request in a command is a put. It skips the head and decodes nothing. */
export function isEncodedPut(bytes: Uint8Array): boolean {
  const reader = new WireReader(bytes);
  while (!reader.done) {
    const tag = reader.bytes[reader.offset++] as number;
    if (tag > COMMAND.internal) return tag === REQUEST.put;
    const isText = tag === COMMAND.memberId || tag === COMMAND.username;
    const next = isText ? reader.lengthEnd() : reader.varint();
    if (next < 0) return false;
    if (isText) reader.offset = next;
  }
  return false;
}

function readRequest(outer: WireReader, tag: number): Command['request'] | null {
  const reader = readMessage(outer);
  if (reader === null) return null;
  if (tag === REQUEST.put) {
    const value = decodePut(reader);
    return value && { case: 'put', value };
  }
  if (tag === REQUEST.txn) {
    const value = decodeTxn(reader);
    return value && { case: 'txn', value };
  }
  const value = decodeDeleteRange(reader);
  return value && { case: 'deleteRange', value };
}

function readIdempotency(outer: WireReader): Idempotency | null {
  const reader = outer.bytes[outer.offset++] === 1 ? readMessage(outer) : null;
  if (reader === null) return null;
  const key: Idempotency = {
    $typeName: 'edgetcd.Idempotency',
    digest: EMPTY_BYTES,
    fingerprint: EMPTY_BYTES,
    since: 0n,
    bytesMax: 0,
  };
  while (!reader.done) {
    const tag = reader.bytes[reader.offset++];
    if (tag === IDEMPOTENCY.digest || tag === IDEMPOTENCY.fingerprint) {
      const view = reader.view();
      if (view === null) return null;
      key[tag === IDEMPOTENCY.digest ? 'digest' : 'fingerprint'] = view;
      continue;
    }
    const value = reader.varint();
    if (value < 0) return null;
    if (tag === IDEMPOTENCY.since) key.since = BigInt(value);
    else if (tag === IDEMPOTENCY.bytesMax && value < 2 ** 32) key.bytesMax = value;
    else return null;
  }
  return key;
}

function readAscii(reader: WireReader, likely: string): string | null {
  const end = reader.lengthEnd();
  if (end < 0) return null;
  if (reader.isAscii(likely, end)) {
    reader.offset = end;
    return likely;
  }
  const view = reader.bytes.subarray(reader.offset, end);
  for (const byte of view) if (byte >= 0x80) return null;
  reader.offset = end;
  return mapKey(view);
}
