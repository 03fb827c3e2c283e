import { EMPTY_BYTES, textOf, utf8 } from '../../lib/bytes.ts';
import { formatRevision, type Provenance, parseRevision, type Source } from '../freshness.ts';
import { bytesSize, messageSize, numberSize, WireReader, WireWriter } from '../protobuf/wire.ts';
import { readBytes, readInteger, readMessage, readNumber, skipField } from './wire.ts';

/**
 * Hand-written codec for the frames that a server sends in a session, as defined in
 * proto/session.proto.
 */

/** The response to a hello. */
export interface Welcome {
  readonly version: number;
  readonly clusterId: bigint;
  readonly memberId: bigint;
  /** 0 if no leader is known. */
  readonly leaderId: bigint;
  /** Only from a replica: how long the client waits after it has lost the connection. */
  readonly replicaReconnectMs?: number;
  /** The same for the watches of a member with many sessions. */
  readonly watchReconnectMs?: number;
}

export interface Failure {
  readonly code: number;
  readonly message: string;
}

export interface Answer {
  readonly id: number;
  /** A view of the frame; null if there is no response. */
  readonly response: Uint8Array | null;
  /** More responses to the same operation follow. */
  readonly more: boolean;
  readonly failure: Failure | null;
  /** The next answers to this call continue the response. */
  readonly isPiece?: true;
  readonly provenance?: Provenance;
}

export interface ServerFrame {
  readonly welcome: Welcome | null;
  readonly answers: readonly Answer[];
}

/** Tags: the field number times eight plus the wire type. */
const FRAME = { welcome: 10, answer: 18 } as const;
const WELCOME = {
  version: 8,
  clusterId: 16,
  memberId: 24,
  leaderId: 32,
  reconnect: 40,
  watchReconnect: 48,
} as const;
const ANSWER = { id: 8, response: 18, more: 24, failure: 34, isPiece: 40, provenance: 50 } as const;
const PROVENANCE = { revision: 10, age: 16, source: 26, readLease: 32 } as const;
const FAILURE = { code: 8, message: 18 } as const;

/** Decodes a complete frame. @throws MalformedFrame */
export function decodeServerFrame(bytes: Uint8Array): ServerFrame {
  const reader = new WireReader(bytes);
  const answers: Answer[] = [];
  let welcome: Welcome | null = null;
  while (!reader.done) {
    const tag = reader.varint();
    if (tag === FRAME.answer) answers.push(readAnswer(readMessage(reader)));
    else if (tag === FRAME.welcome) welcome = readWelcome(readMessage(reader));
    else skipField(reader, tag);
  }
  return { welcome, answers };
}

function readWelcome(reader: WireReader): Welcome {
  const welcome: { -readonly [Field in keyof Welcome]: Welcome[Field] } = {
    version: 0,
    clusterId: 0n,
    memberId: 0n,
    leaderId: 0n,
  };
  while (!reader.done) {
    const tag = reader.varint();
    if (tag === WELCOME.version) welcome.version = readNumber(reader);
    else if (tag === WELCOME.clusterId) welcome.clusterId = readInteger(reader);
    else if (tag === WELCOME.memberId) welcome.memberId = readInteger(reader);
    else if (tag === WELCOME.leaderId) welcome.leaderId = readInteger(reader);
    else if (tag === WELCOME.reconnect) welcome.replicaReconnectMs = readNumber(reader);
    else if (tag === WELCOME.watchReconnect) welcome.watchReconnectMs = readNumber(reader);
    else skipField(reader, tag);
  }
  return welcome;
}

function readAnswer(reader: WireReader): Answer {
  let id = 0;
  let response: Uint8Array | null = null;
  let more = false;
  let isPiece = false;
  let failure: Failure | null = null;
  let provenance: Provenance | null = null;
  while (!reader.done) {
    const tag = reader.varint();
    if (tag === ANSWER.id) id = readNumber(reader);
    else if (tag === ANSWER.response) response = readBytes(reader);
    else if (tag === ANSWER.more) more = readNumber(reader) !== 0;
    else if (tag === ANSWER.isPiece) isPiece = readNumber(reader) !== 0;
    else if (tag === ANSWER.failure) failure = readFailure(readMessage(reader));
    else if (tag === ANSWER.provenance) provenance = readProvenance(readMessage(reader));
    else skipField(reader, tag);
  }
  if (provenance) return { id, response, more, failure, provenance };
  return isPiece ? { id, response, more, failure, isPiece } : { id, response, more, failure };
}

