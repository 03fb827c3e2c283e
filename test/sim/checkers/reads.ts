import { create, toBinary } from '@bufbuild/protobuf';
import type { ApplyResult } from '../../../src/server/state/apply_result.ts';
import type { Caller } from '../../../src/shared/api/auth/caller.ts';
import type { EtcdError } from '../../../src/shared/api/errors/error.ts';
import { type Command, CommandSchema } from '../../../src/shared/api/gen/command_pb.ts';
import type { RangeRequest } from '../../../src/shared/api/gen/rpc_pb.ts';
import { equalBytes } from '../../../src/shared/lib/bytes.ts';
import type { Begun, OperationObserver } from '../clients.ts';
import type { Instance } from '../instance.ts';
import type { ModelAnswer } from '../model/answer.ts';
import { readRefusal } from '../model/auth.ts';
import type { WriteRequest } from '../requests.ts';
import { holds } from '../violation.ts';
import type { World } from '../world.ts';
import type { CommittedLog } from './committed_log.ts';
import type { ElectionChecker } from './elections.ts';
import type { RoundChecker } from './rounds.ts';
import type { ShownChecker } from './shown.ts';
import { answerOf, differenceBetween } from './state.ts';

/**
 * R1 to R8, and the same for writes: strict serializability without a search. Every operation has a
 * position in the log: the index of a write, or the applied index at which a read was served. So
 * two checks suffice: the positions respect real time, and each response is the model's at its
 * position.
 */
export class OperationChecker implements OperationObserver {
  readonly #log: CommittedLog;
  readonly #elections: ElectionChecker;
  readonly #world: World;
  readonly #rounds: RoundChecker;
  readonly #shown: ShownChecker;
  /**
   * The highest position of any completed operation. Every operation that begins later has a later
   * or equal position.
   */
  #floor = 0;
  /** Checks that wait until the committed log includes the current step. */
  #pending: (() => void)[] = [];

  constructor(
    world: World,
    log: CommittedLog,
    elections: ElectionChecker,
    rounds: RoundChecker,
    shown: ShownChecker,
  ) {
    this.#world = world;
    this.#log = log;
    this.#shown = shown;
    this.#elections = elections;
    this.#rounds = rounds;
  }

  begins(instance: Instance): Begun {
    const { role, term } = instance.node.status.raft;
    if (role === 'leader' && term < this.#elections.lastTerm) {
      this.#world.coverage.add('readsAtStaleLeaders');
    }
    return { floor: this.#floor, atUs: this.#world.nowUs };
  }

  writeAnswered({ floor }: Begun, request: WriteRequest, result: ApplyResult): void {
    const { index } = result;
    this.#world.coverage.add('writesAcknowledged');
    this.#floor = Math.max(this.#floor, index);
    this.#pending.push(() => {
      holds(
        index <= this.#log.lastIndex,
        'L6',
        () => `write ${index} is acknowledged, not committed`,
      );
      holds(index > floor, 'R1', () => `a write gets index ${index}, after ${floor} was finished`);
      const { command, answer } = this.#log.at(index);
      holds(command !== null && answer !== null, 'S2', () => `write ${index} had no effect`);
      holds(
        isSameRequest(command, request),
        'S2',
        () => `the answer of ${index} is for another write`,
      );
      const difference = differenceBetween(answer, result);
      holds(difference === null, 'S5', () => `write ${index} is answered wrong: ${difference}`);
    });
  }

  writeRefused(_error: EtcdError): void {
    this.#world.coverage.add('writesUnknown');
  }

  reads(instance: Instance, begun: Begun | null, request: RangeRequest, caller: Caller): void {
    const floor = begun?.floor ?? null;
    if (begun !== null) this.#rounds.answers(instance, begun.atUs);
    if (begun !== null && instance.node.isQuiescent) this.#world.coverage.add('readsInSleep');
    this.#shown.answers(instance);
    const { machine } = instance.node;
    const index = machine.appliedIndex;
    if (begun !== null && machine.isTorn) this.#world.coverage.add('readsInsideAnEntry');
    const outcome = instance.uncharged(() => answerOf(() => machine.range(request, caller)));
    this.#world.coverage.add(floor === null ? 'serializableReads' : 'linearizableReads');
    if (floor !== null) this.#floor = Math.max(this.#floor, index);
    this.#pending.push(() => {
      holds(floor === null || index >= floor, 'R1', () => {
        return `${instance.name} answers a read from index ${index}, ${floor} was finished before it began`;
      });
      const { rights } = this.#log.rightsAt(index);
      const refused = readRefusal(rights, caller, request.key, request.rangeEnd);
      const expected: ModelAnswer =
        refused === null
          ? this.#log.model.range(request, this.#log.momentAt(index))
          : { type: 'error', error: refused };
      if (expected.type === 'error' && expected.error === 'compacted') {
        this.#world.coverage.add('compactedReads');
      }
      const difference = differenceBetween(expected, outcome);
      holds(difference === null, request.revision === 0n ? 'R7' : 'R8', () => {
        return `${instance.name} reads at index ${index} (revision ${request.revision}): ${difference}`;
      });
    });
  }

  /** Runs the deferred checks after the step, when the committed log includes its entries. */
  settle(): void {
    if (this.#pending.length === 0) return;
    const pending = this.#pending;
    this.#pending = [];
    for (const check of pending) check();
  }
}

function isSameRequest(command: Command, request: WriteRequest): boolean {
  const bytes = (value: WriteRequest) =>
    toBinary(CommandSchema, create(CommandSchema, { request: value }));
  return equalBytes(bytes(command.request), bytes(request));
}
