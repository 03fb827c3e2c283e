import { Decoder } from 'cbor-x/decode';
import { Encoder } from 'cbor-x/encode';
import { BinaryReader, BinaryWriter, isMostOfBuffer } from '../../shared/lib/binary.ts';
import { ownBytes } from '../../shared/lib/bytes.ts';
import { messageOf } from '../../shared/lib/error.ts';
import type { ConfState, Entry, EntryKind, Message, SnapshotMeta } from '../raft/message.ts';

/**
 * The CBOR encoding of messages between members. Messages are positional: a code for the type, then
 * the fields in the order below. New fields only go at the end, so that members of different
 * releases understand each other during a deployment.
 *
 * cbor-x compiles code only for records, which members never send. Its no-eval build would throw an
 * error while it loads (see `constantError`). Byte strings are untagged. Decoded ones are views of
 * the request, and must be copied where they are kept.
 */
const encoder = new Encoder({ useRecords: false, tagUint8Array: false, mapsAsObjects: true });
const decoder = new Decoder({ useRecords: false, mapsAsObjects: true });

/**
 * The option RESET_BUFFER_MODE of cbor-x, which its types lack: the encoder writes all messages to
 * the start of the same buffer. Otherwise it allocates a new one after every few large messages,
 * which takes longer than encoding them.
 */
const RESET_BUFFER_MODE = 1_024;
const encode = encoder.encode as (value: unknown, options: number) => Uint8Array;

/**
 * How a field is checked and decoded: string, number, nullable number, optional number, boolean,
 * boolean that earlier releases do not send, entries, proposals, snapshot meta.
 */
type Field = readonly [name: string, kind: 's' | 'n' | 'n?' | 'o' | 'b' | 'b?' | 'e' | 'p' | 'm'];

const ENVELOPE: readonly Field[] = [
  ['from', 's'],
  ['to', 's'],
  ['term', 'n'],
  ['epoch', 'n'],
];

const LAYOUTS: readonly { readonly type: Message['type']; readonly fields: readonly Field[] }[] = [
  layout('append', [
    ['prevIndex', 'n'],
    ['prevTerm', 'n'],
    ['entries', 'e'],
    ['commit', 'n'],
    ['round', 'n'],
    ['quiesce', 'b'],
    ['wakeAfterMs', 'o'],
    ['heedsReports', 'b?'],
  ]),
  layout('appendReply', [
    ['round', 'n'],
    ['accepted', 'b'],
    ['index', 'n'],
    ['hintIndex', 'n'],
    ['hintTerm', 'n'],
    ['hasWatchers', 'b?'],
    ['reportedIndex', 'o'],
  ]),
  layout('vote', [
    ['pre', 'b'],
    ['lastIndex', 'n'],
    ['lastTerm', 'n'],
    ['transfer', 'b'],
  ]),
  layout('voteReply', [
    ['pre', 'b'],
    ['granted', 'b'],
  ]),
  layout('timeoutNow', []),
  layout('snapshot', [
    ['snapshot', 'm'],
    ['transferId', 's'],
    ['round', 'n'],
  ]),
  layout('read', [
    ['id', 'n'],
    ['reportedIndex', 'o'],
  ]),
  layout('readReply', [
    ['id', 'n'],
    ['index', 'n?'],
  ]),
  layout('propose', [['proposals', 'p']]),
  layout('transfer', [['transferee', 's']]),
  layout('commit', [['commit', 'n']]),
  layout('lossNotice', [
    ['knownEpoch', 'n'],
    ['match', 'n'],
    ['lastIndex', 'n'],
    ['matchTerm', 'n'],
  ]),
  layout('quorumRead', [['id', 'n']]),
  layout('quorumReadReply', [
    ['id', 'n'],
    ['lastIndex', 'n'],
    ['durableIndex', 'o'],
  ]),
  layout('wake', []),
];

/**
 * An unknown kind comes from a later release. Ignoring such an entry would make members diverge.
 */
const ENTRY_KINDS: readonly unknown[] = [0, 1] satisfies EntryKind[];

const CODE_OF = new Map(LAYOUTS.map(({ type }, code) => [type, code]));

function layout(type: Message['type'], own: readonly Field[]) {
  return { type, fields: [...ENVELOPE, ...own] };
}

/** Bytes that are not a valid frame. */
export class FrameError extends Error {
  override readonly name = 'FrameError';
}

export function encodeCbor(value: unknown): Uint8Array {
  // A Buffer in Node, whose slice() would not copy the bytes.
  return new Uint8Array(encode(value, RESET_BUFFER_MODE));
}

/** @throws FrameError */
export function decodeCbor(bytes: Uint8Array): unknown {
  try {
    return decoder.decode(bytes);
  } catch (error) {
    throw new FrameError(`not CBOR: ${messageOf(error)}`);
  }
}

