import { type ConfState, type Entry, EntryKind } from '../../../src/server/raft/message.ts';
import type { RaftStatus } from '../../../src/server/raft/raft.ts';
import type { PersistBatch } from '../../../src/server/raft/ready.ts';
import type { Coverage } from '../coverage.ts';
import type { Instance } from '../instance.ts';
import { holds } from '../violation.ts';
import type { CommittedEntry, CommittedLog } from './committed_log.ts';
import type { View } from './view.ts';

/** A configuration, and the entry that created it. */
interface Made {
  readonly index: number;
  readonly confState: ConfState;
}

/** M1 to M6: the successive configurations of the log. */
export class ConfigurationChecker {
  readonly #log: CommittedLog;
  readonly #coverage: Coverage;
  readonly #made: Made[];

  constructor(log: CommittedLog, coverage: Coverage) {
    this.#log = log;
    this.#coverage = coverage;
    this.#made = [{ index: 0, confState: log.model.members.confState }];
    log.onCommit((entry) => this.#committed(entry));
  }

  get current(): ConfState {
    return this.#upTo(Number.POSITIVE_INFINITY)[0] ?? nobody();
  }

  /**
   * The current configuration and the previous one, because some members may not have applied the
   * change yet.
   */
  get latest(): ConfState[] {
    return this.#upTo(Number.POSITIVE_INFINITY).slice(0, 2);
  }

  /** The configuration whose voters commit the entry. For a change that is the one before it. */
  countedFor(index: number): ConfState {
    return this.#upTo(index - 1)[0] ?? nobody();
  }

  /** M6: the configurations of the core and of the state machine are those of the log. */
  stepped(instance: Instance, { confState: counted, applying }: RaftStatus): void {
    if (this.#made.length === 1) return;
    const { machine } = instance.node;
    // A member without any entries knows no members.
    if (machine.appliedIndex === 0) return;
    const [expected = nobody()] = this.#upTo(machine.appliedIndex);
    const [handedOut = nobody()] = this.#upTo(applying);
    holds(nameOf(counted) === nameOf(handedOut), 'M6', () => {
      return `${instance.name} counts ${nameOf(counted)} at ${applying}, must be ${nameOf(handedOut)}`;
    });
    const known = machine.membership.all.map(({ id }) => id.toString(16).padStart(16, '0')).sort();
    const members = [...expected.voters, ...expected.learners].sort();
    holds(known.join() === members.join(), 'M6', () => {
      return `${instance.name} tells of the members ${known}, must be ${members}`;
    });
  }

  /** After a restart, the instance has the configuration of its stored rows. */
  started(instance: Instance, view: View): void {
    this.#checkKnown(instance, [...view.uncommitted.values()]);
  }

  /**
   * M2, before a leader writes a change: no other change is pending, and the leader has committed
   * an entry of its term.
   */
  writing(instance: Instance, view: View, { entries }: PersistBatch): void {
    const { role, term, commit } = instance.node.status.raft;
    const first = entries[0]?.index ?? 0;
    if (entries.some(({ kind }) => kind === EntryKind.confChange)) {
      const kept = [...view.uncommitted.values()].filter(({ index }) => index < first);
      this.#checkKnown(instance, [...kept, ...entries]);
    }
    if (role !== 'leader') return;
    const changes = entries.filter(
      ({ kind, term: of }) => kind === EntryKind.confChange && of === term,
    );
    const [change] = changes;
    if (change === undefined) return;
    const open = [...view.uncommitted.values()].filter(({ kind, index }) => {
      return kind === EntryKind.confChange && index < change.index;
    });
    const pending = open.filter(({ index }) => index > instance.node.machine.appliedIndex);
    holds(changes.length === 1 && pending.length === 0, 'M2', () => {
      return `${instance.name} proposes the change ${change.index} while ${pending[0]?.index} is open`;
    });
    // The committed log learns of a commit when the event ends, and an event may have several
    // turns.
    const last = view.uncommitted.get(commit);
    const committedTerm = last?.term ?? this.#log.termAt(Math.min(commit, this.#log.lastIndex));
    holds(committedTerm === term, 'M2', () => {
      return `${instance.name} proposes the change ${change.index} in term ${term}, where nothing is committed`;
    });
  }

  /**
   * A member that holds a change knows that the previous change is committed. So no member
   * campaigns in a configuration older than the last but one.
   */
  #checkKnown({ name, node }: Instance, log: readonly Entry[]): void {
    const { commit } = node.status.raft;
    const open = log.filter(({ kind, index }) => kind === EntryKind.confChange && index > commit);
    holds(open.length <= 1, 'M2', () => {
      const indexes = open.map(({ index }) => index).join(' and ');
      return `${name} holds the changes ${indexes}, and knows only that ${commit} is committed`;
    });
  }

  #committed({ entry, answer }: CommittedEntry): void {
    if (entry.kind !== EntryKind.confChange || answer?.type !== 'done') return;
    const before = this.current;
    const confState = this.#log.model.members.confState;
    // M1: a change adds or removes at most one voter, so all majorities before and after it
    // overlap.
    const all = new Set([...before.voters, ...confState.voters]);
    const common = before.voters.filter((id) => confState.voters.includes(id));
    holds(all.size - common.length <= 1, 'M1', () => {
      return `entry ${entry.index} goes from ${nameOf(before)} to ${nameOf(confState)} in one step`;
    });
    this.#made.push({ index: entry.index, confState });
    this.#coverage.add('configurationsChanged');
  }

  /** Newest first. */
  #upTo(index: number): ConfState[] {
    const known = this.#made.filter((made) => made.index <= index);
    return known.map(({ confState }) => confState).reverse();
  }
}

function nobody(): ConfState {
  return { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
}

function nameOf({ voters, learners }: ConfState): string {
  const short = (ids: readonly string[]) => ids.map((id) => Number(`0x${id}`)).join(' ');
  return `(${short(voters)}; ${short(learners)})`;
}
