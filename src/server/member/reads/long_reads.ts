import { EtcdError } from '../../../shared/api/errors/error.ts';
import { limits } from '../../../shared/config.ts';
import type { Sliced } from '../../../shared/lib/sliced.ts';
import type { StateMachine } from '../../state/state_machine.ts';
import type { ReaderEnvironment, ReaderNode } from '../raft_node/reader_node.ts';

interface Waiting {
  readonly machine: StateMachine;
  readonly work: Sliced<unknown>;
  readonly unpin: () => void;
  resolve(result: unknown): void;
  reject(error: unknown): void;
}

/**
 * Runs reads within the budget of their event, and the rest of them in slices. Those run one after
 * the other, so that only one unfinished response is in memory.
 */
export class LongReads {
  readonly #environment: Pick<ReaderEnvironment, 'soon' | 'nextSlice'>;
  readonly #node: Pick<ReaderNode, 'machine' | 'guard'>;
  readonly #queue: Waiting[] = [];
  /** What the reads of this event have used, in slices: one read index may release thousands. */
  #used = 0;

  constructor(
    environment: Pick<ReaderEnvironment, 'soon' | 'nextSlice'>,
    node: Pick<ReaderNode, 'machine' | 'guard'>,
  ) {
    this.#environment = environment;
    this.#node = node;
  }

  /** @param start is called again for a read that has to wait for others @throws EtcdError */
  run<T>(start: () => Sliced<T>): T | Promise<T> {
    const { machine } = this.#node;
    const begun = start();
    const first = this.#step(begun);
    if (first.done) return first.value;
    const isFirst = this.#queue.length === 0;
    if (isFirst) this.#environment.nextSlice(() => this.#slice());
    else begun.return(undefined as T);
    if (this.#queue.length >= limits.pendingReadsMax) throw EtcdError.of('tooManyLargeReads');
    const work = isFirst ? begun : start();
    const unpin = machine.pin(machine.compactRevision);
    return new Promise((resolve, reject) => {
      this.#queue.push({ machine, work, unpin, resolve, reject });
    });
  }

  #step<T>(work: Sliced<T>): IteratorResult<void, T> {
    const { budget } = this.#node.machine;
    const before = budget.total;
    budget.renew(this.#used);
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

  #slice(): void {
    for (let read = this.#queue[0]; read !== undefined; read = this.#queue[0]) {
      if (this.#used >= 1 || !this.#advance(read)) {
        return this.#environment.nextSlice(() => this.#slice());
      }
      read.unpin();
      this.#queue.shift();
    }
  }

  /** @returns whether the read has ended */
  #advance({ machine, work, resolve, reject }: Waiting): boolean {
    try {
      const current = this.#node.guard(() => this.#node.machine);
      if (current !== machine) throw EtcdError.of(current ? 'stateReplaced' : 'stopped');
      const step = this.#step(work);
      if (!step.done) return false;
      resolve(step.value);
    } catch (error) {
      reject(error);
    }
    return true;
  }
}
