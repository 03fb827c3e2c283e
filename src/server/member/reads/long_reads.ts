import { EtcdError } from '../../../shared/api/errors/error.ts';
import { abandonment, Line, type Patience, type Waiter } from '../../../shared/api/waiting/line.ts';
import { limits } from '../../../shared/config.ts';
import type { Sliced } from '../../../shared/lib/sliced.ts';
import type { StateMachine } from '../../state/state_machine.ts';
import type { ReaderEnvironment, ReaderNode } from '../raft_node/reader_node.ts';

type Environment = Pick<ReaderEnvironment, 'config' | 'nowMs' | 'soon' | 'nextSlice'>;

interface Waiting extends Waiter {
  readonly machine: StateMachine;
  readonly work: Sliced<unknown>;
  resolve(result: unknown): void;
  reject(error: unknown): void;
}

/**
 * Runs reads within the budget of their event, and the rest of them in slices. Those run one after
 * the other, so that only one unfinished response grows in memory. Between two slices, the reads
 * that arrive share one more; beyond it, only short ones pass the backlog. All work is in slices.
 *
 * A read begins on arrival, because most are short, and keeps its progress when it must wait. Once
 * the waiting reads hold `begunReadsSlicesMax` of results, a further one drops its beginning.
 */
export class LongReads {
  readonly #environment: Environment;
  readonly #node: Pick<ReaderNode, 'machine' | 'guard'>;
  readonly #backlog = new Line<Waiting>({
    countMax: limits.pendingReadsMax,
    refusal: 'tooManyLongReads',
    order: 'timeLeft',
  });
  /** The number of unfinished reads of each kind. */
  readonly #kinds = new Map<string, number>();
  #running: Waiting | undefined;
  #isSliceDue = false;
  /** What the reads of this event have used: one read index may release thousands. */
  #used = 0;
  /** What reads have used on arrival since the last slice, apart from short ones. */
  #usedOnArrival = 0;
  /** What the unfinished reads have done on arrival. */
  #begun = 0;

  constructor(environment: Environment, node: Pick<ReaderNode, 'machine' | 'guard'>) {
    this.#environment = environment;
    this.#node = node;
  }

  /**
   * @param start is called again if there is no memory for the beginning
   * @param kind is equal for reads that take equally long. Behind one of its kind, none begins.
   * @throws EtcdError
   */
  run<T>(start: () => Sliced<T>, caller: Patience, kind?: () => string): T | Promise<T> {
    if (kind && this.#kinds.size > 0 && this.#kinds.has(kind())) {
      return this.#wait(start(), 0, caller, kind());
    }
    const { shortReadSlices, begunReadsSlicesMax } = limits;
    // The last quarter of the memory is for short beginnings.
    const share = Math.min(1 - this.#usedOnArrival, 0.75 * begunReadsSlicesMax - this.#begun);
    const before = this.#used;
    const work = start();
    const first = this.#step(work, Math.max(share, shortReadSlices));
    const used = this.#used - before;
    if (first.done && used <= shortReadSlices) return first.value;
    this.#usedOnArrival += used;
    this.#sliceLater();
    if (first.done) return first.value;
    if (this.#begun < begunReadsSlicesMax) return this.#wait(work, used, caller, kind?.());
    work.return(undefined as T);
    return this.#wait(start(), 0, caller, kind?.());
  }

  async #wait<T>(work: Sliced<T>, begun: number, given: Patience, kind = ''): Promise<T> {
    const { machine } = this.#node;
    // A self-hosted member stands in for etcd, which serves a crowd however long that takes.
    const hasTime = given.timeoutMs === null && this.#environment.config.isSelfHosted;
    const caller = hasTime ? { ...given, timeoutMs: Infinity } : given;
    const arrivedMs = this.#environment.nowMs();
    this.#sliceLater();
    const unpin = machine.pin(machine.compactRevision);
    this.#begun += begun;
    this.#count(kind, 1);
    try {
      return await new Promise<T>((resolve, reject) => {
        this.#backlog.add({ machine, work, caller, arrivedMs, resolve, reject });
      });
    } finally {
      this.#begun -= begun;
      this.#count(kind, -1);
      unpin();
      work.return(undefined as T);
    }
  }

  #count(kind: string, by: number): void {
    const count = (this.#kinds.get(kind) ?? 0) + by;
    if (count > 0) this.#kinds.set(kind, count);
    else this.#kinds.delete(kind);
  }

  #step<T>(work: Sliced<T>, share = 1): IteratorResult<void, T> {
    const { budget } = this.#node.machine;
    const before = budget.total;
    budget.renew(Math.max(this.#used, 1 - share));
    try {
      return work.next();
    } finally {
      if (this.#used === 0 && budget.total > before) this.#environment.soon(this.#eventEnded);
      this.#used += budget.total - before;
    }
  }

  readonly #eventEnded = (): void => {
    this.#used = 0;
  };

  #sliceLater(): void {
    if (this.#isSliceDue) return;
    const restMs = this.#backlog.length === 0 ? undefined : limits.backlogRestMs;
    this.#environment.nextSlice(() => this.#slice(), restMs);
    this.#isSliceDue = true;
  }

  #slice(): void {
    const nowMs = this.#environment.nowMs();
    this.#isSliceDue = false;
    this.#usedOnArrival = 0;
    this.#backlog.review(nowMs);
    for (this.#running ??= this.#backlog.take(); this.#running; ) {
      if (this.#used >= 1 || !this.#advance(this.#running, nowMs)) return this.#sliceLater();
      this.#running = this.#backlog.take();
    }
  }

  /** @returns whether the read has ended */
  #advance(read: Waiting, nowMs: number): boolean {
    try {
      const current = this.#node.guard(() => this.#node.machine);
      if (current !== read.machine) throw EtcdError.of(current ? 'stateReplaced' : 'stopped');
      const reason = abandonment(read, nowMs);
      if (reason) throw reason;
      const step = this.#step(read.work);
      if (!step.done) return false;
      read.resolve(step.value);
    } catch (error) {
      read.reject(error);
    }
    return true;
  }
}