function readProvenance(reader: WireReader): Provenance | null {
  let revision = '';
  const rest = { ageMs: 0, source: 'member' as Source, readLeaseMs: 0 };
  while (!reader.done) {
    const tag = reader.varint();
    if (tag === PROVENANCE.revision) revision = textOf(readBytes(reader));
    else if (tag === PROVENANCE.age) rest.ageMs = readNumber(reader);
    else if (tag === PROVENANCE.source) rest.source = textOf(readBytes(reader)) as Source;
    else if (tag === PROVENANCE.readLease) rest.readLeaseMs = readNumber(reader);
    else skipField(reader, tag);
  }
  const at = parseRevision(revision);
  return at && { ...at, ...rest };
}

function encodeProvenance(provenance: Provenance): Uint8Array {
  const writer = new WireWriter();
  writer.message(PROVENANCE.revision, utf8(formatRevision(provenance)));
  writer.number(PROVENANCE.age, provenance.ageMs);
  writer.message(PROVENANCE.source, utf8(provenance.source));
  writer.number(PROVENANCE.readLease, provenance.readLeaseMs);
  return writer.written;
}

function readFailure(reader: WireReader): Failure {
  const failure = { code: 0, message: '' };
  while (!reader.done) {
    const tag = reader.varint();
    if (tag === FAILURE.code) failure.code = readNumber(reader);
    else if (tag === FAILURE.message) failure.message = textOf(readBytes(reader));
    else skipField(reader, tag);
  }
  return failure;
}

/** Packs responses into frames: responses that are ready at the same time share a frame. */
export class ServerFrameWriter extends WireWriter {
  welcome({ version, clusterId, memberId, leaderId, ...delays }: Welcome): void {
    const inside = new WireWriter();
    inside.number(WELCOME.version, version);
    inside.integer(WELCOME.clusterId, clusterId);
    inside.integer(WELCOME.memberId, memberId);
    inside.integer(WELCOME.leaderId, leaderId);
    inside.number(WELCOME.reconnect, delays.replicaReconnectMs ?? 0);
    inside.number(WELCOME.watchReconnect, delays.watchReconnectMs ?? 0);
    this.message(FRAME.welcome, inside.written);
  }

  /** @param more whether other responses to the same operation follow */
  answer(id: number, response: Uint8Array, more: boolean, provenance?: Provenance): void {
    const stated = provenance ? encodeProvenance(provenance) : EMPTY_BYTES;
    const size = numberSize(id) + messageSize(response.length) + bytesSize(stated.length);
    this.head(FRAME.answer, size + (more ? 2 : 0));
    this.number(ANSWER.id, id);
    this.message(ANSWER.response, response);
    this.flag(ANSWER.more, more);
    this.bytes(ANSWER.provenance, stated);
  }

  /** Writes a part of a response. An `answer` with the rest, which may be empty, completes it. */
  piece(id: number, piece: Uint8Array): void {
    this.head(FRAME.answer, numberSize(id) + messageSize(piece.length) + 2);
    this.number(ANSWER.id, id);
    this.message(ANSWER.response, piece);
    this.flag(ANSWER.isPiece, true);
  }

  /** Writes the last response of a stream that ended successfully. */
  end(id: number): void {
    this.head(FRAME.answer, numberSize(id));
    this.number(ANSWER.id, id);
  }

  /** Writes the last response of a failed operation. */
  fail(id: number, { code, message }: Failure): void {
    const failure = new WireWriter();
    failure.number(FAILURE.code, code);
    failure.message(FAILURE.message, utf8(message));
    const bytes = failure.written;
    this.head(FRAME.answer, numberSize(id) + messageSize(bytes.length));
    this.number(ANSWER.id, id);
    this.message(ANSWER.failure, bytes);
  }
}
