import { varintSize } from '../../../shared/api/protobuf/wire.ts';
import { assert } from '../../../shared/lib/assert.ts';
import { BinaryReader, BinaryWriter, MalformedError } from '../../../shared/lib/binary.ts';
import { EMPTY_BYTES } from '../../../shared/lib/bytes.ts';
import type { RowCodec } from '../store/row_codec.ts';
import type { Ends } from '../store/table_store.ts';
import { HistoryVersion } from './history_version.ts';
import {
  detached,
  type HistoryRecord,
  type KeyVersion,
  type Need,
  type Revision,
  sizeOf,
  tombstone,
} from './key_version.ts';

const DELETED = 1;
const HAS_LEASE = 2;
/** The id has the time, so a bit is enough. Earlier releases ignore it, and can read the row. */
const HAS_DEADLINE = 4;

/** The rows of the tables kv and dead. */
export const VERSION_CODEC: RowCodec<KeyVersion> = {
  write: writeVersion,
  decode: decodeVersion,
  sizeOf,
  // History counts the memory of a version that the table value has.
  rowSizeOf: (version) => (version.isApart ? PLACE_BYTES_MAX : sizeOf(version)),
  detach: detached,
};

/** Encodes everything but the key, as the tables kv and dead have it in every release. */
export function encodeVersion(version: KeyVersion): Uint8Array {
  const writer = new BinaryWriter(48 + version.payloadBytes);
  writePlace(writer, version);
  writeRest(writer, version);
  return writer.finish();
}

/** The row of the table kv for a version whose rest the table value has. */
export function encodePlace(version: KeyVersion): Uint8Array {
  const writer = new BinaryWriter(PLACE_BYTES_MAX);
  writePlace(writer, version);
  return writer.finish();
}

/** Writes the row of a version to a buffer: only its place if the table value has the rest. */
export function writeVersion(writer: BinaryWriter, version: KeyVersion): void {
  writePlace(writer, version);
  if (!version.isApart) writeRest(writer, version);
}

/** Decodes a row. The value is a view of it. A row without a rest gives an unread version. */
export function decodeVersion(key: Uint8Array, row: Uint8Array): KeyVersion {
  const reader = new BinaryReader(row);
  const place = { revision: reader.varint(), sub: reader.varint() };
  return readVersion(reader, key, place);
}

/** Decodes a row of the table value. */
export function decodeRest(
  { key, modRevision, sub }: Pick<KeyVersion, 'key' | 'modRevision' | 'sub'>,
  rest: Uint8Array,
): KeyVersion {
  return readVersion(new BinaryReader(rest), key, { revision: modRevision, sub }, true);
}

/** Decodes the ends of such a row: the version has all but its value. */
export function decodeEnds(version: KeyVersion, { head, tail, length }: Ends): KeyVersion {
  const reader = new BinaryReader(head);
  const flags = reader.varint();
  const [createRevision, count] = [reader.varint(), reader.varint()];
  const lease = flags & HAS_LEASE ? reader.int64() : 0n;
  const valueBytes = reader.varint();
  const previousBytes = length - reader.offset - valueBytes;
  if (previousBytes < 1 || previousBytes > tail.length) throw new MalformedError('a row is cut');
  return {
    key: version.key,
    deleted: false,
    createRevision,
    modRevision: version.modRevision,
    sub: version.sub,
    version: count,
    lease,
    hasDeadline: (flags & HAS_DEADLINE) !== 0,
    value: EMPTY_BYTES,
    previous: readPrevious(new BinaryReader(tail, tail.length - previousBytes)),
    payloadBytes: version.key.length + valueBytes,
    isApart: true,
  };
}

/** Whether the version lacks something that the reader needs. */
export function lacks(version: KeyVersion, need: Need): boolean {
  if (!version.isApart || need === 'key') return false;
  if (isUnread(version)) return true;
  return need === 'value' && version.key.length + version.value.length < version.payloadBytes;
}

/**
 * Whether only the place and the key of the version are known. A complete version may lack a create
 * revision too: earlier releases imported the mark of etcd's --bump-revision as the empty key.
 */
function isUnread({ isApart, createRevision }: KeyVersion): boolean {
  return isApart && createRevision === 0;
}

/** The most that a place takes: two varints of at most eight bytes. */
export const PLACE_BYTES_MAX = 16;

function writePlace(writer: BinaryWriter, { modRevision, sub }: KeyVersion): void {
  writer.varint(modRevision).varint(sub);
}

/** Writes everything after the place and the key. */
function writeRest(writer: BinaryWriter, version: KeyVersion): void {
  if (version instanceof HistoryVersion) {
    writer.raw(version.contentAndPrevious);
    return;
  }
  writeContent(writer, version);
  writePrevious(writer, version);
}

/** The key of a history row that starts with this revision. Keys sort like revisions. */
export function historyKey({ revision, sub }: Revision): Uint8Array {
  const key = new Uint8Array(12);
  const view = new DataView(key.buffer);
  view.setBigUint64(0, BigInt(revision));
  view.setUint32(8, sub);
  return key;
}

