import { fromBinary } from '@bufbuild/protobuf';
import { contextOf } from '../../../src/server/raft/conf_change_codec.ts';
import { type Entry, EntryKind, type MemberId } from '../../../src/server/raft/message.ts';
import { type Command, CommandSchema } from '../../../src/shared/api/gen/command_pb.ts';
import { must } from '../../../src/shared/lib/assert.ts';
import { EMPTY_BYTES, equalBytes, mapKey } from '../../../src/shared/lib/bytes.ts';
import type { Coverage } from '../coverage.ts';
import type { ModelAnswer } from '../model/answer.ts';
import { type ModelRights, NO_RIGHTS } from '../model/auth.ts';
import { ModelMachine, type ModelMoment } from '../model/machine.ts';
import { holds } from '../violation.ts';
import type { IdempotencyChecker } from './idempotency.ts';

/** An entry that a member has reported as committed, and its effect on the model. */
export interface CommittedEntry {
  readonly entry: Entry;
  readonly command: Command | null;
  /** Null when the entry has no effect: it opens a term, or repeats a command. */
  readonly answer: ModelAnswer | null;
  readonly moment: ModelMoment;
  readonly rights: ModelRights;
}

/**
 * The committed log of the whole cluster: every entry that any member has reported as committed.
 * The model replays it entry by entry, which gives the expected response to every request.
 */
export class CommittedLog {
  readonly model: ModelMachine;
  readonly #entries: CommittedEntry[];
  readonly #coverage: Coverage;
  readonly #values = new Set<string>();
  /** The commands that made revisions. */
  readonly #makers = new Map<number, Command>();
  readonly #observers: ((entry: CommittedEntry) => void)[] = [];
  readonly #once: IdempotencyChecker | null;

  /** @param once for runs whose clients use idempotency keys */
  constructor(
    founders: readonly MemberId[],
    coverage: Coverage,
    once: IdempotencyChecker | null = null,
  ) {
    this.#once = once;
    this.#coverage = coverage;
    this.model = new ModelMachine(founders.map((id) => BigInt(`0x${id}`)));
    // Every log begins after an initial entry that no member stores (member/raft_node/boot.ts).
    const entry = { index: 1, term: 0, kind: EntryKind.normal, data: EMPTY_BYTES };
    this.#entries = [
      { entry, command: null, answer: null, moment: this.model.moment, rights: this.model.rights },
    ];
  }

  get lastIndex(): number {
    return this.#entries.length;
  }

  /** Calls the observer with every entry once it is committed. */
  onCommit(observe: (entry: CommittedEntry) => void): void {
    this.#observers.push(observe);
  }

  at(index: number): CommittedEntry {
    return must(this.#entries[index - 1], `nobody has committed ${index}`);
  }

  /** The state after the entry; the empty state at 0. */
  momentAt(index: number): ModelMoment {
    return index === 0 ? { revision: 1, compactRevision: -1, treeIndex: 3 } : this.at(index).moment;
  }

  /** The users' rights after the entry. */
  rightsAt(index: number): { readonly rights: ModelRights } {
    return index === 0 ? { rights: NO_RIGHTS } : this.at(index);
  }

  /** The command that made the revision. */
  makerOf(revision: number): Command {
    return must(this.#makers.get(revision), `nobody has made revision ${revision}`);
  }

  termAt(index: number): number {
    return index === 0 ? 0 : this.at(index).entry.term;
  }

  /** A member reports the entry as committed. @returns whether it is the first to do so. */
  commit(entry: Entry, who: string): boolean {
    const known = this.#entries[entry.index - 1];
    if (known !== undefined) {
      const same = known.entry === entry || isSameEntry(known.entry, entry);
      holds(same, 'L3', () => {
        return `${who} commits ${entry.index} with term ${entry.term}, before it was committed with term ${known.entry.term}`;
      });
      return false;
    }
    holds(
      entry.index === this.lastIndex + 1,
      'L2',
      () => `${who} commits ${entry.index} after a gap`,
    );
    const committed = this.#replay(entry);
    this.#entries.push(committed);
    for (const observe of this.#observers) observe(committed);
    return true;
  }

  #replay(entry: Entry): CommittedEntry {
    const before = this.momentAt(entry.index - 1);
    const recorded = this.#once?.decide(entry) ?? null;
    if (entry.kind === EntryKind.confChange && entry.data.length > 0) {
      const command = fromBinary(CommandSchema, contextOf(entry.data));
      const answer = this.model.changeMembers(command.request);
      return { entry, command, answer, moment: before, rights: this.model.rights };
    }
    if (entry.kind !== EntryKind.normal || entry.data.length === 0) {
      return { entry, command: null, answer: null, moment: before, rights: this.model.rights };
    }
    const command = fromBinary(CommandSchema, entry.data);
    const answer = this.model.apply(command, entry.term, recorded, entry.index);
    if (answer === null) this.#coverage.add('duplicateCommandsDropped');
    else this.#cover(command, answer);
    const { moment, rights } = this.model;
    if (answer && !recorded) this.#once?.executed(command, answer, moment.revision);
    if (moment.revision > before.revision) this.#makers.set(moment.revision, command);
    return { entry, command, answer, moment, rights };
  }

  #cover(command: Command, answer: ModelAnswer): void {
    if (answer.type === 'error' && answer.error === 'permissionDenied') {
      this.#coverage.add('requestsDenied');
    }
    if (answer.type === 'error' && answer.error === 'authOldRevision') {
      this.#coverage.add('requestsOfOldRevision');
    }
    if (answer.type === 'txn') {
      this.#coverage.add(answer.succeeded ? 'txnsSucceeded' : 'txnsFailed');
    }
    const { request } = command;
    if (request.case === 'compaction' && answer.type === 'done')
      this.#coverage.add('storeCompactions');
    if (answer.type === 'tree') {
      this.#coverage.add('event' in answer.outcome ? 'treeChanges' : 'treeRefusals');
    }
    if (request.case === 'v2Expire') this.#coverage.add('treeExpiries');
    if (request.case === 'leaseRevoke' && answer.type === 'done')
      this.#coverage.add('leasesRevoked');
    if (answer.type === 'overdue') this.#coverage.add('writesOverdue');
    if (request.case === 'keysExpire') this.#coverage.add('keysExpired');
    if (answer.type === 'sealed') this.#coverage.add('writesSealed');
    if (request.case !== 'put' || answer.type !== 'put') return;
    // Clients never write a value twice, so a repeated value is a write that took effect twice.
    const value = mapKey(request.value.value);
    holds(!this.#values.has(value), 'S2', () => `the write of ${value} takes effect twice`);
    this.#values.add(value);
  }
}

/** Whether the entries are equal byte by byte. */
export function isSameEntry(a: Entry, b: Entry): boolean {
  return (
    a.index === b.index && a.term === b.term && a.kind === b.kind && equalBytes(a.data, b.data)
  );
}
