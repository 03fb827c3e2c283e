import type { DeleteRangeResponse, ResponseOp } from '../../shared/api/gen/rpc_pb.ts';
import type { Sliced } from '../../shared/lib/sliced.ts';
import type { Leases } from './lease.ts';
import type { Mvcc, View } from './mvcc/mvcc.ts';
import type { ResponseRoom } from './mvcc/response_room.ts';
import type { KeyRange } from './store/table_store.ts';

/** One evaluation of a request that may take several slices, and what it has done so far. */
export class Run {
  readonly mvcc: Mvcc;
  readonly leases: Leases;
  readonly timeMs: number;
  readonly room: ResponseRoom;
  /** A command sees its own changes. A read keeps the revisions of its beginning. */
  view: View;
  /** What the request has found in the state before it changed it, such as its branches. */
  decisions: boolean[] = [];
  /** Of the operations that are done, without the nesting of transactions. */
  responses: ResponseOp[] = [];
  /** The response of the deletion that is under way. */
  deletion: DeleteRangeResponse | null = null;
  /** An earlier instance has passed all checks, and written the first changes. */
  isResumed = false;
  /** Only in a dry run (long_command.ts): the few keys that stand for a deleted range. */
  sample: ((range: KeyRange) => Uint8Array[]) | null = null;
  #decided = 0;
  #done = 0;

  constructor(
    { mvcc, leases }: Pick<Run, 'mvcc' | 'leases'>,
    timeMs: number,
    room = mvcc.responseRoom(),
  ) {
    this.mvcc = mvcc;
    this.leases = leases;
    this.timeMs = timeMs;
    this.room = room;
    this.view = mvcc;
  }

  /** A dry run must take its changes back before any other event can see them. */
  get mustPause(): boolean {
    return this.sample === null && this.mvcc.budget.isSpent;
  }

  /** Does the work, unless an earlier run of the same command has recorded its result. */
  *decide(work: Sliced<boolean>): Sliced<boolean> {
    const decision = this.decisions[this.#decided] ?? (yield* work);
    this.decisions[this.#decided++] = decision;
    return decision;
  }

  /** The same for an operation of a transaction. */
  *perform(operation: Sliced<ResponseOp>): Sliced<ResponseOp> {
    const at = this.#done++;
    const recorded = this.responses[at];
    if (recorded !== undefined) return recorded;
    if (at > 0 && this.mustPause) yield;
    const response = yield* operation;
    this.responses.push(response);
    return response;
  }
}
