import type { EtcdError } from '../api/error.ts';
import type { Command } from '../api/gen/command_pb.ts';
import type { Event } from '../api/gen/kv_pb.ts';
import type { ApplyResult, ProposalId, Response } from './apply_result.ts';
import type { CommandResult } from './commands.ts';
import type { Lease } from './lease.ts';
import type { Change } from './mvcc/change.ts';
import { eventOf } from './mvcc/event.ts';
import { fullVersion } from './mvcc/key_index.ts';
import type { V2Change } from './v2/v2_store.ts';

/**
 * The result of an entry. Usually only the proposer reads it, so events are built when they are
 * first needed.
 */
export class Applied implements ApplyResult {
  readonly index: number;
  readonly origin: ProposalId;
  readonly command: Command;
  readonly response: Response | null;
  readonly error: EtcdError | null;
  readonly revision: number;
  readonly firstRevision: number | null;
  readonly v2Changes: readonly V2Change[] | null;
  readonly changes: readonly Change[];
  readonly granted: readonly Lease[];
  #events: readonly Event[] | null = null;

  constructor(
    index: number,
    origin: ProposalId,
    command: Command,
    revision: number,
    outcome: CommandResult,
  ) {
    this.index = index;
    this.origin = origin;
    this.command = command;
    this.revision = revision;
    this.firstRevision = outcome.firstRevision ?? null;
    this.response = outcome.response;
    this.error = outcome.error;
    this.v2Changes = outcome.v2?.changes ?? null;
    this.changes = outcome.changes;
    this.granted = outcome.granted;
  }

  get events(): readonly Event[] {
    this.#events ??= this.changes.map(({ version, previous: replaced }) =>
      eventOf(version, fullVersion(replaced)),
    );
    return this.#events;
  }
}
