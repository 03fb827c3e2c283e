import {
  create,
  fromBinary,
  type Message,
  type MessageInitShape,
  toBinary,
} from '@bufbuild/protobuf';
import { limits } from '../config.ts';
import { hasDeadline } from './deadline.ts';
import { type Command, CommandSchema, type Idempotency } from './gen/command_pb.ts';
import {
  type CommandHead,
  decodeWrite,
  encodeWrite,
  isPlainHead,
  levelMark,
} from './protobuf/command_codec.ts';
import { marshalledSize } from './protobuf/message_size.ts';
import { hasOperation, writesOf } from './txn_operations.ts';

/** A command, or the argument of `create(CommandSchema, …)`: absent fields are zero. */
export type CommandFields = MessageInitShape<typeof CommandSchema>;

/** The request of a command. */
export type CommandRequest = Command['request'] & {
  /** The request in protobuf, for a write of keys, if the client sent it so. */
  readonly encoded?: Uint8Array | undefined;
  readonly idempotency?: Idempotency | undefined;
};

/** A request as its client has sent it, before a member has completed it to a command. */
export type SentRequest = Message;

/** Whether the request is an increment, or a transaction with one. */
export function hasIncrement(request: Command['request']): boolean {
  if (request.case === 'txn') return hasOperation(request.value, 'requestIncrement');
  return request.case === 'increment';
}

/** Whether the request gives a key a deadline. */
export function setsDeadline(request: Command['request']): boolean {
  return request.case === 'put' ? hasDeadline(request.value) : writesOf(request).some(hasDeadline);
}

/** Whether earlier releases would drop its deadline. They know only an increment's `ttl`. */
export function needsDeadlines(request: Command['request']): boolean {
  if (!setsDeadline(request)) return false;
  return writesOf(request).some((write) =>
    'ttlMs' in write ? hasDeadline(write) : write.deadlineMs !== 0n,
  );
}

const SEAL_COMMANDS = new Set<CommandRequest['case']>(['readLeases', 'seal', 'sealOpen']);

/** The value of `only_in_term` for a command that needs a feature, or 0: see command.proto. */
export function levelMarkOf(request: CommandRequest): bigint {
  if (needsDeadlines(request)) return levelMark('deadlines');
  if (request.idempotency) return levelMark('idempotencyKeys');
  if (request.case === 'replicaSubscribe') return levelMark('replicas');
  if (SEAL_COMMANDS.has(request.case)) return levelMark('readLeases');
  return hasIncrement(request) ? levelMark('increment') : 0n;
}

/**
 * Encodes the data of an entry. The format is protobuf, so that old logs stay readable when
 * commands gain fields.
 */
export function encodeCommand(fields: CommandFields): Uint8Array {
  return toBinary(CommandSchema, create(CommandSchema, fields));
}

/** Encodes a command without encoding its request again, if a client sent that in protobuf. */
export function encodeCommandOf(head: CommandHead, request: CommandRequest): Uint8Array {
  const { case: kind, encoded } = request;
  const isWrite = kind === 'put' || kind === 'deleteRange' || kind === 'txn';
  // A field that a client repeats counts once towards the limit, but would not fit in a row twice.
  const fits = encoded !== undefined && encoded.length <= limits.requestBytesMax;
  if (fits && isWrite && isPlainHead(head)) return encodeWrite(head, kind, encoded);
  return encodeCommand({ ...head, request });
}

/** The size of the request, or slightly more if the client has encoded zeros. */
export function requestBytes({ encoded, value }: CommandRequest): number {
  return encoded?.length ?? (value ? marshalledSize(value) : 0);
}

/** Whether the request takes more than that many bytes, without encoded zeros. */
export function isLarger(request: CommandRequest, bytes: number): boolean {
  if (requestBytes(request) <= bytes) return false;
  if (request.value === undefined) return false;
  const size = marshalledSize(request.value);
  if (request.case !== 'txn' || !request.value.isCopy) return size > bytes;
  const written = writesOf(request).reduce(
    (sum, write) => sum + write.key.length + ('value' in write ? write.value.length : 0),
    0,
  );
  return written > bytes || size > bytes + limits.copyOverheadBytes;
}

/**
 * Decodes the data of an entry. Byte strings in the command are views of `bytes`: copy what
 * outlives the entry.
 * @param likelyMemberId the member id of the previous command
 * @throws Error if the bytes are not a command
 */
export function decodeCommand(bytes: Uint8Array, likelyMemberId?: string): Command {
  return decodeWrite(bytes, likelyMemberId) ?? decodeAnyCommand(bytes);
}

/** The generic decoder, the reference for the hand-written one. */
export function decodeAnyCommand(bytes: Uint8Array): Command {
  return fromBinary(CommandSchema, bytes);
}

/** Whether the command keeps or ends a lease or a deadline, or may release a lock. */
export function isUrgent(request: CommandRequest): boolean {
  switch (request.case) {
    case 'leaseRevoke':
    case 'leaseExpire':
    case 'leaseCheckpoint':
    case 'deadlinesToLeases':
    case 'keysExpire':
      return true;
    case 'deleteRange':
      return request.value.rangeEnd.length === 0;
    case 'txn': {
      const { success, failure } = request.value;
      const only = success.length + failure.length === 1 ? success[0]?.request : null;
      return only?.case === 'requestDeleteRange' && only.value.rangeEnd.length === 0;
    }
    default:
      return false;
  }
}
