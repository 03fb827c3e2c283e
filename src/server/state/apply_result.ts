import type { EtcdError } from '../../shared/api/errors/error.ts';
import type { Command } from '../../shared/api/gen/command_pb.ts';
import type { Change } from './mvcc/change.ts';
import type { V2Change } from './v2/v2_store.ts';

/** Identifies a proposal, which is applied at most once. */
export interface ProposalId {
  readonly memberId: string;
  readonly epoch: number;
  readonly sequence: number;
}

/** The response message of the etcd method, without its header. */
export type Response = NonNullable<unknown>;

/** The result of applying an entry. */
export interface ApplyResult {
  readonly index: number;
  readonly origin: ProposalId;
  readonly command: Command;
  /** Either `response` or `error` is null. */
  readonly response: Response | null;
  readonly error: EtcdError | null;
  /** The command has succeeded, but its response is incomplete, so its client gets this. */
  readonly refusal: EtcdError | null;
  /** The revision of the store afterwards. */
  readonly revision: number;
  /**
   * Null unless the command repeats an earlier one with the same idempotency key. It then has no
   * effect, and has the response of that command, whose header has this revision.
   */
  readonly firstRevision: number | null;
  /** The changes in order, all of one revision, for watches. */
  readonly changes: readonly Change[];
  /** Whether earlier slices of a long command have made changes before these. */
  readonly hasEarlierChanges: boolean;
  /** The leases that the command has granted: by a grant, or for a key with a time to live. */
  readonly granted: readonly { readonly id: bigint; readonly ttlSeconds: bigint }[];
  /** The changes of the v2 tree in order, or null. */
  readonly v2Changes: readonly V2Change[] | null;
}
