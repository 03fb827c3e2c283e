import { decodeCommand, needsDeadlines } from '../../shared/api/command.ts';
import { ERRORS, EtcdError } from '../../shared/api/errors/error.ts';
import type { Command } from '../../shared/api/gen/command_pb.ts';
import { isEncodedPut, LEVEL_MARK } from '../../shared/api/protobuf/command_codec.ts';
import { withoutIncrements } from '../../shared/api/protobuf/without_increments.ts';
import { writesOf } from '../../shared/api/txn_operations.ts';
import type { ProposalId } from './apply_result.ts';
import type { ClusterVersion } from './cluster_version.ts';
import { type CommandResult, failure } from './commands.ts';
import { isMembershipChange } from './member_commands.ts';

/** A committed entry of the log. */
export interface CommittedEntry {
  readonly index: number;
  readonly term: number;
  readonly data: Uint8Array;
  /** The entry changes the core's configuration. The command must be about that change. */
  readonly confChange?: boolean;
}

export const NO_ORIGIN: ProposalId = { memberId: '', epoch: 0, sequence: 0 };

/**
 * Whether the command has no effect: it is bound to the leader of another term or to a higher
 * feature level (proto/command.proto), or it changes the membership without the core's
 * configuration. Both must change together.
 */
export function isStaleTerm(
  command: Command | null,
  term: number,
  confChange: boolean,
  version: ClusterVersion,
): boolean {
  if (command === null) return false;
  const { onlyInTerm } = command;
  if (onlyInTerm >= LEVEL_MARK) return Number(onlyInTerm - LEVEL_MARK) > version.info.featureLevel;
  if (onlyInTerm !== 0n && onlyInTerm !== BigInt(term)) return true;
  return isMembershipChange(command.request) !== confChange;
}

export const STALE_TERM: CommandResult = failure(EtcdError.constant(...ERRORS.notLeader));

/** Null when the bytes are no command. @param likelyMemberId the proposer of the command before */
export function decodeEntry(
  data: Uint8Array,
  likelyMemberId: string,
  version: ClusterVersion,
): Command | null {
  try {
    const isKnown = version.supports('increment') || isEncodedPut(data);
    const command = decodeCommand(isKnown ? data : withoutIncrements(data), likelyMemberId);
    if (!version.supports('deadlines')) dropDeadlines(command);
    // The most frequent commands contain only bytes and the proposer's id.
    const hasStrings = command.request.case !== 'put' || command.username !== '';
    if (!hasStrings || version.supports('byteOrderMark')) return command;
    return withoutMarks(command);
  } catch {
    return null;
  }
}

/** An earlier release proposes the unknown fields of a client as they came, and ignores them. */
function dropDeadlines({ request }: Command): void {
  if (!needsDeadlines(request)) return;
  for (const write of writesOf(request)) {
    write.deadlineMs = 0n;
    if ('ttlMs' in write) [write.ttl, write.ttlMs] = [0n, 0n];
  }
}

/** Releases of feature level 0 drop a byte order mark at the start of each string. */
function withoutMarks<T>(value: T): T {
  if (typeof value === 'string') return value.replace(/^\ufeff/, '') as T;
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value;
  const properties = value as Record<string, unknown>;
  for (const name in properties) properties[name] = withoutMarks(properties[name]);
  return value;
}

export function originOf({ memberId, epoch, sequence }: Command): ProposalId {
  return { memberId, epoch: Number(epoch), sequence: Number(sequence) };
}
