import { type DescMessage, fromBinary, type Message } from '@bufbuild/protobuf';
import type { Caller } from '../../../shared/api/auth/caller.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import type { Command, Idempotency } from '../../../shared/api/gen/command_pb.ts';
import {
  DeleteRangeResponseSchema,
  IncrementResponseSchema,
  LeaseGrantResponseSchema,
  PutResponseSchema,
  TxnResponseSchema,
} from '../../../shared/api/gen/rpc_pb.ts';
import { isRecordedError } from '../../../shared/api/idempotency.ts';
import { marshalledSize } from '../../../shared/api/protobuf/message_size.ts';
import { encodeBinary } from '../../../shared/api/protobuf/protobuf.ts';
import { must } from '../../../shared/lib/assert.ts';
import { BinaryReader, BinaryWriter } from '../../../shared/lib/binary.ts';
import { EMPTY_BYTES, equalBytes } from '../../../shared/lib/bytes.ts';
import { authorize } from '../auth/command_rules.ts';
import { type CommandResult, execute, failure, NO_CHANGES } from '../commands.ts';
import type { Store } from '../store/store.ts';
import { timeOf } from './packed_log.ts';
import { IdempotencyRecord, type Recorded } from './record.ts';

/** The commands that may have an idempotency key, and their responses. */
const RESPONSES: Readonly<Record<string, DescMessage>> = {
  put: PutResponseSchema,
  deleteRange: DeleteRangeResponseSchema,
  txn: TxnResponseSchema,
  increment: IncrementResponseSchema,
  leaseGrant: LeaseGrantResponseSchema,
};

/** The first byte of a recorded error. No message of protobuf begins with it. */
const ERROR_MARK = 0;

/**
 * Runs a command that has an idempotency key, unless the record has the key: then the result is
 * that of the first command with it. Like every command, a repeat needs the permissions of now.
 * @returns null for a long command, whose caller records the outcome
 */
export function executeOnce(
  parts: Store,
  command: Command,
  key: Idempotency,
  index: number,
): CommandResult | null {
  const { request } = command;
  if (RESPONSES[request.case ?? ''] === undefined) return failure(EtcdError.of('internal'));
  const first = recall(parts, command, request, key, timeOf(command));
  if (first !== null) return first;
  const outcome = execute(parts, request, command, index);
  if (outcome !== null) recordOutcome(parts, command, key, outcome);
  return outcome;
}

export function recordOutcome(
  parts: Store,
  command: Command,
  key: Idempotency,
  outcome: CommandResult,
): void {
  const { request } = command;
  const { error, changes, earlier, granted } = outcome;
  if (error && (!isRecordedError(error) || refusalOf(parts, command, request) !== null)) return;
  const schema = must(RESPONSES[request.case ?? ''], 'the command may have a key');
  const result = encodeResult(outcome, schema, IdempotencyRecord.resultBytesMax(key));
  const isUnnumbered = changes.length === 0 && !earlier?.count && granted.length > 0;
  const at = { timeMs: timeOf(command), revision: parts.mvcc.revision };
  parts.idempotency.add(key, at, result, isUnnumbered);
}

/** The result of a request whose key the record has, or may have dropped. It changes nothing. */
export function recall(
  parts: Store,
  caller: Caller,
  request: Command['request'],
  key: Idempotency,
  timeMs: number,
): CommandResult | null {
  // A revision that the store has not reached is from before a restore, and proves nothing.
  const since = key.since > parts.mvcc.revision ? 1n : key.since;
  const first = parts.idempotency.find({ ...key, since }, timeMs);
  const schema = RESPONSES[request.case ?? ''];
  if (first === null || schema === undefined) return null;
  const refusal = refusalOf(parts, caller, request);
  return refusal ? failure(refusal) : repeated(first, key, schema);
}

/** Why the caller may not send the request, or null. */
function refusalOf(
  { authorizer }: Store,
  caller: Caller,
  request: Command['request'],
): EtcdError | null {
  try {
    authorize(authorizer, caller, request);
    return null;
  } catch (error) {
    if (error instanceof EtcdError) return error;
    throw error;
  }
}

function repeated(
  first: Recorded | 'forgotten',
  { fingerprint }: Idempotency,
  schema: DescMessage,
): CommandResult {
  if (first === 'forgotten') return failure(EtcdError.of('idempotencyKeyForgotten'));
  if (!equalBytes(first.fingerprint, fingerprint)) {
    return failure(EtcdError.of('idempotencyKeyReused'));
  }
  const { result, revision: firstRevision } = first;
  if (result === null) return failure(EtcdError.of('idempotentResultLost'));
  if (result[0] !== ERROR_MARK) {
    // A copy, because the response would refer to the record.
    const response = fromBinary(schema, result.slice());
    return { response, error: null, ...NO_CHANGES, firstRevision };
  }
  const reader = new BinaryReader(result, 1);
  return failure(EtcdError.reported(reader.varint(), reader.text()));
}

/** Null if it is too large. */
function encodeResult(
  { response, error, refusal }: CommandResult,
  schema: DescMessage,
  bytesMax: number,
): Uint8Array | null {
  if (error)
    return new BinaryWriter().varint(ERROR_MARK).varint(error.code).text(error.message).finish();
  if (refusal) return null;
  const bytes = marshalledSize(response as Message);
  if (bytes > bytesMax) return null;
  return bytes === 0 ? EMPTY_BYTES : encodeBinary(schema, response as Message);
}