export function encodeMessages(messages: readonly Message[]): unknown[] {
  return messages.map(encodeMessage);
}

/** @throws FrameError for any invalid part */
export function decodeMessages(value: unknown): Message[] {
  if (!Array.isArray(value)) throw new FrameError('messages are not a list');
  return value.map(decodeMessage);
}

function encodeMessage(message: Message): unknown[] {
  const code = CODE_OF.get(message.type) as number;
  const { fields } = LAYOUTS[code] as (typeof LAYOUTS)[number];
  const source = message as unknown as Record<string, unknown>;
  const packed: unknown[] = [code];
  for (const [name, kind] of fields) {
    packed.push(kind === 'e' ? encodeEntries(source[name] as Entry[]) : source[name]);
  }
  return packed;
}

function decodeMessage(value: unknown): Message {
  if (!Array.isArray(value)) throw new FrameError('a message is not a list');
  const known = isCount(value[0]) ? LAYOUTS[value[0]] : undefined;
  if (!known) throw new FrameError(`unknown message type ${String(value[0])}`);
  const message: Record<string, unknown> = { type: known.type };
  known.fields.forEach(([name, kind], at) => {
    message[name] = unpackField(`${known.type}.${name}`, kind, value[at + 1]);
  });
  return message as unknown as Message;
}

function unpackField(name: string, kind: Field[1], value: unknown): unknown {
  const fits =
    (kind === 's' && typeof value === 'string') ||
    (kind === 'n' && isCount(value)) ||
    (kind === 'n?' && (value === null || isCount(value))) ||
    (kind === 'o' && (value === undefined || isCount(value))) ||
    (kind === 'b' && typeof value === 'boolean') ||
    (kind === 'b?' && (value === undefined || typeof value === 'boolean')) ||
    (kind === 'm' && isSnapshotMeta(value)) ||
    ((kind === 'e' || kind === 'p') && Array.isArray(value));
  if (!fits) throw new FrameError(`${name} is missing or of the wrong type`);
  if (kind === 'b?') return value ?? false;
  if (kind === 'e') return decodeEntries(name, value as unknown[]);
  if (kind === 'p') return (value as unknown[]).map((item) => bytesOf(name, item));
  return value;
}

/**
 * The first index, then one byte string with term, kind and data of each entry; the indexes are
 * contiguous. In CBOR, this many small items would cost ten times as much on both sides.
 */
function encodeEntries(entries: readonly Entry[]): unknown[] {
  const size = entries.reduce((sum, { data }) => sum + data.length + ENTRY_HEAD_BYTES_MAX, 0);
  const writer = new BinaryWriter(size);
  for (const { term, kind, data } of entries) writer.varint(term).varint(kind).bytes(data);
  return [entries[0]?.index ?? 0, writer.finish()];
}

/** Term and length as varints of at most eight bytes, and the kind. */
const ENTRY_HEAD_BYTES_MAX = 17;

/** The data of the entries are views of one buffer, since the log caches them together. */
function decodeEntries(name: string, packed: readonly unknown[]): Entry[] {
  const [first, bytes] = packed;
  if (!isCount(first)) throw new FrameError(`${name} is malformed`);
  const entries: Entry[] = [];
  try {
    const reader = new BinaryReader(bytesOf(name, bytes));
    for (let index = first; !reader.done; index++) {
      const term = reader.varint();
      const kind = reader.varint();
      if (!ENTRY_KINDS.includes(kind)) throw new FrameError(`${name} has the kind ${kind}`);
      entries.push({ index, term, kind: kind as EntryKind, data: reader.bytes() });
    }
  } catch (error) {
    if (error instanceof FrameError) throw error;
    throw new FrameError(`${name} is malformed`);
  }
  return entries;
}

function bytesOf(name: string, value: unknown): Uint8Array {
  if (!(value instanceof Uint8Array))
    throw new FrameError(`${name} holds something else than bytes`);
  return isMostOfBuffer(value) ? value : ownBytes(value);
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

/** Validates every part, because the receiver stores the value as it is. */
function isSnapshotMeta(value: unknown): value is SnapshotMeta {
  if (typeof value !== 'object' || value === null) return false;
  const { index, term, confState } = value as Partial<SnapshotMeta>;
  return isCount(index) && isCount(term) && isConfState(confState);
}

function isConfState(value: unknown): value is ConfState {
  if (typeof value !== 'object' || value === null) return false;
  const { voters, votersOutgoing, learners, learnersNext, autoLeave } = value as Partial<ConfState>;
  const groups = [voters, votersOutgoing, learners, learnersNext];
  const isGroup = (ids: unknown) => Array.isArray(ids) && ids.every((id) => typeof id === 'string');
  return groups.every(isGroup) && typeof autoLeave === 'boolean';
}
