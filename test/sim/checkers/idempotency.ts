import { initialMembers } from '../../../src/server/member/identity.ts';
import { BEGINNING } from '../../../src/server/member/raft_node/boot.ts';
import type { Entry } from '../../../src/server/raft/message.ts';
import { writeInitialState } from '../../../src/server/state/member_commands.ts';
import { StateMachine } from '../../../src/server/state/state_machine.ts';
import { MemoryTableStore } from '../../../src/server/state/store/memory_store.ts';
import { ERRORS } from '../../../src/shared/api/errors/error.ts';
import type { Command } from '../../../src/shared/api/gen/command_pb.ts';
import { idempotencyLimits } from '../../../src/shared/config/idempotency.ts';
import { mapKey } from '../../../src/shared/lib/bytes.ts';
import type { Coverage } from '../coverage.ts';
import type { ModelAnswer } from '../model/answer.ts';
import type { Plan } from '../plan.ts';
import { identityOf } from '../runtime.ts';
import { holds } from '../violation.ts';

/** The command that has applied a write. */
interface Done {
  readonly answer: ModelAnswer;
  readonly revision: number;
  readonly timeMs: number;
}

/**
 * S9: a write with an idempotency key takes effect once. The checker forgets nothing, and so cannot
 * say when the record may refuse a repeat. It takes that from a state machine of its own, which
 * never restarts, and all members must then agree with it (S5).
 */
export class IdempotencyChecker {
  readonly #coverage: Coverage;
  readonly #reference: StateMachine;
  /** A key has several if its first attempt has come after the time for which it is kept. */
  readonly #done = new Map<string, readonly Done[]>();
  #latestMs = 0;

  constructor(plan: Plan, coverage: Coverage) {
    this.#coverage = coverage;
    const store = new MemoryTableStore();
    writeInitialState(store, BEGINNING, initialMembers(identityOf(plan, '')));
    this.#reference = new StateMachine(store);
  }

  /** Call it for every entry. @returns the response if the key decides it, else null */
  decide(entry: Entry): ModelAnswer | null {
    let result = this.#reference.apply(entry);
    while (this.#reference.appliedIndex < entry.index) result = this.#reference.apply(entry);
    const key = result?.command.idempotency;
    if (!result || !key) return null;
    const all = this.#done.get(mapKey(key.digest)) ?? [];
    const done = all.at(-1);
    const says = (what: string) => () => `entry ${entry.index} ${what}`;
    if (result.error?.message === ERRORS.idempotencyKeyForgotten[1]) {
      holds(key.since > 0n, 'S9', says('is a first attempt, and is refused'));
      this.#coverage.add('repeatsRefused');
      return { type: 'error', error: 'idempotencyKeyForgotten' };
    }
    if (result.error !== null) {
      holds(done !== undefined, 'S9', says(`is new, and fails: ${result.error.message}`));
      return { type: 'error', error: 'idempotentResultLost' };
    }
    if (result.firstRevision !== null) {
      const first = all.findLast(({ revision }) => revision === result.firstRevision);
      holds(first !== undefined, 'S9', says('has the result of another write'));
      this.#coverage.add('repeatsRecognized');
      return first.answer;
    }
    holds(!done || this.#isOver(done, result.command), 'S9', says('applies a write again'));
    return null;
  }

  /** The model has executed the command. */
  executed({ idempotency: key, timeMs }: Command, answer: ModelAnswer, revision: number): void {
    if (key === undefined) return;
    this.#latestMs = Math.max(this.#latestMs, Number(timeMs));
    if (key.since > 0n) this.#coverage.add('repeatsApplied');
    const earlier = this.#done.get(mapKey(key.digest)) ?? [];
    this.#done.set(mapKey(key.digest), [...earlier, { answer, revision, timeMs: Number(timeMs) }]);
  }

  /** The limit in docs/reference/guarantees.md: by the clocks in the log, minutes have passed. */
  #isOver({ timeMs }: Done, command: Command): boolean {
    const own = Number(command.timeMs);
    const nowMs = command.idempotency?.since === 0n ? Math.max(own, this.#latestMs) : own;
    return nowMs - timeMs > idempotencyLimits.doubtMs;
  }
}
