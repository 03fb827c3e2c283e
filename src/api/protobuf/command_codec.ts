import { mapKey } from '../../lib/bytes.ts';
import type { Command } from '../gen/command_pb.ts';
import { putSize } from './message_size.ts';
import { decodeDeleteRange, decodePut, decodeTxn, readMessage, writePut } from './request_codec.ts';
import {
  messageSize,
  varint64Size,
  WireReader,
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
  username: 50,
  authRevision: 56,
  internal: 64,
} as const;
const REQUEST = { put: 82, deleteRange: 90, txn: 98 } as const;

/** Everything in a command but its request. */
export type CommandHead = Omit<Command, '$typeName' | '$unknown' | 'request'>;

export type PutCommand = Command & { readonly request: { readonly case: 'put' } };

/** Whether the hand-written encoder supports the command: a put whose names are ASCII. */
export function isPutCommand(command: Command): command is PutCommand {
  return (
    command.request.case === 'put' &&
    command.$unknown === undefined &&
    command.request.value.$unknown === undefined &&
    isPlainHead(command)
  );
}

/** Whether {@link encodeWrite} supports the head. */
export function isPlainHead({ onlyInTerm, memberId, username, subject }: CommandHead): boolean {
  return onlyInTerm === 0n && subject === '' && isAscii(memberId) && isAscii(username);
}

/**
 * Writes with the functions of wire.ts, because the class takes 13% more: 480 instead of 425 ns for
 * a put of 272 bytes.
 */
export function encodePutCommand(command: PutCommand): Uint8Array {
  const put = command.request.value;
  const putBytes = putSize(put);
  const bytes = new Uint8Array(headSize(command) + messageSize(putBytes));
  writePut(bytes, writeHead(bytes, writeFields(bytes, command), REQUEST.put, putBytes), put);
  return bytes;
}

/** Encodes a command around the encoded request. */
export function encodeWrite(
  head: CommandHead,
  kind: keyof typeof REQUEST,
  request: Uint8Array,
): Uint8Array {
  const bytes = new Uint8Array(headSize(head) + messageSize(request.length));
  bytes.set(request, writeHead(bytes, writeFields(bytes, head), REQUEST[kind], request.length));
  return bytes;
}

function headSize(head: CommandHead): number {
  const { memberId, epoch, sequence, timeMs, username, authRevision, internal } = head;
  let size = internal ? 2 : 0;
  if (memberId !== '') size += messageSize(memberId.length);
  if (epoch !== 0n) size += 1 + varint64Size(epoch);
  if (sequence !== 0n) size += 1 + varint64Size(sequence);
  if (timeMs !== 0n) size += 1 + varint64Size(timeMs);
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
  at = writeAscii(bytes, at, COMMAND.username, head.username);
  at = writeInteger(bytes, at, COMMAND.authRevision, head.authRevision);
  return writeFlag(bytes, at, COMMAND.internal, head.internal);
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
    onlyInTerm: 0n,
    username,
    subject: '',
    authRevision,
    internal,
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