/** Encodes a record on its own, to be packed into a row later. */
export function encodeRecord(version: KeyVersion): HistoryRecord {
  return writeRecord(new BinaryWriter(recordBytesMax(version.payloadBytes)), version).record;
}

/** Appends the record to a row, and returns the stored version. */
export function writeRecord(writer: BinaryWriter, draft: KeyVersion): HistoryVersion {
  const start = writer.length;
  const bodyBytes = bodyBytesOf(draft);
  writer.varint(draft.modRevision).varint(draft.sub).varint(bodyBytes);
  const body = writer.length;
  writer.bytes(draft.key);
  const content = writer.length;
  writeContent(writer, draft);
  const previous = writer.length;
  writePrevious(writer, draft);
  const end = writer.length;
  assert(end === body + bodyBytes, 'a record is as long as it says');
  return new HistoryVersion(draft, writer.buffer, { start, body, content, previous, end });
}

/**
 * Appends a record that has only the key, because the table value has the rest. @returns its start
 */
export function writeKeyRecord(writer: BinaryWriter, draft: KeyVersion): number {
  const { length } = writer;
  const body = keyBody(draft.key);
  writer.varint(draft.modRevision).varint(draft.sub).bytes(body);
  return length;
}

/** Whether the table value has the rest of the record. */
export function isKeyRecord({ body }: HistoryRecord): boolean {
  const reader = new BinaryReader(body);
  reader.skip();
  return reader.done;
}

/** The body of a record that has only the key. */
export function keyBody(key: Uint8Array): Uint8Array {
  return new BinaryWriter(key.length + 8).bytes(key).finish();
}

/** Revision and length, seven varints, the flags, and the lease. */
const RECORD_HEAD_BYTES_MAX = 88;

/** @param payloadBytes the bytes of key and value, or of the key alone */
export function recordBytesMax(payloadBytes: number): number {
  return RECORD_HEAD_BYTES_MAX + payloadBytes;
}

function bodyBytesOf({
  key,
  deleted,
  createRevision,
  version,
  lease,
  value,
  previous,
}: KeyVersion) {
  const before = previous ? varintSize(previous.revision) + varintSize(previous.sub) : 1;
  const always = varintSize(key.length) + key.length + 1 + before;
  if (deleted) return always;
  const counted = varintSize(createRevision) + varintSize(version) + (lease === 0n ? 0 : 8);
  return always + counted + varintSize(value.length) + value.length;
}

/** Decodes a record. Key and value are views of it. One with only the key is an unread version. */
export function decodeRecord(record: HistoryRecord): KeyVersion {
  const reader = new BinaryReader(record.body);
  return readVersion(reader, reader.bytes(), record);
}

function writeContent(writer: BinaryWriter, version: KeyVersion): void {
  const { deleted, lease } = version;
  const expiry = (lease !== 0n ? HAS_LEASE : 0) | (version.hasDeadline ? HAS_DEADLINE : 0);
  writer.varint((deleted ? DELETED : 0) | expiry);
  if (deleted) return;
  writer.varint(version.createRevision).varint(version.version);
  if (lease !== 0n) writer.int64(lease);
  writer.bytes(version.value);
}

/** Revision 0 means none: the first change of a store creates revision 2. */
function writePrevious(writer: BinaryWriter, { previous }: KeyVersion): void {
  writer.varint(previous?.revision ?? 0);
  if (previous) writer.varint(previous.sub);
}

function readVersion(
  reader: BinaryReader,
  key: Uint8Array,
  place: Revision,
  isApart = false,
): KeyVersion {
  const { revision: modRevision, sub } = place;
  if (reader.done) return unreadVersion(key, place);
  const flags = reader.varint();
  if (flags & DELETED) return tombstone(key, modRevision, sub, readPrevious(reader));
  const createRevision = reader.varint();
  const version = reader.varint();
  const lease = flags & HAS_LEASE ? reader.int64() : 0n;
  const value = reader.bytes();
  const previous = readPrevious(reader);
  const counted = { createRevision, modRevision, sub, version, lease };
  return {
    key,
    deleted: false,
    ...counted,
    hasDeadline: (flags & HAS_DEADLINE) !== 0,
    value,
    previous,
    payloadBytes: key.length + value.length,
    isApart,
  };
}

/** A live version of which only the key and the place are known. */
export function unreadVersion(key: Uint8Array, { revision, sub }: Revision): KeyVersion {
  return {
    key,
    deleted: false,
    createRevision: 0,
    modRevision: revision,
    sub,
    version: 0,
    lease: 0n,
    hasDeadline: false,
    value: EMPTY_BYTES,
    previous: null,
    payloadBytes: key.length,
    isApart: true,
  };
}

function readPrevious(reader: BinaryReader): Revision | null {
  const revision = reader.varint();
  return revision === 0 ? null : { revision, sub: reader.varint() };
}
