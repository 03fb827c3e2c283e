import { ownBytes, utf8 } from '../../shared/lib/bytes.ts';
import type { MemberId, Message } from '../raft/message.ts';
import {
  decodeCbor,
  decodeMessages,
  encodeCbor,
  encodeMessages,
  FrameError,
} from './message_codec.ts';

/** The sender of a frame. The receiver checks it before it uses anything else in the frame. */
export interface PeerIdentity {
  readonly clusterId: string;
  readonly memberId: MemberId;
  /** Generated with the member's database: a member that has lost its data has another one. */
  readonly databaseId: string;
}

export type FrameBody =
  | { readonly kind: 'messages'; readonly messages: readonly Message[] }
  /** A part of a snapshot. */
  | {
      readonly kind: 'chunk';
      readonly transferId: string;
      readonly sequence: number;
      readonly chunk: Uint8Array;
      /** The size of the sender's state. Releases before 0.5.0 neither send nor read it. */
      readonly stateBytes?: number;
    }
  /** A call that only the leader can serve: the method's path and the request in protobuf. */
  | {
      readonly kind: 'call';
      readonly path: string;
      readonly request: Uint8Array;
      readonly caller: FrameCaller;
    }
  /** A joining member introduces itself before it takes part. */
  | { readonly kind: 'hello' }
  /** Asks for the members of the cluster, before the sender knows its own id. */
  | { readonly kind: 'members' }
  /** The member's own supervisor is about to stop it: a leader hands over, and then responds. */
  | { readonly kind: 'handOver' };

export interface Frame {
  readonly sender: PeerIdentity;
  readonly body: FrameBody;
}

/** The client of a forwarded call, as authenticated by the member that it called. */
export interface FrameCaller {
  readonly username: string;
  readonly authRevision: number;
  readonly subject?: string;
}

/** `removed`: the sender was a member, and its id is never valid again. */
const STATUSES = ['ok', 'refused', 'removed', 'starting', 'failed'] as const;
export type ReplyStatus = (typeof STATUSES)[number];

/** The response to a frame. */
export interface FrameReply {
  readonly sender: PeerIdentity;
  readonly status: ReplyStatus;
  /** Why the peer rejects the frame, for operators. */
  readonly reason: string;
  readonly messages: readonly Message[];
  /** For a call: the response in protobuf, or the code and text of the error. */
  readonly call: CallResult | null;
}

export type CallResult =
  { readonly response: Uint8Array } | { readonly code: number; readonly message: string };

/** Raised when the meaning of a frame changes. A peer rejects other versions and names them. */
const PROTOCOL_VERSION = 1;

export function encodeFrame({ sender, body }: Frame): Uint8Array {
  const head = [PROTOCOL_VERSION, sender.clusterId, sender.memberId, sender.databaseId, body.kind];
  if (body.kind === 'messages') return encodeCbor([...head, encodeMessages(body.messages)]);
  if (body.kind === 'chunk') {
    return encodeCbor([...head, body.transferId, body.sequence, body.chunk, body.stateBytes]);
  }
  if (body.kind === 'call') {
    const { username, authRevision, subject } = body.caller;
    const caller = [withSpareMark(username), authRevision];
    if (subject) caller.push(withSpareMark(subject));
    return encodeCbor([...head, body.path, body.request, ...caller]);
  }
  return encodeCbor(head);
}

/**
 * The decoder drops a byte-order mark at the start of every text of more than 64 bytes: it may drop
 * this one.
 */
function withSpareMark(text: string): string {
  return text.startsWith('\ufeff') && utf8(text).length > 64 ? `\ufeff${text}` : text;
}

/** @throws FrameError */
export function decodeFrame(bytes: Uint8Array): Frame {
  const list = listOf(decodeCbor(bytes));
  const [, , , , kind, a, b, c, d, e] = list;
  const sender = senderOf(list);
  if (kind === 'messages') return { sender, body: { kind, messages: decodeMessages(a) } };
  if (kind === 'hello' || kind === 'members' || kind === 'handOver')
    return { sender, body: { kind } };
  if (kind === 'call' && typeof a === 'string' && b instanceof Uint8Array) {
    return { sender, body: { kind, path: a, request: b, caller: callerOf(c, d, e) } };
  }
  if (
    kind === 'chunk' &&
    typeof a === 'string' &&
    typeof b === 'number' &&
    c instanceof Uint8Array
  ) {
    const size = typeof d === 'number' && { stateBytes: d };
    return { sender, body: { kind, transferId: a, sequence: b, chunk: c, ...size } };
  }
  throw new FrameError('unknown kind of frame');
}

export function encodeReply({ sender, status, reason, messages, call }: FrameReply): Uint8Array {
  const { clusterId, memberId, databaseId } = sender;
  const head = [PROTOCOL_VERSION, clusterId, memberId, databaseId, status, reason];
  const packed = encodeMessages(messages);
  if (call === null) return encodeCbor([...head, packed]);
  const result = 'response' in call ? [call.response] : [call.code, call.message];
  return encodeCbor([...head, packed, result]);
}

/** @throws FrameError */
export function decodeReply(bytes: Uint8Array): FrameReply {
  const list = listOf(decodeCbor(bytes));
  const [, , , , told, reason, messages, call] = list;
  const status = STATUSES.find((known) => known === told);
  if (status === undefined) throw new FrameError('unknown status of a reply');
  return {
    sender: senderOf(list),
    status,
    reason: String(reason),
    messages: decodeMessages(messages),
    call: Array.isArray(call) ? callResultOf(call) : null,
  };
}

/** Null when the frame names no client. */
function callerOf(username: unknown, authRevision: unknown, subject: unknown): FrameCaller {
  if (typeof username !== 'string' || typeof authRevision !== 'number') {
    return { username: '', authRevision: 0 };
  }
  return { username, authRevision, ...(typeof subject === 'string' && { subject }) };
}

function callResultOf([first, message]: unknown[]): CallResult {
  if (first instanceof Uint8Array) return { response: ownBytes(first) };
  if (typeof first !== 'number') throw new FrameError('the result of a call is malformed');
  return { code: first, message: String(message) };
}

function listOf(value: unknown): unknown[] {
  if (!Array.isArray(value)) throw new FrameError('a frame is not a list');
  if (value[0] !== PROTOCOL_VERSION) {
    throw new FrameError(`peer protocol version ${String(value[0])}, not ${PROTOCOL_VERSION}`);
  }
  return value;
}

function senderOf([, clusterId, memberId, databaseId]: unknown[]): PeerIdentity {
  if (
    typeof clusterId !== 'string' ||
    typeof memberId !== 'string' ||
    typeof databaseId !== 'string'
  ) {
    throw new FrameError('a frame does not say who sends it');
  }
  return { clusterId, memberId, databaseId };
}
